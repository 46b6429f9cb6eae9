#pragma once
/// Counts write acknowledgements for a client that coordinates leaderless replicas (`coordinator =
/// "client"`). Tracks the serving replicas and, for each request, the replicas that have stored the
/// request's log entry on disk. The class has no clock and sends nothing.
///
/// Two replicas that cannot reach each other may both execute the same request, each creating its
/// own entry. Only acknowledgements of the same entry count towards one quorum.
///
/// When a replica stops serving, its earlier acknowledgements no longer count. The reason is that
/// the replica may restart, and then may truncate an entry that no other replica has stored (see
/// actors/leaderless/divergent_tail.hpp).

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

namespace understudy {

class write_quorum {
 public:
  struct replica {
    node_id node;
    time_point serving_since;  ///< When the client learned that the replica accepts requests.
  };

  /// Sets the replicas that currently accept requests to `nodes`, and drops the write
  /// acknowledgements of all other replicas.
  void set_replicas(const std::vector<node_id>& nodes, time_point now);
  const std::vector<replica>& replicas() const { return replicas_; }
  /// Returns true if `node` has been serving continuously since before `sent_at`, and so was a
  /// recipient of a batch that was sent to all replicas at that time.
  bool was_serving_at(node_id node, time_point sent_at) const;

  /// Records that `replica_id` has stored `entry`, the log entry of `request`, on disk.
  /// @returns true if at least `needed` serving replicas have acknowledged the same entry.
  bool record_ack(request_sequence request, std::uint64_t entry, node_id replica_id,
                  std::size_t needed);
  /// Drops the acknowledgements of a completed request.
  void erase(request_sequence request) { requests_.erase(request); }
  /// Describes how many of the required replicas have acknowledged `request`, for an error message.
  /// Returns an empty string if no replica has acknowledged the request.
  std::string describe_progress(request_sequence request) const;

 private:
  struct ack {
    std::uint64_t entry;
    node_id replica_id;
    friend bool operator==(const ack&, const ack&) = default;
  };
  struct request_acks {
    std::size_t needed = 0;
    std::vector<ack> acks;

    std::size_t count_for_entry(std::uint64_t entry) const;
  };

  std::vector<replica> replicas_;
  std::unordered_map<request_sequence, request_acks> requests_;
};

}  // namespace understudy

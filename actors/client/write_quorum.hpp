#pragma once
/// Leaderless with coordinator = "client": the owners that a client sends its requests to, and
/// which of them have told that a request's entry is on their disks. Pure.
///
/// Two owners that did not hear each other may have executed one request: only answers that name
/// the same entry add up. What an owner has told ends with its absence: started anew, it may take
/// back an entry that nobody else had (actors/leaderless/divergent_tail.hpp).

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
    time_point serving_since;  ///< it takes requests
  };

  /// Those that take requests now.
  void set_replicas(const std::vector<node_id>& nodes, time_point now);
  const std::vector<replica>& replicas() const { return replicas_; }
  /// Whether that one was among them before something was sent to all.
  bool was_serving_at(node_id node, time_point sent_at) const;

  /// `by` has the request's entry on its disk. True: so have `needed` owners.
  bool record_ack(request_sequence request, std::uint64_t entry, node_id replica_id,
                  std::size_t needed);
  /// The request has its outcome.
  void erase(request_sequence request) { requests_.erase(request); }
  /// "1 of 2 owners have it on their disks"; empty: none has told so.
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

#pragma once
/// Provides session guarantees (read-your-writes, monotonic reads) and bounded staleness for a
/// leader-leader replica. Runs inside the replica's actor.
///
/// The barrier holds a request until the replica has applied the client's version vector, and
/// rejects the request shortly before the client's timeout. A read with a staleness bound waits for
/// one round of status queries, and is rejected if the replica is then still too stale.

#include "actors/replication/multi_writer/replica_core.hpp"
#include "actors/replication/replica/requests/wait_queue.hpp"

#include <functional>
#include <optional>
#include <utility>

namespace understudy::leader_leader {

/// Returns the rejection of a request that finds the replica in the middle of a snapshot.
inline rejection merging_rejection() {
  return {message::Reason::UNREACHABLE,
          "this replica is installing a snapshot from another replica"};
}

class session_barrier {
 public:
  /// Executes a batch, or rejects the batch for the given reason.
  using execute_callback =
      std::function<void(const frame&, const sender&, std::optional<rejection>)>;

  /// `bytes_max` bounds the total size of the held requests.
  session_barrier(node_actor& self, multi_writer::replica_core& core, std::size_t bytes_max,
                  execute_callback execute)
      : self_(self),
        core_(core),
        execute_(std::move(execute)),
        held_requests_(&self.node(), bytes_max) {}

  /// Executes, holds or rejects a SubmitBatch frame. Requires an open core.
  void submit(const frame& request, const sender& from);
  /// Executes or rejects the held requests that are ready or overdue. Call after each progress.
  void release_ready();

 private:
  struct held_request {
    frame request;
    sender from;
    crdt::version_vector client_vector;  ///< The entries that the client has seen.
    std::optional<duration> staleness_max;
  };
  /// Returns the reason why `held` cannot be executed now, or nullopt.
  std::optional<rejection> check(const held_request& held) const;

  node_actor& self_;
  multi_writer::replica_core& core_;
  execute_callback execute_;
  wait_queue<held_request> held_requests_;
};

}  // namespace understudy::leader_leader

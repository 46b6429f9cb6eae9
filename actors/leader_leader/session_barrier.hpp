#pragma once
/// Provides session guarantees (read-your-writes, monotonic reads) and bounded staleness for a
/// leader-leader replica. Runs inside the replica's actor.
///
/// The barrier holds a request until the replica has applied the client's version vector, and
/// rejects the request shortly before the client's timeout. A read with a staleness bound waits for
/// one status round with the peers. If the replica is still too stale, the read goes to the
/// executor, which rejects it.

#include "actors/multi_writer/anti_entropy.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace understudy::leader_leader {

class session_barrier {
 public:
  /// Executes the request, or refuses it for the given reason.
  using execute_callback =
      std::function<void(const frame&, const sender&, const std::optional<rejection>&)>;

  session_barrier(node_actor& self, const multi_writer::group& replica_group,
                  const multi_writer::store& local_store, multi_writer::anti_entropy& peers,
                  execute_callback execute)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        anti_entropy_(peers),
        execute_(std::move(execute)) {}

  /// A SubmitBatch.
  void submit(const frame& request, const sender& from);
  /// Executes or rejects the held requests that are ready or overdue. Called on each heartbeat and
  /// whenever replication makes progress.
  void release_ready();

 private:
  struct held_request {
    frame request;
    sender from;
    crdt::version_vector client_vector;     ///< by its client
    std::optional<duration> staleness_max;  ///< of the answer's age
    time_point deadline;
  };
  bool is_fresh(const held_request& held) const;
  bool covers_client_vector(const held_request& held) const {
    return store_.records().applied().covers(held.client_vector);
  }

  node_actor& self_;
  const multi_writer::group& group_;
  const multi_writer::store& store_;
  multi_writer::anti_entropy& anti_entropy_;
  execute_callback execute_;
  std::vector<held_request> held_requests_;
  std::size_t bytes_ = 0;  ///< of their requests
};

}  // namespace understudy::leader_leader

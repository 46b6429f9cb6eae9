#pragma once
/// Holds requests until this leader has what their clients have seen at another one, and reads with
/// a bound until it knows that it is not older.
///
/// Part of a seat's actor. So a client that moves reads its own writes, and never goes back. What
/// has waited almost as long as its client does is refused. Reads of a bound wait for one answer of
/// the others only: without one they are executed, and say that this leader may be too old.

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
  /// More is here, or known of the others; or a beat has passed.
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

#pragma once
/// Orders the requests that wait for the event loop, by round robin on three levels (hierarchical
/// fair queuing). Pure: no actor, no clock.
///
/// Users take turns, the flows of a user take turns, and so do the subflows of a flow. A subflow is
/// first in, first out. For example, the HTTP calls of one request type form a flow, with one
/// subflow per key. A thousand slow calls then delay a call of another type, or to another key, by
/// only one turn. A user who varies the types and keys gains nothing over other users.
///
/// The parallel handlers of one partition run together, so a subflow may have its turn early,
/// beside the subflow whose turn it is (backfilling; see prefer()). A subflow overtakes only the
/// subflows of its own flow, and each turn still begins with the subflow that has waited longest,
/// so no subflow starves.
///
/// The queue also measures how fast each flow advances, and so estimates the wait of a new request.

#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <vector>

namespace understudy {

struct rejection;
struct scheduled_batch;

/// Consecutive requests of one batch that belong to the same subflow and the same caller.
struct request_run {
  std::shared_ptr<scheduled_batch> batch;
  unsigned begin = 0;  ///< The position of the first request that still waits.
  unsigned end = 0;
  std::uint64_t caller = 0;            ///< See message::Request::caller.
  const rejection* refusal = nullptr;  ///< See sliced_request::refusal.
  /// The time from which the run is refused, because its caller has disconnected.
  time_point cancelled_at = time_point::max();
};

struct subflow_id {
  std::uint64_t user = 0;
  std::uint64_t flow = 0;
  std::uint64_t subflow = 0;
};

struct wait_estimate {
  duration wait{0};  ///< The time until the first request of a new run would be executed.
  /// The time for which the flow has had waiting requests without interruption.
  duration backlog_age{0};
};

class fair_queue {
 public:
  using run_predicate = std::function<bool(const request_run&)>;

  bool empty() const { return root_.size == 0; }
  /// Appends `run`, which must not be empty, to a subflow.
  void push(subflow_id id, request_run run, time_point now);
  /// Returns the run whose first request is next. The queue must not be empty.
  const request_run& front() const {
    return root_.children.front().children.front().children.front().runs.front();
  }
  std::uint64_t front_user() const { return root_.children.front().id; }
  /// Removes the first request of front(). At the end of a run, the next subflow has its turn.
  void pop() { root_.pop(); }
  /// Gives the turn to the first subflow of the current flow whose next run `is_preferred`. Does
  /// nothing if there is no such subflow, or if the flow has not been served in this turn.
  void prefer(const run_predicate& is_preferred);
  /// Calls `visit` for the next runs until it returns false, in the order that they have if
  /// prefer() precedes each pop(). Ends where a subflow that is not preferred would have its turn.
  void peek(const run_predicate& is_preferred, const run_predicate& visit) const;
  /// Ends the turns of the user, the flow and the subflow that were served last. Call just before
  /// the next slice, so that the flows that have arrived in the meantime go first.
  void end_turn();
  /// Removes and returns the runs for which `matches` returns true. `matches` may change the
  /// members of a run, except for the positions.
  std::vector<request_run> extract_if(const std::function<bool(request_run&)>& matches);
  /// Estimates the wait in the subflow `id`. The wait is 0 until the flow has had a turn.
  wait_estimate estimate(subflow_id id, time_point now);

 private:
  /// A user, a flow or a subflow, or the root above the users.
  struct branch {
    std::uint64_t id = 0;
    time_point created_at = {};
    /// `served` requests have left the branch since `measured_since`. Older history fades out.
    time_point measured_since = {};
    double served = 0;
    std::size_t size = 0;  ///< The number of requests.
    bool was_served = false;
    std::list<branch> children = {};  ///< In the order of their turns. No child is empty.
    std::map<std::uint64_t, std::list<branch>::iterator> children_by_id = {};
    std::list<request_run> runs = {};  ///< Only a subflow has runs.

    /// Returns the child `child_id`, or null.
    branch* find(std::uint64_t child_id);
    void pass_turn();
    void pop();
    /// Does the work of peek() for a flow. Returns true if it has visited all runs of the flow.
    bool peek_subflows(const run_predicate& is_preferred, const run_predicate& visit) const;
    void extract_if(const std::function<bool(request_run&)>& matches,
                    std::vector<request_run>& out);
  };

  branch root_;
};

}  // namespace understudy

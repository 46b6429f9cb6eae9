#pragma once
/// The requests that wait for an instance of a plain actor, because it is starting
/// (request_gate.hpp), or because its ordinary CAF actor is busy (caf_feeder.hpp).
///
/// The users take turns, so that one user's flood does not stop the others. The requests count
/// toward the node's memory, and each waits at most until its actor_request::start_limit().

#include "actors/application/calls/actor_request.hpp"
#include "actors/application/plain/actor_scope.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/share_ledger.hpp"

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::detail {

/// A `Waiter` has the member `request`, which points to an actor_request. The class is not
/// thread-safe. Only add() and reject_overdue() must run in the actor.
template <class Waiter>
class waiting_requests {
 public:
  /// Calls `on_limit` in the actor of `scope` when it may be time for reject_overdue(). This object
  /// must live until the scope is closed.
  waiting_requests(actor_scope& scope, std::function<void()> on_limit)
      : scope_(scope), on_limit_(std::move(on_limit)) {}

  bool empty() const { return entries_.empty(); }

  /// Adds `waiter`, which holds `bytes` of memory, or rejects its request if there is no room.
  void add(Waiter waiter, std::size_t bytes) {
    const auto holder = waiter.request->holder();
    auto& memory = memory_.try_emplace(holder.user, &scope_.node(), memory_use::waiting_requests)
                       .first->second;
    // Each user may hold half of what the other users and the services leave.
    if (memory.bytes() > 0 && shares_.room(holder, memory.limit() / 2) == 0) {
      const std::string name = scope_.host().name();
      return waiter.request->turn_away(message::Reason::OVERLOADED,
                                       name + " has too many waiting requests");
    }
    memory.add(bytes);
    shares_.add(holder, bytes);

    const place added{holder.number(), ++last_number_};
    const auto limit = waiter.request->start_limit();
    entries_.emplace(added, entry{std::move(waiter), bytes, limit});
    limits_.emplace(limit, added);
    wake_by(limit);
  }

  /// Removes and returns the first waiter of the user whose turn it is. There must be one.
  Waiter take_next() { return take(turns_.next(entries_)->first); }
  /// Lets the next user follow, because `served` has started.
  void end_turn(const actor_request& served) { turns_.pass_from(served.holder().number()); }
  /// Removes and returns all waiters.
  std::vector<Waiter> take_all() {
    std::vector<Waiter> all;
    while (!empty()) all.push_back(take(entries_.begin()->first));
    return all;
  }

  bool has_overdue() const {
    return !limits_.empty() && limits_.begin()->first <= scope_.host().now();
  }
  /// Rejects the requests whose time is up for `reason`, with a text that names `awaited`.
  void reject_overdue(message::Reason reason, const std::string& awaited) {
    const std::string name = scope_.host().name();
    const auto text =
        "request timed out: " + name + " on " + scope_.node().name + " still waits for " + awaited;
    while (has_overdue()) take(limits_.begin()->second).request->turn_away(reason, text);
    if (!limits_.empty()) wake_by(limits_.begin()->first);
  }

 private:
  /// The share_id::number() of a request's holder, and the number of its arrival.
  using place = std::pair<std::uint32_t, std::uint64_t>;
  struct entry {
    Waiter waiter;
    std::size_t bytes = 0;
    time_point limit;
  };

  Waiter take(place of) {
    auto found = entries_.extract(of);
    auto& taken = found.mapped();
    const auto holder = taken.waiter.request->holder();
    memory_.at(holder.user).remove(taken.bytes);
    shares_.remove(holder, taken.bytes);
    limits_.erase({taken.limit, of});
    return std::move(taken.waiter);
  }

  /// One timer serves all requests. It stays when they leave, because that may be on any thread.
  void wake_by(time_point due) {
    if (due >= timer_due_) return;
    if (cancel_timer_) cancel_timer_();
    timer_due_ = due;
    cancel_timer_ = scope_.after(due - scope_.host().now(), task{[this] {
                                   timer_due_ = time_point::max();
                                   on_limit_();
                                 }});
  }

  actor_scope& scope_;
  std::function<void()> on_limit_;
  std::map<place, entry> entries_;
  std::set<std::pair<time_point, place>> limits_;
  std::uint64_t last_number_ = 0;
  share_turns turns_;
  std::map<std::uint32_t, memory_claim> memory_;  ///< By user.
  share_ledger shares_;
  time_point timer_due_ = time_point::max();
  shared_function<void()> cancel_timer_;
};

}  // namespace understudy::detail

#pragma once
/// The caller's side of the actor proxy: the calls of one node to plain actors, until each has its
/// one outcome. Lives inside the proxy, and also counts and traces the calls. Each call is one
/// pending_call, wherever its receiver runs, so the placement changes none of these rules.
///
/// A call waits until an instance is known, and is then sent there as one *attempt*. The attempt is
/// repeated until the instance's node answers, and that node executes it at most once. Another
/// attempt starts only if the node has answered that no handler will ever see the first.
///
/// | event | a waiting call | a sent call |
/// |---|---|---|
/// | the timeout passes | rejected | unknown |
/// | the instance or its process is known to be gone | keeps waiting | unknown |
/// | the node is removed | rejected, unless for a singleton | unknown |
/// | the node is silent | keeps waiting | keeps waiting, until a singleton has moved |
/// | an earlier call of its actor fails (call_order.hpp) | rejected | rejected if undelivered |
///
/// A call to any instance is *spread*: the receiver's instance_pool chooses the node of each
/// attempt. Such a call has no order, and retry_rules.hpp gives it further attempts.
///
/// All calls share one timer, because a timer of CAF costs more than a whole call.

#include "actors/application/calls/actor_locator.hpp"
#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/calls/actor_request.hpp"
#include "actors/application/calls/call_tally.hpp"
#include "actors/application/calls/inbox.hpp"
#include "actors/application/calls/instance_pool.hpp"
#include "actors/application/calls/pending_call.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <map>
#include <set>
#include <vector>

namespace understudy {

/// Returns the envelope of a frame between proxies. No call waits behind another actor's large
/// frame.
inline envelope proxy_envelope(const node_context& from, epoch of_instance = {}) {
  return {0, {from.id, actor_proxy_key()}, actor_proxy_key(), of_instance, /*may_overtake=*/true};
}

/// The pending calls to one actor on one node or on any node, or to one singleton.
struct call_backlog {
  std::size_t count = 0;
  std::size_t bytes = 0;
  std::map<std::uint64_t, pending_call*> last_calls;  ///< By actor_call::order. May be null.
};

struct call_receiver : proxied_actor {
  actor_locator instances = {};
  std::shared_ptr<actor_inbox> inbox = {};  ///< Of the latest instance on this node, or null.
  std::optional<instance_pool> pool = {};   ///< nullopt for a singleton.
  /// By node and actor_call::port. outgoing_calls::tick() drops the empty ones.
  std::map<std::pair<node_id, std::uint64_t>, call_backlog> backlogs = {};
  std::map<std::uint64_t, request_series> series = {};  ///< By request type.
};

class outgoing_calls {
 public:
  /// `proxy` must own this object and `turns`. After stop(), `on_idle` runs whenever the last
  /// pending call has ended.
  outgoing_calls(node_actor& proxy, turn_queue& turns, const std::vector<proxied_actor>& actors,
                 std::function<void()> on_idle);

  /// Returns the plain actor `name`, which must be part of the program. Valid as long as this
  /// object.
  call_receiver& receiver_named(const std::string& name) { return receivers_.at(name); }
  /// Starts a call to the instance on the node `at`. See execute_request::node. Of `options`, only
  /// submit_options::traceparent applies.
  void start(call_receiver& to, std::shared_ptr<pending_call>&& started, std::string_view at,
             const detail::call_options& options);
  /// Passes `request` to this node's instance of `actor`. If there is none, drops the request,
  /// which then reports itself as undelivered.
  void deliver(std::string_view actor, std::shared_ptr<actor_request> request);
  /// Sets the inbox of this node's instance of `actor`.
  void on_local_instance(std::string_view actor, std::shared_ptr<actor_inbox> inbox);
  /// Counts the calls that have ended in a turn of an inbox. Call after it, with the time.
  void on_turn_end(time_point now) { tally_.end_calls(now); }
  /// Brings the metrics and the memory account up to date. Call after the turns of the inboxes.
  void report() {
    tally_.flush();
    memory_.set(bytes_);
  }
  /// Lets no work start for the call of the outside client `caller`, which has disconnected.
  void cancel(std::uint64_t caller);
  /// Handles the answer to an attempt. Ignores an attempt that is not pending.
  void on_answer(const attempt_id& attempt, attempt_outcome&& outcome, answer_source source);
  /// Like on_answer(), for an attempt that is done.
  void on_reply(const attempt_id& attempt, std::string&& reply, answer_source source);
  /// Handles an ActorLocation.
  void on_location(std::string_view actor, actor_location instance, bool is_live);
  void on_node_status(const node_status_changed& change);
  /// Rejects the waiting calls, and all later calls.
  void stop();
  /// Ends all calls, because the proxy terminates.
  void abandon();

  /// Returns true if a call of `type` waits for the answer of the node `to`.
  bool has_sent(std::uint64_t type, node_id to) const;
  std::size_t size() const { return slots_.size() - free_slots_.size(); }

 private:
  using call = pending_call;

  const node_context& node() const { return proxy_.node(); }
  [[gnu::always_inline]] inline call& add(call_receiver& to, std::shared_ptr<call>&& started,
                                          std::string_view at);
  void start_span(call& added, const std::string& traceparent) const;
  [[gnu::always_inline]] inline bool exceeds_limits(const call& added) const;
  void try_send(call& waiting, time_point now);
  [[gnu::always_inline]] inline void push_to_inbox(call& pending, time_point now);
  void transmit(call& pending, time_point now);
  time_point next_resend_time(const call& pending, time_point now) const;
  template <class Visit>
  void for_each_call(Visit visit);
  void send_waiting();
  void resend_to(node_id other, const call_receiver* only);
  void query(node_id other);
  void forget_instance(call_receiver& of, node_id at);
  void on_undelivered(call& pending);
  call* find_sent(const attempt_id& attempt);
  void on_spread_answer(call& pending, answer_source source);
  bool has_time_for_attempt(const call& pending, time_point now) const;
  bool may_repeat(const call& pending, time_point now) const;
  void repeat(call& pending, time_point now);
  void on_instance_lost(call& pending, const std::string& text);
  void finish(call& ended);
  void release(call& ended);
  [[gnu::cold]] void refuse(call& waiting, const std::string& text);
  [[gnu::cold]] void fail(call& ended, message::Reason reason, std::string_view text);
  [[gnu::always_inline]] inline void record(const call& ended);
  void record_for_status(const call& ended);
  void check(call& pending, time_point now, std::set<node_id>& wanted);
  void time_out(call& pending);
  std::string describe_receiver(const call& pending) const;
  bool has_moved_away(call& pending, time_point now);
  time_point last_send_time_of(const call& pending) const;
  time_point deadline_of(const call& pending) const;
  void tick();
  /// Makes tick() run at `due` at the latest.
  void wake_by(time_point due, time_point now) {
    if (alarm_.bring_forward(due)) set_alarm(due - now);
  }
  void set_alarm(duration delay);

  node_actor& proxy_;
  turn_queue& turns_;
  std::function<void()> on_idle_;
  call_tally tally_{*node().telemetry};
  std::uint64_t start_ = node().ports.random->next();
  std::uint64_t last_number_ = 0;
  std::map<std::string, call_receiver, std::less<>> receivers_;
  std::vector<std::shared_ptr<call>> slots_;
  std::vector<std::uint32_t> free_slots_;
  std::size_t backlog_count_ = 0;  ///< The backlogs that are not empty.
  std::size_t bytes_ = 0;          ///< Of all calls. See report().
  std::set<node_id> suspected_;
  alarm_timer alarm_;  ///< For the next tick().
  bool is_stopping_ = false;
  memory_claim memory_{&node(), memory_use::waiting_requests};
};

}  // namespace understudy

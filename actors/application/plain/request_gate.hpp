#pragma once
/// Holds the requests of a new instance until its start() has ended, and each watch and read of
/// that function has delivered a result or an error. A cache would otherwise answer from its empty
/// members after each restart.
///
/// A call that start() does not await holds nothing back, because two actors that greet each other
/// would wait for each other. The instance counts as running meanwhile, so neither its supervisor
/// nor `/readyz` notices.
///
/// The gate also holds requests while an ordinary CAF actor initializes itself. Afterwards, they
/// wait behind the gate (caf_feeder.hpp).

#include <understudy/service.hpp>

#include "actors/application/calls/actor_request.hpp"
#include "actors/application/plain/actor_scope.hpp"
#include "actors/application/plain/waiting_requests.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>

namespace understudy::detail {

/// The transport of the object while its start() runs.
class request_gate final : public call_transport {
 public:
  using request_ptr = std::shared_ptr<actor_request>;

  /// The host of `scope` must own this object. `next` carries the calls and watches. `handle` runs
  /// a request that has waited.
  request_gate(actor_scope& scope, call_transport& next,
               std::function<void(request_ptr&&, time_point)> handle)
      : scope_(scope), next_(next), handle_(std::move(handle)) {}

  std::shared_ptr<call_state> start_call(call_request request) override {
    if (request.body) return next_.start_call(std::move(request));
    auto state = next_.start_call(request);
    state->add_callback(await("read", request.to));
    return state;
  }
  void start_watch(std::shared_ptr<watch_state> watch) override {
    next_.start_watch(watch);
    watch->on_settled = [of_next = std::move(watch->on_settled),
                         own = await("watch", watch->read.to)] {
      if (of_next) of_next();
      own();
    };
  }
  monitor_token start_monitor(monitor_request request) override {
    return next_.start_monitor(std::move(request));
  }

  bool is_open() const { return awaited_.empty(); }
  /// Returns true if a new request must go to add().
  bool holds_requests() const { return !is_open() || !waiting_.empty(); }
  /// Handles `request` in its turn, or rejects it at its start_limit().
  void add(const request_ptr& request) {
    report_if_start_is_stuck();
    waiting_.add({request}, request->frame_bytes());
  }
  /// Drops the waiting requests, which go back to their callers' nodes for the next instance.
  void clear() {
    if (on_clear_) on_clear_();
    waiting_.take_all();
    withdraw_stuck_report();
  }
  /// Makes clear() call `f`, which returns the requests that wait behind the gate.
  void on_clear(std::function<void()> f) { on_clear_ = std::move(f); }
  /// Closes the gate until the returned function has been called, on any thread. A request that
  /// times out meanwhile is rejected for `reason`, with a text that names `awaited`. Call only
  /// while the instance starts.
  shared_function<void()> hold(message::Reason reason, std::string awaited) {
    awaited_[++last_number_] = {reason, std::move(awaited), host_.now()};
    // The task runs after the object's own callback.
    return [this, host = host_.address(), number = last_number_] {
      post(caf::actor_cast<caf::actor>(host), task{[this, number] {
             awaited_.erase(number);
             withdraw_stuck_report();
             release_next();
           }});
    };
  }

  /// Reports the instance's CAF actor if it has been busy for timing::handler_timeout(). Call only
  /// if a request waits for it.
  void report_if_stuck(time_point busy_since) {
    const auto& node = host_.node();
    const auto timeout = node.timing.handler_timeout();
    if (is_reported_stuck_ || host_.now() - busy_since < timeout) return;
    is_reported_stuck_ = true;
    node.notices->replace(notice_source(),
                          {findings::actor_stuck({node.name}, host_.name(),
                                                 findings::stuck_part::caf_handler, timeout)});
  }
  void withdraw_stuck_report() {
    if (std::exchange(is_reported_stuck_, false))
      host_.node().notices->replace(notice_source(), {});
  }

 private:
  /// What keeps the gate closed.
  struct obstacle {
    message::Reason reason;  ///< OVERLOADED if it is a busy CAF actor.
    std::string text;
    time_point since;
  };
  struct waiter {
    request_ptr request;
  };

  shared_function<void()> await(const std::string& what, const call_address& source) {
    return hold(message::Reason::UNREACHABLE, "the " + what + " of " +
                                                  class_name(source.receiver_class) + " " +
                                                  quote_key(source.key) + " in its start()");
  }
  void report_if_start_is_stuck() {
    if (is_open()) return;
    const auto& oldest = awaited_.begin()->second;
    if (oldest.reason == message::Reason::OVERLOADED) report_if_stuck(oldest.since);
  }
  std::string notice_source() const { return std::string{"gate of "} + host_.name(); }
  void reject_overdue() {
    // An open gate stays open, and the host checks the time of each request that it releases.
    if (is_open()) return;
    if (waiting_.has_overdue()) report_if_start_is_stuck();
    const auto& oldest = awaited_.begin()->second;
    waiting_.reject_overdue(oldest.reason, oldest.text);
  }
  /// Each request gets a task of its own, so that the host checks its lease in between.
  void release_next() {
    if (!is_open() || waiting_.empty()) return;
    auto request = waiting_.take_next().request;
    waiting_.end_turn(*request);
    handle_(std::move(request), host_.now());
    host_.defer([this] { release_next(); });
  }

  actor_scope& scope_;
  node_actor& host_ = scope_.host();
  call_transport& next_;
  std::function<void(request_ptr&&, time_point)> handle_;
  std::map<std::uint64_t, obstacle> awaited_;
  waiting_requests<waiter> waiting_{scope_, [this] { reject_overdue(); }};
  std::function<void()> on_clear_;
  std::uint64_t last_number_ = 0;
  bool is_reported_stuck_ = false;
};

}  // namespace understudy::detail

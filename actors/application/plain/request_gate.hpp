#pragma once
/// Holds the requests of a new instance until its start() has ended, and each watch and read of
/// that function has delivered a result or an error. A cache would otherwise answer from its empty
/// members after each restart.
///
/// A call that start() does not await holds nothing back, because two actors that greet each other
/// would wait for each other. The instance counts as running meanwhile, so neither its supervisor
/// nor `/readyz` notices.
///
/// The gate also holds requests while an ordinary CAF actor is busy (caf_host.hpp). The users of
/// the waiting requests take turns, so that one user's flood does not stop the others. Under
/// overload, the oldest request would always start just before its deadline, and end after it. A
/// request is therefore rejected in its turn unless a handler like the last one would end in time.
/// If a request waits for a CAF actor that has been busy for timing::handler_timeout(), the gate
/// reports that actor.

#include <understudy/service.hpp>

#include "actors/application/calls/actor_request.hpp"
#include "actors/application/plain/actor_scope.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/share_ledger.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>

namespace understudy::detail {

/// The transport of the object while its start() runs.
class request_gate final : public call_transport {
 public:
  using request_ptr = std::shared_ptr<actor_request>;

  /// The host of `scope` must own this object. `next` carries the calls and watches. `handle` runs
  /// a request.
  request_gate(actor_scope& scope, call_transport& next,
               std::function<void(const request_ptr&)> handle)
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
  /// Handles `request` now or in its turn, or rejects it at its start_limit().
  void admit(const request_ptr& request) {
    if (awaited_.empty() && waiting_.empty()) return handle_(request);
    report_if_stuck();
    const auto holder = request->holder();
    auto& memory =
        memory_.try_emplace(holder.user, &host_.node(), memory_use::waiting_requests).first->second;
    // Each user may hold half of what the other users and the services leave.
    const auto bytes = request->frame_bytes();
    if (memory.bytes() > 0 && waiting_bytes_.room(holder, memory.limit() / 2) == 0)
      return shed(*request, " has too many waiting requests");
    memory.add(bytes);
    waiting_bytes_.add(holder, bytes);
    const std::shared_ptr<void> charge{nullptr, [this, &memory, holder, bytes](void*) {
                                         memory.remove(bytes);
                                         waiting_bytes_.remove(holder, bytes);
                                       }};
    const std::pair place{holder.number(), ++last_number_};
    const auto time_out = [this, place] {
      if (awaited_.empty() || !waiting_.contains(place)) return;
      report_if_stuck();
      const auto& [reason, awaited, since] = awaited_.begin()->second;
      waiting_.extract(place).mapped().request->finish(
          call_outcome{outcome_kind::rejected, reason,
                       "request timed out: " + (host_.name() + (" on " + host_.node().name)) +
                           " still waits for " + awaited});
    };
    waiting_[place] = {request, scope_.after(request->start_limit() - host_.now(), task{time_out}),
                       charge};
  }
  /// Drops the waiting requests, which go back to their callers' nodes for the next instance.
  void clear() {
    waiting_.clear();
    withdraw_stuck_report();
  }
  /// Closes the gate until the returned function has been called, on any thread. A request that
  /// times out meanwhile is rejected for `reason`, with a text that names `awaited`.
  shared_function<void()> hold(message::Reason reason, std::string awaited) {
    awaited_[++last_number_] = {reason, std::move(awaited), host_.now()};
    // The task runs after the object's own callback.
    return [this, host = host_.address(), number = last_number_, reason, since = host_.now()] {
      post(caf::actor_cast<caf::actor>(host), task{[this, number, reason, since] {
             awaited_.erase(number);
             withdraw_stuck_report();
             release_next(reason == message::Reason::OVERLOADED ? host_.now() - since : duration{});
           }});
    };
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
    shared_function<void()> cancel_timeout;
    std::shared_ptr<void> charge;
  };

  shared_function<void()> await(const std::string& what, const call_address& source) {
    return hold(message::Reason::UNREACHABLE, "the " + what + " of " +
                                                  class_name(source.receiver_class) + " " +
                                                  quote_key(source.key) + " in its start()");
  }
  void shed(actor_request& request, const std::string& why) const {
    request.finish(call_outcome::rejected(message::Reason::OVERLOADED, host_.name() + why, ""));
  }
  void report_if_stuck() {
    if (is_reported_stuck_ || awaited_.empty()) return;
    const auto& node = host_.node();
    const auto& oldest = awaited_.begin()->second;
    const auto timeout = node.timing.handler_timeout();
    if (oldest.reason != message::Reason::OVERLOADED || host_.now() - oldest.since < timeout)
      return;
    is_reported_stuck_ = true;
    node.notices->replace(notice_source(),
                          {findings::actor_stuck({node.name}, host_.name(),
                                                 findings::stuck_part::caf_handler, timeout)});
  }
  void withdraw_stuck_report() {
    if (std::exchange(is_reported_stuck_, false))
      host_.node().notices->replace(notice_source(), {});
  }
  std::string notice_source() const { return std::string{"gate of "} + host_.name(); }
  /// Each request gets a task of its own, so that the host checks its lease in between.
  void release_next(duration last_handler) {
    if (!awaited_.empty() || waiting_.empty()) return;
    const auto next = waiting_.extract(turns_.next(waiting_));
    next.mapped().cancel_timeout();
    const auto& request = next.mapped().request;
    if (request->wait_limit(host_.now()) - host_.now() >= last_handler) {
      turns_.pass_from(next.key().first);
      handle_(request);
    } else {
      shed(*request, " could not reply in time");
    }
    host_.defer([this, last_handler] { release_next(last_handler); });
  }

  actor_scope& scope_;
  node_actor& host_ = scope_.host();
  call_transport& next_;
  std::function<void(const request_ptr&)> handle_;
  std::map<std::uint64_t, obstacle> awaited_;
  std::map<std::uint32_t, memory_claim> memory_;  ///< By user. Outlives `waiting_`.
  share_ledger waiting_bytes_;                    ///< Likewise outlives `waiting_`.
  std::map<std::pair<std::uint32_t, std::uint64_t>, waiter> waiting_;  ///< By holder and number.
  share_turns turns_;
  std::uint64_t last_number_ = 0;
  bool is_reported_stuck_ = false;
};

}  // namespace understudy::detail

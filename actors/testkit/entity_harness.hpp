#pragma once
/// Runs one entity without a cluster, for understudy::alone. The state and the timers are in
/// memory, time is a number that the test advances, and every other receiver is a probe.

#include "actors/testkit/probe_state.hpp"
#include "runtime/entity/invocation.hpp"
#include "runtime/service/receiver_info.hpp"

#include <chrono>
#include <deque>
#include <map>

namespace understudy::detail {

class entity_harness {
 public:
  entity_harness(receiver_info entity, std::string key);
  entity_harness(const entity_harness&) = delete;

  /// Runs the handler for `body`, and returns the completed call.
  std::shared_ptr<call_state> call(std::uint64_t type, capnp::AnyPointer::Reader body);
  /// Fires the timers that become due within `length`, each at its due time.
  void advance(std::chrono::milliseconds length);

  /// Returns the state, or a null pointer. The Reader is valid until this object is destroyed.
  capnp::AnyPointer::Reader state();
  std::int64_t now_ms() const { return now_ms_; }
  std::size_t timer_count() const { return timers_.size(); }
  probe_table& probes() { return probes_; }

 private:
  using message_ptr = std::shared_ptr<outgoing_message>;
  struct pending_timer {
    std::uint64_t order;  ///< Orders the timers that have the same due time.
    message_ptr message;
  };

  /// Runs one handler and applies its result. Returns the serialized reply. Propagates exceptions.
  std::string run(const handler_info& handler, capnp::AnyPointer::Reader body,
                  answer_input answer = {});
  void check(const outgoing_message& message) const;
  void dispatch(const message_ptr& message);
  /// Passes the response to `sent` to the answer handler.
  void on_response(const message_ptr& sent, bool is_done, const std::string& content,
                   bool has_internal_error = false);
  /// Runs the queued deliveries, unless a caller is already running them.
  void settle();

  receiver_info entity_;
  std::string key_;
  std::int64_t now_ms_ = 1'767'225'600'000;  // 2026-01-01T00:00:00Z
  std::optional<std::string> state_;
  /// Copies of the states that state() has returned.
  std::deque<capnp::MallocMessageBuilder> returned_states_;
  /// The pending timers, by message type and name.
  std::map<std::pair<std::uint64_t, std::string>, pending_timer> timers_;
  std::deque<std::function<void()>> deliveries_;
  bool is_settling_ = false;
  std::uint64_t message_count_ = 0;
  probe_table probes_;
};

}  // namespace understudy::detail

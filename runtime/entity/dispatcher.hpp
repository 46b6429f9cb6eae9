#pragma once
/// Decides the outcome of a partition's calls, messages, timers and effects during one request. The
/// dispatcher runs each handler through a handler_runner, and then sends the answer or stores a
/// dead letter. Every send gets at most one answer, because the answer is written in the same log
/// entry that consumes the message or erases the effect.
///
/// A message that this version of the program cannot handle is *set aside*, with all later messages
/// to the same entity, so that the other entities behind it in the channel continue.

#include "runtime/entity/handler_runner.hpp"
#include "runtime/entity/park_rules.hpp"

#include <string>
#include <variant>
#include <vector>

namespace understudy::entities {

/// The failure text of a dead letter that was parked after two crashes.
inline constexpr std::string_view crashed_twice_text = "the handler crashed its node twice";

/// Returns the name under which the work index schedules a timer, a job or the expiry of a reply.
std::string scheduled_name(section part, std::string_view name);

/// The work has run, or was set aside.
struct ran {};
/// The work does not exist, is not due, or waits for a backlog to shrink. Nothing has changed.
struct nothing_due {};
/// The work is due, but needs an upgrade or has crashed a node. Nothing has changed.
struct waits {
  std::string cause;  ///< A sentence for the operator.
};
using dispatch_result = std::variant<ran, nothing_due, waits>;

inline bool has_run(const dispatch_result& result) {
  return std::holds_alternative<ran>(result);
}

class dispatcher {
 public:
  dispatcher(dispatch_environment& environment, record_view& records);
  dispatcher(dispatcher&&) = delete;

  /// Executes a client's call or read, and writes the handler's reply, a LateReply or the state to
  /// `reply`. Throws `rejected` if the handler throws, or if it sends to a destination whose
  /// backlog has reached the service's limit.
  void invoke(message::Invoke::Reader request, capnp::MessageBuilder& reply);

  /// Returns why the message or timer `pending` cannot be handled yet, or an empty string. Unknown
  /// types occur during a rolling upgrade, and must wait for a node that knows them.
  std::string reason_to_wait(work_id work, message::StoredMessage::Reader pending);
  /// Handles the next message of a channel, or sets it aside. If the result is `waits`, the whole
  /// channel must wait.
  [[nodiscard]] dispatch_result receive(work_id work, message::StoredMessage::Reader pending);
  /// Handles a message or timer that need not wait. Sends the answer if the sender wants one.
  /// Stores a dead letter if the handler fails and there is no answer, or if the message has
  /// crashed two nodes.
  void handle(work_id work, message::StoredMessage::Reader pending);
  /// Fires the timer, runs the job or expires the reply whose scheduled_name() is `scheduled`.
  /// With `only_reclaims`, skips everything but sweeps and expiries.
  dispatch_result fire(std::string_view scheduled, bool only_reclaims = false);

  /// Handles a dead letter again, or repeats its effect or its undo. Throws `rejected` if the
  /// handler throws.
  void replay(message::StoredMessage::Reader letter);
  /// Lets the sender or the steps that wait for a dead letter continue without it. Runs no code
  /// of the program, and so always succeeds.
  void discard(message::StoredMessage::Reader letter);

  /// Fails the running step of an entity for an operator, and cancels the entity's open requests.
  /// The undos follow in the background. Throws `rejected` if a step would stay without its undo,
  /// unless `abandons`, which also gives up the undo that the flow is waiting for, and descends to
  /// the child flows that have not answered.
  /// @returns false if the entity has neither an unfinished flow nor an open request.
  bool fail_entity(std::string_view entity, std::string_view key, std::string_view reason,
                   bool abandons);
  /// Cancels the open request `id` of the entity at `address` for an operator.
  void close_request(message::EntityAddress::Reader address, const std::string& id,
                     std::string_view reason);

  /// Records that an attempt of the effect `name` may start once this request is committed.
  /// @returns false if nothing had to be written.
  bool start_attempt(std::string_view name);
  // These functions do nothing if the effect has already ended, so only the first outcome counts.
  void finish_effect(message::OutboxRequest::FinishEffect::Reader result);
  void fail_effect(message::OutboxRequest::FailEffect::Reader attempt);
  void abandon_effect(std::string_view name, std::string_view reason);
  /// Ends the effect `name` if a park rule selects it. Returns the size of its record.
  std::size_t apply_park_rules(std::string_view name);

  /// Records that the request has freed memory, or has replaced a message by a dead letter.
  void note_reclaiming() { is_reclaiming_ = true; }
  /// Records that the request may add data.
  void note_growth() { may_grow_ = true; }
  /// Ends a request. A request that has only reclaimed may use the reserves of memory and disk.
  void finish();

  outbox& hidden_records() { return outbox_; }
  /// Returns true if the changes have reached the size at which a request should stop.
  bool is_batch_full() const {
    return runner_.written_bytes() >= environment_.limits().message_bytes;
  }
  /// Returns one sentence for each dead letter that this object has stored.
  const std::vector<std::string>& events() const { return runner_.events(); }

 private:
  struct target {
    const detail::receiver_info* entity = nullptr;
    const detail::handler_info* handler = nullptr;  ///< Null also if only a step awaits an answer.

    const char* label() const { return handler != nullptr ? handler->label : flow_function_label; }
  };

  /// Reads the state of a client's open request, after cancelling it if the client asks for that.
  void resume(const detail::receiver_info& entity, message::Invoke::Reader request,
              message::LateReply::Builder out);
  void call(const target& to, handler_input input, capnp::MessageBuilder& reply);
  /// Writes the state of the client's request `id`. Returns false if there is no such request.
  bool find_late_reply(const handler_input& input, std::string_view id,
                       message::LateReply::Builder out) const;
  target find_target(message::StoredMessage::Reader pending) const;
  std::optional<message::ParkRule::Reader> find_park_rule(message::StoredMessage::Reader work);
  /// Runs the handler of `pending`, and sends the answer. Propagates the handler's exception.
  void run_message(const target& to, message::StoredMessage::Reader pending, work_id work);
  void on_cancellation(const entity_run& entity, message::StoredMessage::Reader pending,
                       handler_runner::canceller by);
  void on_abandonment(message::StoredMessage::Reader pending);
  /// Returns why the messages that are set aside for `entity` still wait.
  std::string reason_of_aside(message::EntityAddress::Reader entity);
  /// Handles the oldest message that is set aside for the entity `owner`.
  dispatch_result resume_entity(std::string_view owner);
  /// Returns the entity type `name`, or a type without handlers and steps if this version lacks it.
  const detail::receiver_info& any_entity(std::string_view name);
  void send_again(message::StoredMessage::Reader letter);

  void succeed(message::StoredMessage::Reader pending, std::uint64_t type, std::string_view reply);
  /// Concludes `pending` without success: by an answer if the sender awaits one, and otherwise by a
  /// dead letter. `outcome` is the label in the metrics.
  void fail(work_id work, message::StoredMessage::Reader pending, std::string_view outcome,
            std::string_view reason, const std::string& code = {});
  void park(work_id work, message::StoredMessage::Reader pending, message::ParkRule::Reader rule);
  /// Calls `conclude(pending)` and erases the effect `name`, if the effect is still pending.
  void end_effect(std::string_view name,
                  kj::FunctionParam<void(message::StoredMessage::Reader)> conclude);

  dispatch_environment& environment_;
  record_view& records_;
  outbox outbox_;
  std::optional<stored_park_rules> park_rules_;
  handler_runner runner_;
  std::unique_ptr<detail::receiver_info> missing_entity_;
  bool is_reclaiming_ = false;
  bool may_grow_ = false;
};

}  // namespace understudy::entities

#pragma once
/// Decides the outcome of a partition's calls, messages and timers during one request. The
/// dispatcher runs each handler through a handler_runner, and then has an outcome_writer send the
/// answer or store a dead letter. Every send gets at most one answer, because the answer is written
/// in the same log entry that consumes the message or erases the effect.
///
/// A message that this version of the program cannot handle, or that is parked after a crash, is
/// *set aside*, with all later messages to the same entity, so that the other entities behind it in
/// the channel continue.

#include "actors/entity/work/pending_effects.hpp"

#include <string>
#include <variant>
#include <vector>

namespace understudy::entities {

/// Returns the name under which the work index schedules a timer, a procedure or the expiry of a
/// reply.
std::string scheduled_name(section part, std::string_view name);

/// The work has run, or was set aside.
struct ran {};
/// The work does not exist, is not due, or waits for a backlog to shrink. Nothing has changed.
struct nothing_due {};
/// The work is due, but needs an upgrade or is parked after a crash. Nothing has changed.
struct waits {
  std::string cause;  ///< A sentence for the operator.
};
using dispatch_result = std::variant<ran, nothing_due, waits>;

inline bool has_run(const dispatch_result& result) {
  return std::holds_alternative<ran>(result);
}

/// Adds the id and the fingerprint of the request that the call may open.
handler_input input_of_call(message::Invoke::Reader request, const detail::handler_info& handler,
                            bool is_from_program);

class dispatcher {
 public:
  dispatcher(dispatch_environment& environment, record_view& records);
  dispatcher(dispatcher&&) = delete;

  /// Executes a client's call or read, and writes the handler's reply, a LateReply or the state to
  /// `reply`. Throws `rejected` if the handler throws, or if it sends to a destination whose
  /// backlog has reached the service's limit.
  void invoke(message::Invoke::Reader request, capnp::MessageBuilder& reply);

  /// Returns why the message or timer `pending` cannot be handled yet, or nullopt. Unknown
  /// types occur during a rolling upgrade, and must wait for a node that knows them.
  std::optional<std::string> reason_to_wait(message::StoredMessage::Reader pending,
                                            queue_position position = queue_position::waits_alone);
  /// Handles the next message of a channel, or sets it aside. If the result is `waits`, the whole
  /// channel must wait.
  [[nodiscard]] dispatch_result receive(message::StoredMessage::Reader pending);
  /// Handles a message or timer that need not wait. Sends the answer if the sender wants one.
  /// Stores a dead letter if the handler fails and there is no answer, or if the message has
  /// crashed two nodes.
  /// @returns false if the handler would drop a field. Nothing has changed then, and from now on,
  ///   reason_to_wait() has the cause.
  bool handle(message::StoredMessage::Reader pending);
  /// Fires the timer, runs the procedure or expires the reply whose scheduled_name() is
  /// `scheduled`. With `only_reclaims`, skips everything but sweeps and expiries.
  dispatch_result fire(std::string_view scheduled, bool only_reclaims = false);
  /// Adds the handler that receive() or fire() would run to `ahead`. See speculation::add().
  bool speculate(speculation& ahead, message::StoredMessage::Reader pending);
  bool speculate(speculation& ahead, std::string_view name);

  /// Runs the handler of the dead letter of a message or timer. Throws `rejected` if it cannot run,
  /// or if it throws.
  void handle_again(message::StoredMessage::Reader letter);
  /// Lets the receiver of a dead letter continue without it, and runs no code of the program.
  void skip(message::StoredMessage::Reader letter, std::string_view reason);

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

  /// Ends a request. A request that has only reclaimed may use the reserves of memory and disk.
  void finish();

  outbox& hidden_records() { return outbox_; }
  outcome_writer& outcomes() { return outcomes_; }
  pending_effects& effects() { return effects_; }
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
  void read_state(const detail::receiver_info& entity, message::Invoke::Reader request,
                  capnp::MessageBuilder& reply);
  void call(const target& to, const handler_input& input, capnp::MessageBuilder& reply);
  /// Writes the state of the client's request `id`. Returns false if there is no such request.
  bool find_late_reply(const handler_input& input, std::string_view id,
                       message::LateReply::Builder out) const;
  target find_target(message::StoredMessage::Reader pending) const;
  /// Returns what a crash in the handler of `pending` counts against.
  running_work work_of(const target& to, message::StoredMessage::Reader pending) const;
  /// Converts the current exception as a part of `work`, so that the log names its key.
  rejection explain_exception(const running_work& work, const char* label);
  const char* label_of_flow(std::string_view entity) const;
  std::optional<std::string> reason_to_upgrade(message::StoredMessage::Reader pending);
  std::optional<std::string> reason_to_hold_answer(message::StoredMessage::Reader pending);
  std::optional<std::string> reason_of_parked_merge(message::EntityAddress::Reader entity);
  bool runs_code(message::StoredMessage::Reader pending);
  /// Runs the handler of `pending`, and sends the answer. Propagates the handler's exception.
  void run_message(const target& to, message::StoredMessage::Reader pending);
  /// Concludes `pending`, whose handler has thrown the current exception.
  void on_handler_exception(const target& to, message::StoredMessage::Reader pending, work_id work);
  void on_cancellation(const entity_run& entity, message::StoredMessage::Reader pending,
                       handler_runner::canceller by);
  void on_abandonment(message::StoredMessage::Reader pending);
  /// Returns why the messages that are set aside for `entity` still wait.
  std::string reason_of_aside(message::EntityAddress::Reader entity);
  /// Handles the oldest message that is set aside for the entity `owner`.
  dispatch_result resume_entity(std::string_view owner);
  /// Returns the entity type `name`, or a type without handlers and steps if this version lacks it.
  const detail::receiver_info& any_entity(std::string_view name);

  dispatch_environment& environment_;
  record_view& records_;
  outbox outbox_;
  handler_runner runner_;
  outcome_writer outcomes_{environment_, outbox_, runner_};
  pending_effects effects_{environment_, outbox_, outcomes_};
  std::unique_ptr<detail::receiver_info> missing_entity_;
};

}  // namespace understudy::entities

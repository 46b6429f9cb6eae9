#pragma once
/// Runs the program's code for the dispatcher: a handler, and then each step, undo and finished()
/// that the handler makes due, each in an entity_transaction of its own. All of them normally share
/// one log entry.
///
/// A *continuation* is a message of an entity to itself that runs the due function later. It takes
/// over when the log entry is full, and after an operator's command, which so cannot fail in the
/// program's code. If a function throws, its continuation is stored as the dead letter.

#include "actors/entity/entity_transaction.hpp"
#include "actors/entity/work/stored_work.hpp"

namespace understudy::entities {

/// The entity whose code runs.
struct entity_run {
  const detail::receiver_info& type;
  std::string_view key;
};

class handler_runner {
 public:
  /// Who cancels a request. The entity can refuse only the `sender`, and runs no code for
  /// `discard`.
  enum class canceller { sender, human_operator, discard };

  handler_runner(dispatch_environment& environment, outbox& records,
                 std::function<void(const transaction_result&)> on_commit)
      : environment_(environment), records_(records), on_commit_(std::move(on_commit)) {}

  /// Runs `input.handler`, if there is one, and then the due functions. Propagates only the
  /// handler's exception, and an overload_error in a client's call.
  transaction_result handle(const entity_run& entity, const handler_input& input,
                            detail::invocation& run);
  /// Runs the function that `continuation` names, if it is still due. With `is_replay`, propagates
  /// an exception that would cause another dead letter.
  void continue_flow(const entity_run& entity, message::StoredMessage::Reader continuation,
                     bool is_replay);
  /// Consumes an answer, a timer or a continuation without running the program's code.
  void skip(const entity_run& entity, message::StoredMessage::Reader pending,
            std::string_view reason, const std::string& code = {});
  /// Cancels the request `id`, if it is open. Throws `rejected` if the entity refuses.
  void cancel_request(const entity_run& entity, const std::string& id, std::string_view reason,
                      canceller by);
  /// See dispatcher::fail_entity().
  bool fail_entity(const entity_run& entity, std::string_view reason, bool abandons);

  /// Converts the current exception of the code with the name `label`.
  rejection explain_exception(const char* label);
  void add_dead_letter(work_id work, message::StoredMessage::Reader pending,
                       std::string_view reason, bool has_crashed = false);
  /// Returns the size of all changes so far.
  std::size_t written_bytes() const { return state_bytes_ + records_.written_bytes(); }
  /// Returns one sentence for each dead letter that this object has stored.
  const std::vector<std::string>& events() const { return events_; }

 private:
  using transaction_body = kj::FunctionParam<void(entity_transaction&, detail::invocation&)>;
  /// A series of due functions that follow each other without waiting.
  struct function_series {
    std::uint64_t due_number;
    std::size_t start_bytes;  ///< written_bytes() before the series and its cause.
    std::optional<message::Invoke::Reader> call = {};
    std::uint32_t count = 0;
  };

  transaction_result transact(const entity_run& entity, const handler_input& input,
                              detail::invocation& run, transaction_body& body);
  /// Runs a transaction that has neither a request's body nor a reply.
  transaction_result transact(const entity_run& entity, const handler_input& input,
                              transaction_body body);
  /// Runs the transaction of a handler, with tracing on.
  transaction_result transact_in_span(const entity_run& entity, handler_input input,
                                      detail::invocation& run, transaction_body& body);
  void run_series(const entity_run& entity, function_series series);
  /// Returns the number of the function that is due afterwards, or 0.
  std::uint64_t run_function(const entity_run& entity, const function_series& series,
                             bool is_replay);
  /// Returns false, and does nothing, unless finished() is due and other requests are open.
  bool close_requests_beside_ended_flow(const entity_run& entity, std::string_view reason);
  void abandon_children(const entity_run& entity, std::string_view reason);
  /// Stores the dead letter of a flow that the function `due_number` has ended, unless `text` is
  /// empty.
  void report_abandonment(const entity_run& entity, std::uint64_t due_number,
                          std::string_view text);
  void add_dead_continuation(const entity_run& entity, work_id work, std::uint64_t due_number,
                             std::string_view reason);
  void send_continuation(const entity_run& entity, std::uint64_t due_number,
                         std::uint32_t count = 0);
  void write_continuation(const entity_run& entity, stored_continuation continuation,
                          message::StoredMessage::Builder out) const;
  stored_record<message::EntitySummary> summary_of(const entity_run& entity) const;

  dispatch_environment& environment_;
  outbox& records_;
  std::function<void(const transaction_result&)> on_commit_;
  std::size_t state_bytes_ = 0;
  std::vector<std::string> events_;
};

/// The name of a step's function, an undo and finished() in log messages.
inline constexpr const char* flow_function_label = "a function of a flow";

}  // namespace understudy::entities

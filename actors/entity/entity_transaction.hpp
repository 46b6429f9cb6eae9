#pragma once
/// One run of an entity's handler as a transaction. The handler reads the partition's records, and
/// stages its changes here: the state, rows, messages, timers, replies, cancellations and log
/// lines.
///
/// run() calls the handler and checks every limit, but writes nothing. commit() then writes
/// everything, and cannot fail. A handler that throws therefore leaves no changes, even if the
/// request runs further handlers.

#include "actors/entity/staged_requests.hpp"
#include "actors/entity/staged_table.hpp"
#include "actors/entity/work/stored_effect.hpp"
#include "runtime/core/calls/request_budget.hpp"

#include <list>
#include <map>
#include <optional>
#include <set>

namespace understudy::entities {

/// What has caused a handler to run: a client's call, or else a message, an answer or a timer.
struct handler_input {
  std::optional<message::Invoke::Reader> call = {};
  message::StoredMessage::Reader pending = {};
  /// For a call with an idempotency key: the id and the fingerprint of its open request.
  std::string request_id = {};
  std::uint64_t fingerprint = 0;
  const detail::handler_info* handler = nullptr;  ///< Null if only the flow needs the input.
  bool runs_no_code = false;  ///< If true, the flow may have steps that this version lacks.
  trace_context trace = {};   ///< The span in which the code runs.
  bool needs_access = false;  ///< True for a call that the entity's allow() must admit.
};

/// Runs `input.handler`, which must not be null. Throws `forbidden` instead if allow() refuses.
void run_handler_if_allowed(const handler_input& input, detail::invocation& run);

/// Refuses a handler whose sends would add to a full backlog.
struct backlog_error : overload_error {
  using overload_error::overload_error;
};

/// What the dispatcher must do after entity_transaction::commit().
struct transaction_result {
  std::vector<std::string> started_effects = {};  ///< The names of the effects' records.
  /// If the handler has a responder: the id of the request, and the reply if there is one already.
  std::string request_id = {};
  std::optional<std::string> reply = {};
  std::uint64_t due_number = 0;  ///< Set if a function of the flow has become due.
  bool is_blocked = false;       ///< True if the flow has changed, and now needs another version.
  std::size_t state_bytes = 0;
  bool only_deletes = false;  ///< True if the handler has deleted data, and added none.
};

class entity_transaction final : public detail::entity_actions, private step_work {
 public:
  /// `input` and `run` must outlive this object.
  entity_transaction(dispatch_environment& environment, outbox& records,
                     const detail::receiver_info& entity, const handler_input& input,
                     detail::invocation& run);

  /// Runs `code`, and applies the rules of steps to what it has done. Propagates its exception, and
  /// throws `rejected` at a limit.
  void run(kj::FunctionParam<void()> code);
  /// `trace` is the span in which the code has run.
  transaction_result commit(const trace_context& trace);
  step_runner& flow();
  staged_requests& requests();

  capnp::AnyPointer::Builder add_outgoing(detail::outgoing_message message,
                                          const send_options& options) override;
  void cancel(capnp::StructSchema type, std::string_view name,
              detail::cancellable_sends sends) override;
  void cancel_timers() override;
  void erase() override;
  std::string open_request() override;
  bool is_open(std::string_view id) override { return requests().is_open(id); }
  capnp::AnyPointer::Builder add_reply(std::string_view id, capnp::StructSchema type) override {
    return requests().add_reply(id, type);
  }
  detail::table_access& table(capnp::StructSchema row, std::string_view name) override;
  detail::step_control& steps() override { return *steps_; }
  principal caller() const override;
  void log(std::string_view text) override;

 private:
  enum class fate {
    leaves,
    cancelled,  ///< It does not leave, and a sender that awaits its answer learns that.
    dropped     ///< It vanishes: a timer that was cancelled or set again, or work of late code.
  };
  struct staged_message : detail::outgoing_message {
    std::unique_ptr<counted_message_builder> builder;
    effect_limits limits;
    step_tag tag = {};
    std::uint64_t table = 0;  ///< For a fan-out.
    fate outcome = fate::leaves;
    // Set by prepare().
    receiver_name to = {};
    std::uint32_t partition = 0;
    std::string body = {};

    bool is_timer() const { return receiver_class == nullptr; }
    /// Returns destination_of_effect(), or `SERVICE/PARTITION`.
    std::string destination() const;
  };

  struct staged_time_limit {
    std::uint64_t step = 0;
    std::int64_t due_ms = 0;
  };

  void claim(kj::FunctionParam<std::optional<step_tag>(bool)> tag_of) override;
  bool has_changed_data() override;
  bool has_timer(std::uint64_t step) override;
  bool awaits_answer(std::uint64_t step, std::uint32_t after) override;
  void cancel_timers_of(std::uint64_t step) override;
  void set_time_limit(std::uint64_t step, std::int64_t due_ms) override;
  void cancel_time_limit() override;
  void cancel_effects_of(std::uint64_t step, std::uint32_t through) override;
  void cancel_requests_of(std::uint64_t step, std::uint32_t through) override;
  std::string served_request() override;
  std::uint64_t handled_type() override;

  const std::string& owner();
  message::EntitySummary::Reader summary();
  staged_table& open_table(const std::string& name);
  /// Returns all names of `part` that start with `prefix`, and charges the handler for them.
  std::vector<std::string> stored_names(section part, const std::string& prefix);
  /// Returns the names of the stored timers that the program has set.
  std::vector<std::string> stored_timers();
  std::string time_limit_name();
  void cancel_timer(const std::string& record_name);
  /// Cancels the effect to which `sent` refers.
  void cancel_effect(std::string_view sent);
  /// Cancels the requests with `type` and `name` that earlier transactions have sent.
  void cancel_requests(std::uint64_t type, std::string_view name);
  void charge_change(std::size_t bytes);

  void check_answer();
  void check_values();
  void check_result();
  std::size_t prepare(staged_message& staged);
  void check_backlogs();
  void check_backlog(const staged_message& staged);
  bool only_deletes(bool is_erased);
  /// Returns true if the running code is the handler of a timer with a nonce.
  bool has_nonce() const { return input_.pending.getNonce() != 0; }
  std::uint64_t hash_of_send(const staged_message& staged) const;
  void fill(const staged_message& staged, message::StoredMessage::Builder sent) const;
  void commit_message(const staged_message& staged, transaction_result& result);
  void commit_cancellations();
  void commit_time_limit();
  void commit_summary();
  /// Returns the parent of the work that the running code has started.
  trace_context trace_of_new_work() const;

  dispatch_environment& environment_;
  outbox& records_;
  const detail::receiver_info& entity_;
  const handler_input& input_;
  detail::invocation& run_;
  trace_context trace_;  ///< Set by commit(). Empty if tracing is off.
  const std::string stored_key_;
  const record_bytes stored_state_;
  std::optional<std::string> new_state_;
  std::string owner_;
  std::optional<stored_record<message::EntitySummary>> summary_;

  std::vector<staged_message> outgoing_;
  /// The timers that the handler has set or cancelled, by the name of their record. The value is a
  /// position in `outgoing_`, or nullopt for a cancellation.
  std::map<std::string, std::optional<std::size_t>> timers_;
  std::optional<staged_time_limit> time_limit_;
  std::set<std::string> cancelled_effects_;   ///< The names of their records.
  std::set<std::string> cancelled_requests_;  ///< The names of their notes.
  std::map<message::Job::Kind, step_tag> cancellation_procedures_;
  std::string answered_note_;  ///< The name of the note that the input answers, if any.
  std::optional<staged_requests> requests_;
  std::list<staged_table> tables_;
  std::optional<step_runner> steps_;
  std::vector<log_line> log_lines_;
  std::size_t other_bytes_ = 0;  ///< The size of the changes for cancellations.
  memory_charge charge_;
};

}  // namespace understudy::entities

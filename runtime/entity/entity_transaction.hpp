#pragma once
/// One run of an entity's handler as a transaction. The handler reads the partition's records, and
/// stages its changes here: the state, rows, messages, timers, replies, cancellations and log
/// lines.
///
/// run() calls the handler and checks every limit, but writes nothing. commit() then writes
/// everything, and cannot fail. A handler that throws therefore leaves no changes, even if the
/// request runs further handlers.

#include "runtime/entity/staged_table.hpp"
#include "runtime/entity/step_runner.hpp"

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
};

/// What the dispatcher must do after entity_transaction::commit().
struct transaction_result {
  std::vector<std::string> started_effects = {};  ///< The names of the effects' records.
  std::vector<log_line> log_lines = {};
  /// If the handler has a responder: the id of the request, and the reply if there is one already.
  std::string request_id = {};
  std::optional<std::string> reply = {};
  std::size_t state_bytes = 0;
  bool only_deletes = false;  ///< True if the handler has deleted data, and added none.
};

class entity_transaction final : public detail::entity_actions, private step_work {
 public:
  /// `input` and `run` must outlive this object.
  entity_transaction(dispatch_environment& environment, outbox& records,
                     const detail::receiver_info& entity, const handler_input& input,
                     detail::invocation& run);

  /// Runs `handler`, and then the steps that can run. `handler` is null if only the steps need the
  /// input: an answer without a handler, or a discarded dead letter. Propagates the handler's
  /// exception, and throws `rejected` at a limit.
  void run(const detail::handler_info* handler);
  transaction_result commit();

  capnp::AnyPointer::Builder add_outgoing(detail::outgoing_message message) override;
  void cancel(capnp::StructSchema type, std::string_view name, bool is_effect_type) override;
  void cancel_timers() override;
  void erase() override;
  std::string open_request() override;
  bool is_open(std::string_view id) override;
  capnp::AnyPointer::Builder add_reply(std::string_view id, capnp::StructSchema type) override;
  detail::table_access& table(capnp::StructSchema row, std::string_view name) override;
  detail::step_control& steps() override { return *steps_; }
  principal caller() const override;
  void log(std::string_view text) override;

 private:
  struct staged_message : detail::outgoing_message {
    std::unique_ptr<counted_message_builder> builder;
    step_runner::tag tag = {};
    std::uint64_t table = 0;  ///< For a fan-out.
    bool is_cancelled = false;
    // Set by prepare().
    receiver_name to = {};
    std::uint32_t partition = 0;
    std::string body = {};

    bool is_timer() const { return receiver_class == nullptr; }
    /// Returns `SERVICE/EFFECT` or `SERVICE/PARTITION`.
    std::string destination() const;
  };

  bool has_timer(std::uint64_t step) override;
  void cancel_step(std::uint64_t step) override;

  const std::string& owner();
  message::EntitySummary::Reader summary();
  staged_table& open_table(const std::string& name);
  /// Returns all names of `part` that start with `prefix`, and charges the handler for them.
  std::vector<std::string> stored_names(section part, const std::string& prefix);
  void cancel_timer(const std::string& record_name);
  /// Cancels the effect to which `sent` refers, if it has the number `step` or `step` is 0.
  void cancel_effect(std::string_view sent, std::uint64_t step);
  void charge_change(std::size_t bytes);

  void check_result();
  std::size_t prepare(staged_message& staged);
  void fill(const staged_message& staged, message::StoredMessage::Builder sent) const;
  void commit_message(const staged_message& staged, transaction_result& result);
  void commit_open_request();
  void commit_reply(const std::string& id, std::string reply);
  void commit_summary();

  dispatch_environment& environment_;
  outbox& records_;
  const detail::receiver_info& entity_;
  const handler_input& input_;
  detail::invocation& run_;
  const detail::handler_info* handler_ = nullptr;
  const std::string stored_key_;
  const record_bytes stored_state_;
  std::optional<std::string> new_state_;
  std::string owner_;
  std::optional<stored_record<message::EntitySummary>> summary_;

  std::vector<staged_message> outgoing_;
  /// The timers that the handler has set or cancelled, by the name of their record. The value is a
  /// position in `outgoing_`, or nullopt for a cancellation.
  std::map<std::string, std::optional<std::size_t>> timers_;
  std::set<std::string> cancelled_effects_;  ///< The names of their records.
  std::string request_id_;                   ///< Set if the handler has a responder.
  std::map<std::string, counted_message_builder, std::less<>> replies_;
  std::list<staged_table> tables_;
  std::optional<step_runner> steps_;
  std::vector<log_line> log_lines_;
  std::size_t other_bytes_ = 0;  ///< The size of the changes for cancellations and replies.
  memory_charge charge_;
};

}  // namespace understudy::entities

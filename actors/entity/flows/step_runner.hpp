#pragma once
/// The rules of named steps (a saga; Garcia-Molina and Salem, 1987), applied to one entity during
/// one transaction. <understudy/steps.hpp> has the rules for authors.
///
/// The runner owns a copy of the entity's message::Flow. It never runs a step's function in the
/// transaction of a handler. Instead, it marks the function as *due*, and handler_runner runs it in
/// a transaction of its own, so that a function that throws takes back only its own changes.
///
/// Each step has a number, which its messages carry to their answers. An undo waits for these
/// answers, because only they tell whether the step has acted. Suppose that the step "deliver" has
/// started a child flow, and that a timer fails the step. If the refund started at once, the child
/// could refuse the cancellation and ship, and the shop would lose the money.

#include "actors/entity/flows/flow_record.hpp"
#include "actors/entity/flows/flow_step.hpp"
#include "actors/entity/work/outbox.hpp"

#include <string>
#include <vector>

namespace understudy::entities {

/// The mark of a step's message or timer.
struct step_tag {
  std::uint64_t step = 0;
  std::uint32_t position = 0;  ///< 0 for a timer.
  bool is_undo = false;
};

/// What the runner needs from the transaction.
class step_work {
 public:
  /// Marks each message and timer of the running code with `tag_of(is_timer)`, or drops it for
  /// nullopt.
  virtual void claim(kj::FunctionParam<std::optional<step_tag>(bool)> tag_of) = 0;
  /// Returns true if the running code has changed the state or a row.
  virtual bool has_changed_data() = 0;
  /// Returns true if a timer of `step` will be pending after this transaction.
  virtual bool has_timer(std::uint64_t step) = 0;
  /// Returns true if a send of `step` beyond the position `after` will still lack its answer.
  virtual bool awaits_answer(std::uint64_t step, std::uint32_t after) = 0;
  virtual void cancel_timers_of(std::uint64_t step) = 0;
  /// Has `step` failed at `due_ms`. An entity has one time limit, which counts as no step's timer.
  virtual void set_time_limit(std::uint64_t step, std::int64_t due_ms) = 0;
  virtual void cancel_time_limit() = 0;
  /// Cancels the effects that `step` has started up to the position `through`.
  virtual void cancel_effects_of(std::uint64_t step, std::uint32_t through) = 0;
  /// Cancels the open requests that `step` has sent up to the position `through`, and limits the
  /// time of such effects of the running code.
  virtual void cancel_requests_of(std::uint64_t step, std::uint32_t through) = 0;
  /// Returns the id of the open request on whose behalf the running code acts, or an empty string.
  virtual std::string served_request() = 0;
  /// Returns the type id of the message whose handler is running, or 0.
  virtual std::uint64_t handled_type() = 0;

 protected:
  ~step_work() = default;
};

/// What the sender of a flow's request learns from the answer.
struct flow_outcome {
  std::string request = {};  ///< See message::Flow.request.
  std::optional<std::string> failure = {};
  bool is_undone = false;  ///< See message::StoredMessage::ChildFlow.
  bool is_final = false;
  bool is_undoing = false;
  bool has_just_ended = false;  ///< True in the transaction of finished().
  std::string error_code = {};  ///< The code that belongs to `failure`.
};

/// Makes the step of `timer`, which has become a dead letter, wait for the operator. Otherwise the
/// step would find no pending timer, and succeed although its timeout has never run.
void count_dead_timer(outbox& records, message::StoredMessage::Reader timer);

class step_runner final : public detail::step_control {
 public:
  step_runner(const detail::receiver_info& entity, message::Flow::Reader stored, outbox& records,
              step_work& work);

  void start() override;
  void next() override;
  void retry() override;
  void fail(std::string reason, std::string code) override;
  void wait() override;
  void require(std::string_view name) override;
  std::string current() const override;

  /// Makes the running code a part of the step that has sent `input`, an answer or a timer.
  void on_input(message::StoredMessage::Reader input);
  /// Continues without the input's handler: fails its step, or gives up that part of its undo.
  void skip_handler(std::string reason, std::string code);
  /// Runs the function that is due. Propagates its exception.
  void run_due(detail::invocation& run);
  /// Continues without the function that is due: fails its step, or gives up its undo.
  void skip_due(detail::invocation& run, std::string reason, std::string code);
  /// See dispatcher::fail_entity(). The flow must be unfinished.
  void fail_for_operator(std::string reason, bool abandons);
  /// Applies what the running code has done, and decides which function is due next.
  void advance();
  /// Records and reports the end of each step and undo that has ended in this transaction. `key` is
  /// the entity's key. If the running code has started the steps, `starter` becomes their parent.
  void record_times(std::string_view key, const trace_context& starter);

  /// Returns the number of the function that is due, or 0.
  std::uint64_t due_number() const { return due_ == function::NONE ? 0 : due_number_; }
  /// Returns true if this version of the program cannot continue the flow; see find_unknown_step().
  bool is_blocked() const;
  /// Describes the flow that has ended in this transaction, or else the current flow.
  flow_outcome outcome() const;
  /// Returns true if a flow has ended in this transaction.
  bool has_ended() const { return ended_.has_value(); }
  bool is_unfinished() const { return phase_ == phase::RUNNING || phase_ == phase::UNDOING; }
  /// Returns true if the flow must be stored again.
  bool has_changes() const { return has_changes_; }
  /// Returns true if the entity has never started its steps.
  bool is_empty() const { return phase_ == phase::NONE; }
  /// Returns a text that identifies the send with `tag` in all clusters, and that is the same if
  /// the flow reaches that send again after a restore, also in another partition.
  std::string id_of_send(const step_tag& tag, std::uint64_t type, std::string_view send_name) const;
  void write(message::Flow::Builder out) const;
  /// Throws invariant_violation if the flow is inconsistent. Call after advance().
  void check_invariants() const;

 private:
  using phase = message::Flow::Phase;
  using function = message::Flow::Function;
  using status = flow_step::status;
  /// How the running code is bound to the steps, which decides what its calls do.
  enum class binding {
    outside,  ///< fail() cancels the whole flow. For next() and wait(), see join_step().
    in_step,  ///< The calls act on the step `owner_`.
    late      ///< That step has ended, or has cancelled the input. The code cannot move the flow.
  };
  struct step_failure {
    std::string reason;
    std::string code = {};
  };
  enum class cause { request, timer, time_limit, answer, end_of_fan_out, due_function };
  /// What the running code has asked for, and advance() then applies.
  enum class intent { none, next, retry, failure, cancellation };

  /// Makes the running code a part of the step `number`, or of none for 0.
  void bind_to(std::uint64_t number);
  bool is_late() const { return binding_ == binding::late; }
  flow_step* owner();
  flow_step& last_unsettled();
  /// Returns the final step that has started and may act or have acted, or null.
  const flow_step* final_step() const;
  bool is_unknown(const flow_step& step) const;
  /// Returns the step or undo that the running code may end or hold, or null.
  flow_step* join_step();
  /// Throws `rejected` unless a request that names no step can be meant for `step`.
  void check_meant_for(const flow_step& step);
  /// Rejects a request. A timer or an answer has nobody to tell, and continues.
  void refuse(const std::string& text) const;
  void on_answer(flow_step& step, message::StoredMessage::Reader answer);
  void revive(flow_step& step);
  /// Makes the failure of the failed step permanent, whatever its remaining answers report.
  void forbid_revival() { is_interrupted_ = false; }

  void claim_work(flow_step* step);
  /// `earlier` is the position of the step's last send before this transaction.
  void conclude(flow_step& step, std::uint32_t earlier);
  void fail_step(std::uint32_t earlier);
  void cancel_work(flow_step& step, std::uint32_t earlier);
  void choose_step();
  void choose_undo();
  void make_due(function next_function);
  ending end_flow(detail::invocation& run);

  const detail::receiver_info& entity_;
  outbox& records_;
  step_work& work_;

  phase phase_;
  std::string reason_;
  std::string error_code_;
  std::string failed_step_;
  std::vector<flow_step> steps_;
  std::vector<std::string> upcoming_;
  function due_;
  std::uint64_t due_number_;
  std::uint64_t id_;
  std::uint64_t nonce_;
  std::uint32_t first_partition_;
  std::int64_t since_ms_;
  std::string request_;
  bool is_cancelled_;
  bool is_interrupted_;  ///< True while late answers may still revive the failed step.
  trace_context trace_;
  bool has_just_started_ = false;
  bool has_changes_ = false;
  std::optional<flow_outcome> ended_;

  cause cause_ = cause::request;
  binding binding_ = binding::outside;
  std::uint64_t owner_ = 0;  ///< The number of the step, unless the binding is `outside`.
  intent intent_ = intent::none;
  /// Why the step fails, unless the running code says otherwise.
  std::optional<step_failure> failure_;
};

}  // namespace understudy::entities

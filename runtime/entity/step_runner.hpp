#pragma once
/// Advances the named steps of one entity during one run of a handler (a saga; Garcia-Molina and
/// Salem, 1987). <understudy/steps.hpp> has the rules for authors.
///
/// The runner owns a copy of the entity's message::Flow. Each started step has a number, which the
/// step's messages carry to their answers. The number tells a late answer from an answer of the
/// running step, and lets the flow count the answers that each step still awaits.
///
/// An undo waits for these answers, because effects have no order. Suppose that the step "charge"
/// starts an effect on a, and that a timer fails the step. If the refund started at once, it could
/// reach the bank before the charge, and the customer would lose the money.

#include "runtime/entity/outbox.hpp"

#include <string>
#include <vector>

namespace understudy::entities {

/// What the runner needs from the handler's transaction.
class step_work {
 public:
  /// Returns true if a timer with the number `step` will be pending after this handler.
  virtual bool has_timer(std::uint64_t step) = 0;
  /// Cancels the timers with the number `step`, and such effects of earlier handlers.
  virtual void cancel_step(std::uint64_t step) = 0;

 protected:
  ~step_work() = default;
};

/// Makes the step of `timer`, which has become a dead letter, wait for the operator. Otherwise the
/// step would find no pending timer, and succeed although its timeout has never run.
void count_dead_timer(outbox& records, message::StoredMessage::Reader timer);

class step_runner final : public detail::step_control {
 public:
  /// The mark of a step's message or timer.
  struct tag {
    std::uint64_t step = 0;
    bool is_undo = false;
  };

  step_runner(const detail::receiver_info& entity, message::Flow::Reader stored, outbox& records,
              step_work& work);

  void start() override;
  void next() override { end_step(std::nullopt); }
  void fail(std::string reason) override { end_step(shortened(reason)); }
  void wait() override;
  void require(std::string_view name) override;
  std::string current() const override;

  /// Makes the handler of an answer or a timer a part of the step `step`. Call before the handler.
  void on_input(std::uint64_t step, const detail::answer_input* answer);
  /// Records that a timer of the step that on_input() has named is no longer a dead letter.
  void on_dead_timer_resolved();
  /// Counts a message or a timer of the running handler, and returns its mark.
  tag on_outgoing(bool is_timer);
  /// Runs all steps, undos and the final callback that can run now. Call after the handler.
  void advance(detail::invocation& run);

  bool is_unfinished() const { return phase_ == phase::RUNNING || phase_ == phase::UNDOING; }
  /// Returns true if the flow must be stored again.
  bool has_changes() const { return has_changes_; }
  /// Returns true if the entity has never started its steps.
  bool is_empty() const { return phase_ == phase::NONE; }
  void write(message::Flow::Builder out) const;

 private:
  using phase = message::Flow::Phase;
  using status = message::Flow::Step::Status;
  /// See message::Flow::Step.
  struct started_step {
    std::string name;
    status state = status::RUNNING;
    std::uint64_t number = 0;
    std::uint32_t awaited = 0;
    bool is_waiting = false;
    bool has_sent = false;
    bool may_have_acted = false;
    std::uint32_t dead_timers = 0;
  };

  started_step* owner();
  /// Returns true if the running code may end or hold the running step. Throws `rejected` if a
  /// client's request finds no running step.
  bool controls_running_step();
  void end_step(std::optional<std::string> failure);
  /// Each function returns false if the flow must wait for another handler.
  bool advance_running(detail::invocation& run);
  bool advance_undoing(detail::invocation& run);
  void finish(detail::invocation& run, phase outcome);
  std::vector<detail::step_info>::const_iterator find_in_plan(const std::string& name) const;

  const detail::receiver_info& entity_;
  outbox& records_;
  step_work& work_;
  phase phase_;
  std::string reason_;
  std::string failed_step_;
  std::vector<started_step> steps_;
  bool has_changes_ = false;

  std::uint64_t owner_ = 0;  ///< The number of the step to which the running code belongs, or 0.
  /// How the running step ends when the running code returns. `automatic` depends on its work.
  enum class verdict { automatic, success, failure } verdict_ = verdict::automatic;
  /// The reason for verdict::failure, or the error of an answer to which the handler must react.
  std::optional<std::string> failure_;
};

}  // namespace understudy::entities

// The stored flow outlives the version of the program that has started it, so a later version may
// lack one of its steps. The functions here detect that.
//
// - A function of the program is *due* if the flow has chosen it to run next. That is a step, an
//   undo, or finished(), the entity's callback for the end of the flow.
// - A step is *given up* if the flow may end without its complete undo, as when an operator has run
//   `entities fail --abandon`.
// - The *stored name* of a step is its name in the record. The program may show another name.
#include "actors/entity/flows/flow_record.hpp"

namespace understudy::entities {

namespace {

/// Returns true if the flow is done with `step`: it is undone, or will stay without its undo.
bool is_settled(message::Flow::Step::Reader step) {
  return step.getStatus() == message::Flow::Step::Status::UNDONE ||
         step.getStatus() == message::Flow::Step::Status::NOT_UNDONE;
}

}  // namespace

bool is_unfinished(message::Flow::Reader flow) {
  return flow.getPhase() == message::Flow::Phase::RUNNING ||
         flow.getPhase() == message::Flow::Phase::UNDOING;
}

message::Flow::Step::Reader current_step_of(message::Flow::Reader flow) {
  // The steps are undone from the last to the first, so the settled ones are at the end. If all
  // are settled, the first step was the last to be dealt with.
  const auto steps = flow.getSteps();
  for (auto i = steps.size(); i-- > 0;)
    if (!is_settled(steps[i]) || i == 0) return steps[i];
  return {};
}

bool lacks_step(const detail::receiver_info& entity, std::string_view stored_name,
                bool needs_undo) {
  const auto* step = entity.find_step(stored_name);
  return step == nullptr || (needs_undo && !step->undo);
}

std::string find_unknown_step(const detail::receiver_info& entity, message::Flow::Reader flow) {
  // Once finished() is due, no step or undo runs any more, and an operator can fail none.
  if (!is_unfinished(flow) || flow.getDue() == message::Flow::Function::FINISHED) return {};

  // A running flow needs only the step itself. An undoing one also needs the undo that it once had.
  const bool is_undoing = flow.getPhase() == message::Flow::Phase::UNDOING;
  for (const auto each : flow.getSteps()) {
    if (is_settled(each) || each.getIsGivenUp()) continue;
    const bool needs_undo = each.getHasUndo() && is_undoing;
    if (lacks_step(entity, each.getName().cStr(), needs_undo)) return each.getName();
  }
  return {};
}

std::string unknown_step_text(const std::string& step) {
  return "has started the step \"" + step +
         "\", which this version of the program lacks or cannot undo; finish the upgrade, restore "
         "the step, or run `entities fail`";
}

std::string shown_step_name(const detail::receiver_info& entity, std::string_view stored_name) {
  const auto* step = entity.find_step(stored_name);
  return step != nullptr ? step->name : std::string{stored_name};
}

}  // namespace understudy::entities

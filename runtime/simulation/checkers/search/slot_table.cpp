#include "runtime/simulation/checkers/search/slot_table.hpp"

#include <algorithm>

namespace understudy::checkers {

namespace {

/// Returns the maximum number of operations that are pending at the same time.
std::size_t peak_concurrency(const object_states& states) {
  std::vector<std::size_t> ends;
  for (const auto& op : states.operations())
    if (!op.is_open()) ends.push_back(op.completed_at);
  std::ranges::sort(ends);
  std::size_t completed = 0;
  std::size_t invoked = 0;
  std::size_t peak = 0;
  for (const auto& op : states.operations()) {
    while (completed < ends.size() && ends[completed] < op.invoked_at) ++completed;
    peak = std::max(peak, ++invoked - completed);
  }
  return peak;
}

}  // namespace

slot_table::slot_table(const object_states& states)
    : states_(states),
      layout_{peak_concurrency(states)},
      operation_by_slot_(layout_.slots, free),
      enabled_(layout_.slots, mask(layout_.words())) {}

void slot_table::update_enabled(slot mutation, slot other) {
  const auto& operations = states_.operations();
  if (operations[operation_by_slot_[mutation]].is_mutation() &&
      states_.can_enable(operations[operation_by_slot_[mutation]],
                         operations[operation_by_slot_[other]]))
    set_bit(enabled_[mutation].data(), other);
}

slot_table::slot slot_table::acquire(std::uint32_t operation) {
  const auto acquired =
      static_cast<slot>(std::ranges::find(operation_by_slot_, free) - operation_by_slot_.begin());
  operation_by_slot_[acquired] = operation;
  std::ranges::fill(enabled_[acquired], 0u);
  for (slot s = 0; s < slots(); ++s) {
    if (operation_by_slot_[s] == free) continue;
    update_enabled(acquired, s);
    if (s != acquired) update_enabled(s, acquired);
  }
  return acquired;
}

std::vector<slot_table::slot> slot_table::expired_slots(std::size_t position) const {
  std::vector<slot> found;
  for (slot s = 0; s < slots(); ++s) {
    if (operation_by_slot_[s] == free || !states_.operations()[operation_by_slot_[s]].is_open())
      continue;
    const bool enables_pending =
        std::ranges::any_of(enabled_[s], [](auto word) { return word != 0; });
    if (!enables_pending &&
        states_.last_enabled_invocation(states_.operations()[operation_by_slot_[s]]) <= position)
      found.push_back(s);
  }
  return found;
}

void slot_table::release(slot released) {
  operation_by_slot_[released] = free;
  for (auto& m : enabled_) clear_bit(m.data(), released);
}

}  // namespace understudy::checkers

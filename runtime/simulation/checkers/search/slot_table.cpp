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

  // The operations are sorted by invocation. At each one, count those that have not completed.
  std::size_t completed = 0;
  std::size_t invoked = 0;
  std::size_t peak = 0;
  for (const auto& op : states.operations()) {
    while (completed < ends.size() && ends[completed] < op.invoked_at) ++completed;
    ++invoked;
    peak = std::max(peak, invoked - completed);
  }
  return peak;
}

}  // namespace

slot_table::slot_table(const object_states& states)
    : states_(states),
      layout_{peak_concurrency(states)},
      operation_by_slot_(layout_.slots, free),
      enabled_(layout_.slots, mask(layout_.words())) {}

// Records whether the operation in the slot `mutation` can enable the one in the slot `other`.
void slot_table::update_enabled(slot mutation, slot other) {
  const auto& enabling = states_.operations()[operation_by_slot_[mutation]];
  const auto& enabled = states_.operations()[operation_by_slot_[other]];
  if (enabling.is_mutation() && states_.can_enable(enabling, enabled))
    set_bit(enabled_[mutation].data(), other);
}

slot_table::slot slot_table::acquire(std::uint32_t operation) {
  // A free slot exists, because the table is as large as the peak concurrency.
  const auto acquired =
      static_cast<slot>(std::ranges::find(operation_by_slot_, free) - operation_by_slot_.begin());
  operation_by_slot_[acquired] = operation;

  // Relate the new operation to each pending one, in both directions.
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
    if (operation_by_slot_[s] == free) continue;
    const auto& op = states_.operations()[operation_by_slot_[s]];
    if (!op.is_open()) continue;

    // An open operation keeps its slot while a pending or a later operation may need its effect.
    const bool enables_pending =
        std::ranges::any_of(enabled_[s], [](auto word) { return word != 0; });
    if (!enables_pending && states_.last_enabled_invocation(op) <= position) found.push_back(s);
  }
  return found;
}

void slot_table::release(slot released) {
  operation_by_slot_[released] = free;
  for (auto& m : enabled_) clear_bit(m.data(), released);
}

}  // namespace understudy::checkers

#include "runtime/simulation/event_queue.hpp"

#include <algorithm>
#include <utility>

namespace understudy::sim {

void event_queue::push(duration time, event e) {
  // Store the event in a slot, which is a reused one if possible.
  std::uint32_t slot;
  if (free_slots_.empty()) {
    slot = static_cast<std::uint32_t>(slots_.size());
    slots_.push_back(std::move(e));
  } else {
    slot = free_slots_.back();
    free_slots_.pop_back();
    slots_[slot] = std::move(e);
  }

  // The sequence number keeps events with the same time in the order of insertion.
  heap_.push_back({time, next_sequence_++, slot});
  std::push_heap(heap_.begin(), heap_.end(), later_first{});
}

event event_queue::pop() {
  std::pop_heap(heap_.begin(), heap_.end(), later_first{});
  auto slot = heap_.back().slot;
  heap_.pop_back();
  free_slots_.push_back(slot);
  // Moving the event out ensures that the free slot holds no reference to a frame or an actor.
  return std::move(slots_[slot]);
}

std::vector<event> event_queue::take_if(const std::function<bool(const event&)>& is_selected) {
  std::vector<event> taken;
  std::erase_if(heap_, [&](const entry& each) {
    if (!is_selected(slots_[each.slot])) return false;
    taken.push_back(std::move(slots_[each.slot]));
    free_slots_.push_back(each.slot);
    return true;
  });

  // Erasing from the middle has broken the heap order.
  std::make_heap(heap_.begin(), heap_.end(), later_first{});
  return taken;
}

void event_queue::clear() {
  heap_.clear();
  free_slots_.clear();
  // Empty the queue before destroying the events, because a destructor may schedule a new event.
  auto old = std::exchange(slots_, {});
}

}  // namespace understudy::sim

#include "runtime/storage/state/prefix_index.hpp"

#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

namespace understudy {

namespace {

/// The mean size of a zone. At this size, its bound takes about as much memory as its slots.
constexpr std::uint32_t keys_per_zone = 64;
/// The keys of this many slots become bounds.
constexpr std::uint32_t sampled_slots = state::slot_count / keys_per_zone;
/// The most slots that a zone lists, or that a scan visits one by one. By chance alone, one
/// zone in e^16 is larger.
constexpr std::size_t listed_slots_max = std::size_t{16} * keys_per_zone;
/// On disk, seeking to a slot takes as long as visiting about this many records in sequence.
constexpr std::uint64_t records_per_seek = 8;

static_assert(state::slot_count - 1 <= std::numeric_limits<std::uint16_t>::max());

/// Returns true if `key` starts like the key of a named kind (record_kinds.hpp), such as an entity
/// type. The framework's own kinds start with '.'. They change often, and nobody lists them.
bool is_of_listed_kind(std::string_view key) {
  return key.size() >= 2 && key[0] == '\0' && key[1] != '.';
}

}  // namespace

prefix_index::prefix_index(slot_scanner scan_slots, std::size_t bytes_max)
    : scan_slots_(std::move(scan_slots)), bytes_max_(bytes_max) {}

std::uint32_t prefix_index::scan(std::uint32_t first_slot, std::uint64_t record_count,
                                 scan_budget& budget, const record_callback& visit) {
  const auto prefix = budget.key_prefix();
  if (is_of_listed_kind(prefix) && first_slot < state::slot_count) {
    if (first_slot == 0 && !budget.is_inside(0) && begins_in_full_zone(prefix)) drop();

    // A scan can extend the index only if it leaves out no record behind the indexed slots.
    const bool continues_index = first_slot < indexed_slots_ ||
                                 (first_slot == indexed_slots_ && !budget.is_inside(first_slot));
    if (indexed_slots_ == state::slot_count) {
      const auto count_max =
          std::min<std::size_t>(listed_slots_max, record_count / records_per_seek);
      if (const auto slots = slots_of_prefix(prefix, count_max))
        return scan_listed(first_slot, *slots, budget, visit) % state::slot_count;
    } else if (continues_index && record_count <= records_max_) {
      return scan_and_build(first_slot, record_count, budget, visit) % state::slot_count;
    }
  }
  return scan_slots_(first_slot, state::slot_count, budget, visit) % state::slot_count;
}

void prefix_index::on_insert(std::string_view key) {
  if (indexed_slots_ == 0 || !is_of_listed_kind(key)) return;

  // In a later slot, the scan that builds the index will find the key.
  const auto slot = state::slot_of(key);
  if (slot < indexed_slots_ && !add(key, slot)) drop();
}

void prefix_index::drop() {
  zones_.clear();
  indexed_slots_ = 0;
  is_sampling_ = true;
  bytes_ = 0;
}

/// Scans all slots from `first_slot` on, and adds the keys of those that are not indexed yet.
std::uint32_t prefix_index::scan_and_build(std::uint32_t first_slot, std::uint64_t record_count,
                                           scan_budget& budget, const record_callback& visit) {
  bool has_room = true;
  const auto add_and_visit = [&](std::string_view key, std::string_view value) {
    if (has_room && is_of_listed_kind(key)) {
      if (const auto slot = state::slot_of(key); slot >= indexed_slots_) has_room = add(key, slot);
      budget.spend(1);
    }
    if (key.starts_with(budget.key_prefix())) visit(key, value);
  };
  const auto next = scan_slots_(first_slot, state::slot_count, budget, add_and_visit);

  // The scan may have stopped inside the slot `next`, which therefore does not count yet.
  indexed_slots_ = std::max(indexed_slots_, next);
  if (!has_room) {
    drop();
    records_max_ = record_count / 2;
  }
  return next;
}

/// Scans `first_slot`, to which the budget's bookmark may refer, and the later ones of `slots`.
std::uint32_t prefix_index::scan_listed(std::uint32_t first_slot, const slot_list& slots,
                                        scan_budget& budget, const record_callback& visit) const {
  auto next = scan_slots_(first_slot, first_slot + 1, budget, visit);
  for (const std::uint32_t slot : slots) {
    if (budget.is_exhausted()) break;
    if (slot > first_slot) next = scan_slots_(slot, slot + 1, budget, visit);
  }
  return budget.is_exhausted() ? next : state::slot_count;
}

/// A prefix that only reaches a full zone has many keys, so a new index would not help its scan.
bool prefix_index::begins_in_full_zone(std::string_view prefix) const {
  return !zones_.empty() && std::prev(zones_.upper_bound(prefix))->second.size() > listed_slots_max;
}

/// Returns the slots that may have a key with `prefix`, in ascending order. Returns nullopt if the
/// zones list more than `count_max`, so that scanning all slots is about as fast.
std::optional<prefix_index::slot_list> prefix_index::slots_of_prefix(std::string_view prefix,
                                                                     std::size_t count_max) const {
  slot_list slots;
  if (zones_.empty()) return slots;

  // The keys are in the zone of the prefix itself, and in those whose bounds have the prefix.
  const auto first = std::prev(zones_.upper_bound(prefix));
  for (auto each = first; each != zones_.end(); ++each) {
    if (each != first && !each->first.starts_with(prefix)) break;
    slots.insert(slots.end(), each->second.begin(), each->second.end());
    if (slots.size() > count_max) return std::nullopt;
  }
  std::ranges::sort(slots);
  slots.erase(std::unique(slots.begin(), slots.end()), slots.end());
  return slots;
}

/// Lists `slot` in the zone of `key`. Returns false if the index has outgrown its memory.
bool prefix_index::add(std::string_view key, std::uint32_t slot) {
  constexpr std::size_t node_bytes = 4 * sizeof(void*) + sizeof(std::string) + sizeof(slot_list);
  if (zones_.empty()) zones_.try_emplace("");

  // A new bound would cut keys off from their zone, once a zone has more than its own bound.
  if (slot >= sampled_slots) is_sampling_ = false;
  if (is_sampling_ && zones_.try_emplace(std::string{key}).second)
    bytes_ += node_bytes + key.size();

  auto& slots = std::prev(zones_.upper_bound(key))->second;
  if (slots.size() > listed_slots_max || (!slots.empty() && slots.back() == slot)) return true;
  const auto old_capacity = slots.capacity();
  slots.push_back(static_cast<std::uint16_t>(slot));
  bytes_ += (slots.capacity() - old_capacity) * sizeof(std::uint16_t);
  return bytes_ <= bytes_max_;
}

}  // namespace understudy

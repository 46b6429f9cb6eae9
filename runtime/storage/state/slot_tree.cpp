#include "runtime/storage/state/slot_tree.hpp"

namespace understudy {

slot_tree::~slot_tree() {
  for (const auto& [key, block] : blocks_) record_block::destroy(block);
}

const std::byte* slot_tree::find(std::string_view key) const {
  const auto found = blocks_.find(key);
  return found == blocks_.end() ? nullptr : found->second;
}

bool slot_tree::put(std::byte* block) {
  // The map's key points into the old block, so the whole element is replaced.
  const auto record = record_block::read(block);
  const bool is_new = !erase(record.key);
  blocks_.emplace(record.key, block);
  bytes_ += record.size();
  return is_new;
}

bool slot_tree::erase(std::string_view key) {
  // The element leaves the map before its block is freed, because its key points into the block.
  const auto removed = blocks_.extract(key);
  if (removed.empty()) return false;
  bytes_ -= record_block::read(removed.mapped()).size();
  record_block::destroy(removed.mapped());
  return true;
}

bool slot_tree::scan(std::uint32_t slot, std::string_view after, scan_budget& budget,
                     const record_callback& visit) const {
  auto next = after.empty() ? blocks_.begin() : blocks_.upper_bound(after);
  while (next != blocks_.end()) {
    const auto record = record_block::read(next->second);
    ++next;
    visit(record.key, record.value);
    budget.spend(1);

    // After the last record, the caller stops between two slots, which needs no bookmark.
    if (next != blocks_.end() && budget.try_stop_after(slot, record.key)) return false;
  }
  return true;
}

}  // namespace understudy

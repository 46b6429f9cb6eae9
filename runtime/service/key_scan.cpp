#include "runtime/service/key_scan.hpp"

#include "runtime/storage/state/state.hpp"

#include <algorithm>

namespace understudy {

key_page scan_keys(record_view& records, std::string_view prefix, const key_position& after,
                   std::size_t count_max) {
  if (after.slot >= slots_per_partition) return {};

  // Collect the keys after the position. The scan returns the keys of a slot in any order.
  std::vector<std::pair<std::uint32_t, std::string>> found;
  slot_bookmark bookmark{after.slot, after.key};
  scan_budget budget{2 * scan_budget::default_steps, bookmark};
  budget.skip_values();
  budget.limit_keys_to(prefix);
  const auto next = records.scan(after.slot, budget, [&](std::string_view key, std::string_view) {
    if (!key.starts_with(prefix)) return;
    if (const auto slot = state::slot_of(key); slot > after.slot || key > after.key)
      found.emplace_back(slot, key);
  });

  // Find where the next page starts. The scan returns slot 0 when it is complete, but also when it
  // has stopped inside slot 0, which the bookmark tells apart.
  //
  // If the scan has reached a later slot, the next page reads that slot from its start. If it has
  // not left the first slot, the next page continues after the bookmark's key. Keys beyond the new
  // position are left to the next page, so that none is returned twice.
  key_page page;
  const bool has_more = next != 0 || bookmark.is_inside(0);
  if (has_more) {
    page.next = key_position{next, next == after.slot ? bookmark.key : std::string{}};
    std::erase_if(found, [&](const auto& each) { return each > std::pair{next, page.next->key}; });
  }

  // A cursor must not reveal a key outside the prefix, which the client may not be allowed to see.
  const bool reveals_key =
      page.next && !page.next->key.empty() && !page.next->key.starts_with(prefix);
  if (reveals_key) {
    if (page.next->key > prefix) {
      // The scan is past all of the slot's keys with the prefix.
      page.next = key_position{next + 1, {}};
    } else {
      // The keys with the prefix are still to come, so continue at the prefix. A position counts as
      // visited, so a record whose key equals the prefix must go into this page.
      page.next->key = prefix;
      if (state::slot_of(prefix) == next && records.get(prefix)) found.emplace_back(next, prefix);
    }
  }

  // A page that is too long ends at its last key.
  std::ranges::sort(found);
  if (found.size() > count_max && count_max > 0) {
    found.resize(count_max);
    page.next = key_position{found.back().first, found.back().second};
  }
  for (auto& each : found) page.keys.push_back(std::move(each.second));
  return page;
}

}  // namespace understudy

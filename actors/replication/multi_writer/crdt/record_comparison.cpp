#include "actors/replication/multi_writer/crdt/record_comparison.hpp"

#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"

#include <algorithm>
#include <string>

namespace understudy::crdt {
namespace {

/// Finds elements by binary search, in a set or map that is sorted by key.
class element_search {
 public:
  element_search(const merge_plan::merged_field& merged, capnp::DynamicList::Reader sorted)
      : merged_(merged), sorted_(sorted) {}

  /// Returns the position of the element that has the key of `element`, or nullopt.
  std::optional<unsigned> find(const capnp::DynamicValue::Reader& element) {
    const auto wanted = key_of_element(merged_, element);
    keys_.resize(sorted_.size());
    const auto key_in = [this](std::optional<std::string>& key) -> const std::string& {
      if (!key) key = key_of_element(merged_, sorted_[static_cast<unsigned>(&key - keys_.data())]);
      return *key;
    };
    const auto found = std::ranges::lower_bound(keys_, wanted, {}, key_in);
    if (found == keys_.end() || key_in(*found) != wanted) return std::nullopt;
    return static_cast<unsigned>(found - keys_.begin());
  }

 private:
  const merge_plan::merged_field& merged_;
  capnp::DynamicList::Reader sorted_;
  /// The keys that a search has read. A handler that shuffles the list causes a search for each
  /// element, and reading a key by reflection costs much more than comparing it.
  std::vector<std::optional<std::string>> keys_;
};

/// Where a serialized record has the data sections of its root, or of the entries of one map.
struct data_sections {
  const merge_plan::merged_field* map;  ///< Null for the root.
  std::size_t start;                    ///< The offset of the first struct in the record.
  std::size_t data_bytes;               ///< The size of the data section of each struct.
  std::size_t struct_bytes;             ///< The distance from one struct to the next.
  std::size_t count;

  unsigned position_at(std::size_t offset) const {
    return static_cast<unsigned>((offset - start) / struct_bytes);
  }
  bool contains(std::size_t offset) const {
    const bool is_within = offset >= start && offset < start + count * struct_bytes;
    return is_within && (offset - start) % struct_bytes < data_bytes;
  }
};

std::vector<data_sections> data_sections_in(const merge_plan& plan, std::string_view record) {
  std::vector<data_sections> found;
  const auto add = [&](const merge_plan::merged_field* map, capnp::AnyStruct::Reader first,
                       std::size_t count) {
    const auto data = data_section_of(first);
    if (data.empty()) return;
    const auto struct_bytes = data.size() + first.getPointerSection().size() * sizeof(capnp::word);
    found.push_back({map, static_cast<std::size_t>(data.data() - record.data()), data.size(),
                     struct_bytes, count});
  };

  record_message message{record};
  const auto root = message.as(plan.type);
  add(nullptr, root, 1);
  for (const auto& merged : plan.merged_fields) {
    if (merged.kind != merge_kind::map || !root.has(merged.field)) continue;
    const auto list = root.get(merged.field).as<capnp::DynamicList>();
    if (list.size() > 0) add(&merged, list[0].as<capnp::DynamicStruct>(), list.size());
  }
  return found;
}

/// Returns the first offset from `start` on at which two strings of one size differ, or their size.
std::size_t next_differing_byte(std::string_view left, std::string_view right, std::size_t start) {
  // Comparing a block at once is many times faster than a loop over its bytes.
  constexpr std::size_t block = 256;
  while (start + block < left.size() && left.substr(start, block) == right.substr(start, block))
    start += block;
  while (start < left.size() && left[start] == right[start]) ++start;
  return start;
}

/// A key that is a number lies in the data section. Changing it removes one entry and adds another,
/// whose key a third entry may have too.
bool keeps_keys(const merge_plan& plan, const edits_in_place& edits, std::string_view before,
                std::string_view after) {
  record_message old_message{before};
  record_message new_message{after};
  for (const auto& merged : plan.merged_fields) {
    const auto key_in = [&](record_message& message, unsigned position) {
      const auto list = message.as(plan.type).get(merged.field).as<capnp::DynamicList>();
      return key_of_element(merged, list[position]);
    };
    for (const auto position : edits.difference_of(merged).after)
      if (key_in(old_message, position) != key_in(new_message, position)) return false;
  }
  return true;
}

}  // namespace

list_difference compare_lists(const merge_plan::merged_field& merged,
                              capnp::DynamicList::Reader before, capnp::DynamicList::Reader after) {
  // Cap'n Proto can read any such list as one of structs, which it compares without the schema.
  const auto raw_before = before.as<capnp::AnyList>().as<capnp::List<capnp::AnyStruct>>();
  const auto raw_after = after.as<capnp::AnyList>().as<capnp::List<capnp::AnyStruct>>();
  element_search search{merged, before};
  std::vector<bool> is_paired(before.size());
  list_difference difference;

  unsigned expected = 0;  // Most elements follow the same element as before.
  for (unsigned now = 0; now < after.size(); ++now) {
    const auto is_same_as = [&](unsigned old) {
      return raw_before[old].equals(raw_after[now]) == capnp::Equality::EQUAL;
    };
    const bool is_expected = expected < before.size() && is_same_as(expected);
    const auto old = is_expected ? std::optional{expected} : search.find(after[now]);
    if (!old) {
      difference.after.push_back(now);
      continue;
    }

    expected = *old + 1;
    if (is_paired[*old]) continue;  // An earlier element has the same key.
    is_paired[*old] = true;
    if (is_expected || is_same_as(*old)) continue;
    difference.before.push_back(*old);
    difference.after.push_back(now);
  }

  for (unsigned old = 0; old < before.size(); ++old)
    if (!is_paired[old]) difference.before.push_back(old);
  return difference;
}

std::string_view data_section_of(capnp::AnyStruct::Reader value) {
  const auto data = value.getDataSection().asChars();
  return {data.begin(), data.size()};
}

list_difference edits_in_place::difference_of(const merge_plan::merged_field& merged) const {
  const auto found = entries.find(merged.field.getIndex());
  if (found == entries.end()) return {};
  return {found->second, found->second};
}

/// No pointer lies in a data section. If all other bytes are equal, then `after` thus has its
/// structs in the same places as `before`, and all of its texts and lists are equal too.
std::optional<edits_in_place> find_edits_in_place(const merge_plan& plan, std::string_view before,
                                                  std::string_view after) {
  if (before.size() != after.size()) return std::nullopt;
  const auto sections = data_sections_in(plan, before);
  edits_in_place edits;
  for (auto offset = next_differing_byte(before, after, 0); offset < before.size();
       offset = next_differing_byte(before, after, offset + 1)) {
    const auto owner = std::ranges::find_if(
        sections, [offset](const data_sections& each) { return each.contains(offset); });
    if (owner == sections.end()) return std::nullopt;
    if (owner->map == nullptr) continue;
    auto& positions = edits.entries[owner->map->field.getIndex()];
    const auto position = owner->position_at(offset);
    if (positions.empty() || positions.back() != position) positions.push_back(position);
  }
  if (!edits.entries.empty() && !keeps_keys(plan, edits, before, after)) return std::nullopt;
  return edits;
}

}  // namespace understudy::crdt

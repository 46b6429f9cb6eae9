// A record consists of its *head*, which has the last-write-wins fields and the counters, and of
// its sets and maps. With an earlier result at hand, there are two cheaper ways to build it:
//
// - patch(): if only numbers have changed, copy the earlier bytes, and overwrite those numbers.
// - assemble() with an earlier_record: copy each unchanged list and each unchanged entry of a map
//   from the earlier result, and decode only the rest.
#include "actors/replication/multi_writer/crdt/materialize.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/counters/counter_record.hpp"
#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"
#include "actors/replication/multi_writer/crdt/lww_fields.hpp"
#include "actors/replication/multi_writer/crdt/record_comparison.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <iterator>
#include <optional>
#include <span>
#include <utility>

namespace understudy::crdt {
namespace {

using merged_field = merge_plan::merged_field;

/// Returns the version of a record that is stored whole, or nullopt.
std::optional<sibling> whole_version_of(const stored_cells& cells) {
  const auto whole = cells.find(whole_record_cell_id);
  if (!whole || whole->siblings.empty()) return std::nullopt;
  return whole->siblings.front();
}

/// Returns the elements of a set or map, sorted by key. A set element is stored in the id of its
/// cell, and a map entry in the value.
std::vector<cell_value> elements_of(const merged_field& merged, const stored_cells& cells) {
  const auto field_id = cell_id(merged.field);
  auto own = cells.values_below(field_id);
  auto fallbacks = cells.values_below(fallback_id(field_id));
  if (fallbacks.empty()) return own;

  // Add the elements that exist only as a fallback. Of equal ids, the union keeps the first.
  for (auto& each : fallbacks) each.id.remove_prefix(fallback_prefix.size());
  if (own.empty()) return fallbacks;
  std::vector<cell_value> all;
  all.reserve(own.size() + fallbacks.size());
  std::ranges::set_union(own, fallbacks, std::back_inserter(all), {}, &cell_value::id,
                         &cell_value::id);
  return all;
}

/// Sets `counter` in `owner` to its base plus the increments of the cell `id`. If no write has
/// stored a base, the value in `owner` is the base. Returns true if that value is an unsplit one.
bool fill_counter(const stored_cells& cells, std::string_view id,
                  capnp::StructSchema::Field counter, capnp::DynamicStruct::Builder owner) {
  const auto written = cells.newest_version(id);
  const auto base = written ? decode_counter_base(written->value)
                            : owner.asReader().get(counter).as<std::int64_t>();
  const auto increments = cells.find(id);
  owner.set(counter, increments ? increments->counter_value(base) : base);
  return !written && base != default_of_counter(counter);
}

/// Stores a map's entry in `list` at `index`. Returns true if the entry has an unsplit counter.
bool fill_entry(const merged_field& map, const stored_cells& cells, const cell_value& stored,
                capnp::DynamicList::Builder list, unsigned index) {
  list.set(index, canonical_message{stored.value}.as(map.key->getContainingStruct()));
  bool is_unsplit = false;
  for (const auto& each : map.counters)
    is_unsplit |= fill_counter(cells, entry_counter_id(stored.id, each), each,
                               list[index].as<capnp::DynamicStruct>());
  return is_unsplit;
}

/// Sets the root of `out` to the record's head, and returns that root.
capnp::DynamicStruct::Builder fill_head(const merge_plan& plan, const stored_cells& cells,
                                        capnp::MessageBuilder& out) {
  (void)merge_lww_fields(plan, cells.find(lww_cell_id).value_or(cell{}).siblings, out);
  auto root = out.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields)
    if (merged.kind == merge_kind::counter)
      (void)fill_counter(cells, cell_id(merged.field), merged.field, root);
  return root;
}

/// Returns the id of the field or element to which the cell `id` belongs.
std::string_view owner_of_cell(std::string_view id) {
  id = without_fallback_prefix(id);
  if (!id.starts_with(entry_counter_prefix)) return id;
  id.remove_prefix(entry_counter_prefix.size());
  return id.substr(0, id.size() - std::min(id.size(), sizeof(std::uint16_t)));  // The ordinal.
}

/// An earlier result for a record, and the elements whose cells have changed since.
class earlier_record {
 public:
  earlier_record(const materialized_record& earlier, const stored_cells& now)
      : record_(earlier), message_(earlier.bytes), changed_(now.differences_from(earlier.cells)) {
    std::ranges::transform(changed_, changed_.begin(), owner_of_cell);
    std::ranges::sort(changed_);
    changed_.erase(std::unique(changed_.begin(), changed_.end()), changed_.end());
  }

  const materialized_record& record() const { return record_; }
  capnp::DynamicList::Reader list(const merged_field& merged) {
    return message_.as(record_.type).get(merged.field).as<capnp::DynamicList>();
  }

  /// Returns the sorted ids of the elements of `merged` that may have changed, come or gone.
  std::span<const std::string_view> changes_of(const merged_field& merged) const {
    const auto field_id = cell_id(merged.field);
    const auto front = [&](std::string_view id) { return id.substr(0, field_id.size()); };
    return {std::ranges::lower_bound(changed_, std::string_view{field_id}, {}, front),
            std::ranges::upper_bound(changed_, std::string_view{field_id}, {}, front)};
  }

 private:
  const materialized_record& record_;
  record_message message_;
  std::vector<std::string_view> changed_;
};

// -- Assembling

/// Fills `list` with the `entries` of a map. Returns true if one has an unsplit counter.
bool fill_map(const merged_field& map, const stored_cells& cells,
              const std::vector<cell_value>& entries, earlier_record* earlier,
              capnp::DynamicList::Builder list) {
  bool is_unsplit = false;
  if (earlier == nullptr) {
    for (unsigned index = 0; index < entries.size(); ++index)
      is_unsplit |= fill_entry(map, cells, entries[index], list, index);
    return is_unsplit;
  }

  // Both lists are sorted by id, so one pass finds the earlier copy of each unchanged entry.
  const auto changed = earlier->changes_of(map);
  const auto old_entries = elements_of(map, earlier->record().cells);
  const auto old_list = earlier->list(map);
  unsigned old_index = 0;
  for (unsigned index = 0; index < entries.size(); ++index) {
    if (std::ranges::binary_search(changed, entries[index].id)) {
      is_unsplit |= fill_entry(map, cells, entries[index], list, index);
      continue;
    }
    while (old_entries.at(old_index).id != entries[index].id) ++old_index;
    list.set(index, old_list[old_index]);
    ++old_index;
  }
  return is_unsplit;
}

/// Builds a record that is split into cells. `earlier` may be null.
materialized_record assemble(const merge_plan& plan, const stored_cells& cells,
                             earlier_record* earlier) {
  materialized_record result{plan.type, cells};
  small_message_builder builder;
  auto root = fill_head(plan, cells, builder);
  for (const auto& merged : plan.merged_fields) {
    if (merged.kind == merge_kind::counter) continue;

    // A field without elements keeps what the head has, which may be an unsplit list.
    const auto elements = elements_of(merged, cells);
    if (elements.empty()) continue;
    if (earlier != nullptr && earlier->changes_of(merged).empty()) {
      root.set(merged.field, earlier->list(merged));
      continue;
    }

    const auto size = static_cast<unsigned>(elements.size());
    auto list = root.init(merged.field, size).as<capnp::DynamicList>();
    if (merged.kind == merge_kind::map) {
      result.has_unsplit_counters |= fill_map(merged, cells, elements, earlier, list);
      continue;
    }
    const auto key_start = cell_id(merged.field).size();
    for (unsigned index = 0; index < size; ++index)
      set_element_from_key(list, index, std::string{elements[index].id.substr(key_start)});
  }
  result.bytes = to_bytes(builder);

  // Give the record the layout of a handler's copy, so that find_edits_in_place() can compare them.
  if (edit_builder::is_large(result.bytes)) {
    edit_builder copy{result.bytes,
                      [&builder] { return builder.getRoot<capnp::AnyPointer>().asReader(); }};
    result.bytes = copy.take_bytes();
  }
  return result;
}

// -- Patching

/// Returns true if the sets and maps have the same elements as earlier, except for their counters.
bool has_same_elements(const merge_plan& plan, const stored_cells& cells,
                       const earlier_record& earlier) {
  const auto is_same = [&](std::string_view id) {
    const auto now = cells.newest_version(id);
    const auto old = earlier.record().cells.newest_version(id);
    return now && old ? now->value == old->value : now.has_value() == old.has_value();
  };
  return std::ranges::all_of(plan.merged_fields, [&](const merged_field& merged) {
    return merged.kind == merge_kind::counter ||
           std::ranges::all_of(earlier.changes_of(merged), is_same);
  });
}

std::string serialized_head(const merge_plan& plan, const stored_cells& cells) {
  small_message_builder builder;
  fill_head(plan, cells, builder);
  std::string bytes;
  append_bytes(bytes, builder);
  return bytes;
}

/// Overwrites the data section of the struct `target`, which lies in `bytes`, with that of
/// `source`.
void overwrite_data(std::string& bytes, capnp::AnyStruct::Reader target,
                    capnp::AnyStruct::Reader source) {
  const auto old_data = data_section_of(target);
  const auto new_data = data_section_of(source);
  ensure(old_data.size() == new_data.size(), old_data.size(), new_data.size());
  if (old_data.empty()) return;
  std::ranges::copy(new_data, bytes.begin() + (old_data.data() - bytes.data()));
}

/// Updates the counters of the `changed` entries of a map in `result`.
void patch_entries(const merged_field& map, std::span<const std::string_view> changed,
                   materialized_record& result) {
  if (changed.empty() || map.counters.empty()) return;
  const auto entries = elements_of(map, result.cells);
  record_message message{result.bytes};
  const auto list = message.as(result.type).get(map.field).as<capnp::DynamicList>();
  for (const auto id : changed) {
    // A counter can outlive its entry, if a peer with a different schema has incremented it.
    const auto found = std::ranges::lower_bound(entries, id, {}, &cell_value::id);
    if (found == entries.end() || found->id != id) continue;

    // Build the entry in a list of its own, where it has the same layout.
    small_message_builder scratch;
    auto single = scratch.getRoot<capnp::AnyPointer>().initAs<capnp::DynamicList>(
        map.field.getType().asList(), 1);
    result.has_unsplit_counters |= fill_entry(map, result.cells, *found, single, 0);
    const auto index = static_cast<unsigned>(found - entries.begin());
    overwrite_data(result.bytes, list[index].as<capnp::DynamicStruct>(),
                   single.asReader()[0].as<capnp::DynamicStruct>());
  }
}

/// Returns nullopt unless the record has the same layout as earlier.
std::optional<materialized_record> patch(const merge_plan& plan, const stored_cells& cells,
                                         const earlier_record& earlier) {
  if (!has_same_elements(plan, cells, earlier)) return std::nullopt;
  const auto head = serialized_head(plan, cells);
  const auto edits = find_edits_in_place(plan, serialized_head(plan, earlier.record().cells), head);
  if (!edits || !edits->entries.empty()) return std::nullopt;  // A head's entries are unsplit.

  materialized_record result{plan.type, cells, earlier.record().bytes};
  overwrite_data(result.bytes, record_message{result.bytes}.root(), record_message{head}.root());
  for (const auto& merged : plan.merged_fields)
    patch_entries(merged, earlier.changes_of(merged), result);
  return result;
}

/// Returns the same as materialize(). `known` is the result for other cells of the same type.
materialized_record rematerialize(const merge_plan& plan, const stored_cells& cells,
                                  const materialized_record& known) {
  // Only a pass over all entries shows whether any is still unsplit. The next write splits them.
  if (known.has_unsplit_counters || whole_version_of(cells)) return materialize(plan, cells);
  earlier_record earlier{known, cells};
  if (auto patched = patch(plan, cells, earlier)) return std::move(*patched);
  return assemble(plan, cells, &earlier);
}

}  // namespace

materialized_record materialize(const merge_plan& plan, const stored_cells& cells) {
  const auto whole = whole_version_of(cells);
  if (!whole) return assemble(plan, cells, /*earlier=*/nullptr);

  // A record that is stored whole only needs its increments. The copy aligns the bytes.
  return {plan.type, cells,
          apply_contributions(plan, std::string{whole->value}, cells.decode_all()),
          /*has_unsplit_counters=*/true};
}

materialized_ptr read_materialized(const merge_plan& plan, const record_store& records,
                                   std::string_view key) {
  const auto cells = records.open_cells(key);
  auto known = records.cache().find(key);
  if (known != nullptr && known->type != plan.type) known = nullptr;

  // Pinned bytes never change, and no other record can take their address.
  if (known != nullptr && known->cells.encoded().data() == cells.encoded().data()) return known;

  auto result = std::make_shared<const materialized_record>(
      known != nullptr ? rematerialize(plan, cells, *known) : materialize(plan, cells));
  records.cache().put(key, result);
  return result;
}

}  // namespace understudy::crdt

// The file has one part for each direction:
//
// - Writing. flatten_record() lists the *leaves* of a record: its counters, set elements and map
//   entries. delta_builder compares the leaves before and after the handler, and records each
//   difference as a change of a cell.
// - Reading. materialize() starts with the last-write-wins fields, and adds each counter, set and
//   map from its cells.
//
// The value of a counter is its *base*, which the last overwrite has stored, plus its increments.
#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/counters/counter_compaction.hpp"
#include "actors/replication/multi_writer/crdt/counters/counter_record.hpp"
#include "actors/replication/multi_writer/crdt/lww_fields.hpp"
#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <span>

// A cell id starts with the field's position in the schema (2 bytes, counted from 1). Position 0 is
// the cell of the last-write-wins fields. For a set or map, the element's key follows. The cell
// with the empty id holds the whole record as one value, written before the record's type had merge
// annotations. The id of a counter in a map entry consists of entry_counter_prefix, the id of the
// entry and the counter's ordinal (2 bytes).

namespace understudy::crdt {
namespace {

constexpr auto element_sign_bit = std::uint64_t{1} << 63;

/// Returns a serialized Cap'n Proto message whose root pointer is null.
std::string_view empty_record() {
  // The segment table says "one segment of one word", and that word is zero.
  alignas(capnp::word) static constexpr char message[16]{0, 0, 0, 0, 1};
  return {message, sizeof message};
}

/// Encodes the key of a set element or map entry so that byte order equals key order. Integers are
/// big endian, and signed integers have the sign bit flipped.
std::string encode_element_key(const capnp::DynamicValue::Reader& value) {
  std::uint64_t number = 0;
  switch (value.getType()) {
    case capnp::DynamicValue::TEXT: {
      const auto text = value.as<capnp::Text>();
      return {text.begin(), text.size()};
    }
    case capnp::DynamicValue::DATA: {
      const auto data = value.as<capnp::Data>().asChars();
      return {data.begin(), data.size()};
    }
    case capnp::DynamicValue::UINT: number = value.as<std::uint64_t>(); break;
    default:
      number = static_cast<std::uint64_t>(value.as<std::int64_t>()) ^ element_sign_bit;
      break;
  }

  std::string key(sizeof number, '\0');
  for (auto byte = key.rbegin(); byte != key.rend(); ++byte) {
    *byte = static_cast<char>(number);
    number >>= 8;
  }
  return key;
}

/// Decodes a key from encode_element_key() and stores the value in `list` at `index`.
void set_element_from_key(capnp::DynamicList::Builder list, unsigned index,
                          const std::string& key) {
  const auto type = list.getSchema().getElementType();
  if (type.isText()) {
    list.set(index, capnp::Text::Reader{key.c_str(), key.size()});
    return;
  }
  if (type.isData()) {
    list.set(index, capnp::Data::Reader{reinterpret_cast<const kj::byte*>(key.data()), key.size()});
    return;
  }

  std::uint64_t number = 0;
  for (const char each : key) number = number << 8 | static_cast<unsigned char>(each);
  const bool is_unsigned = type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
  if (is_unsigned)
    list.set(index, number);
  else
    list.set(index, static_cast<std::int64_t>(number ^ element_sign_bit));
}

std::string entry_counter_id(std::string_view entry_id, capnp::StructSchema::Field counter) {
  const auto ordinal = counter.getProto().getOrdinal().getExplicit();
  return std::string{entry_counter_prefix}.append(entry_id) + static_cast<char>(ordinal >> 8) +
         static_cast<char>(ordinal);
}

std::string encode_counter_base(std::int64_t number) {
  std::string bytes;
  put_fixed64(static_cast<std::uint64_t>(number), bytes);
  return bytes;
}

std::int64_t default_of(capnp::StructSchema::Field counter) {
  return counter.getProto().getSlot().getDefaultValue().getInt64();
}

/// Returns the value of the counter `id`. `initial` is the base if no write has stored one.
std::int64_t read_counter(const cell_map& cells, std::string_view id, std::int64_t initial) {
  const auto* written = cells.newest_version(id);
  const auto base = written != nullptr ? decode_counter_base(written->value) : initial;
  const auto* counter = cells.find(id);
  return counter != nullptr ? counter->counter_value(base) : base;
}

// -- Writing: from two versions of a record to a delta

/// One counter, set element or map entry of a record, as a handler sees the record.
struct leaf {
  std::string id;
  const merge_plan::merged_field* rule;
  /// For a map entry: the entry's canonical encoding, with its counters cleared.
  std::string value = {};
  std::int64_t number = 0;                  ///< For a counter: the counter's value.
  std::vector<std::int64_t> counters = {};  ///< For a map entry: the values of rule->counters.
};

leaf flatten_entry(std::string id, const merge_plan::merged_field& map,
                   capnp::DynamicStruct::Reader entry) {
  if (map.counters.empty()) return {std::move(id), &map, canonical_bytes(entry)};

  // Take the counters out of a copy of the entry, so that an increment does not change the rest.
  leaf flat{std::move(id), &map};
  small_message_builder copy;
  copy.setRoot(entry);
  auto rest = copy.getRoot<capnp::DynamicStruct>(entry.getSchema());
  for (const auto& each : map.counters) {
    flat.counters.push_back(entry.get(each).as<std::int64_t>());
    rest.clear(each);
  }
  flat.value = canonical_bytes(rest.asReader());
  return flat;
}

/// Returns true if a map entry sets no field except for its key and its counters.
bool has_only_key(const leaf& entry) {
  const auto& key = *entry.rule->key;
  small_message_builder copy;
  copy.setRoot(canonical_message{entry.value}.as(key.getContainingStruct()));
  auto rest = copy.getRoot<capnp::DynamicStruct>(key.getContainingStruct());
  rest.clear(key);
  return canonical_bytes(rest.asReader()).size() == sizeof(capnp::word);  // Only the root pointer.
}

/// Returns the counters, set elements and map entries of a record, sorted by cell id. Of several
/// elements with the same key, only the first element is kept.
std::vector<leaf> flatten_record(const merge_plan& plan, capnp::DynamicStruct::Reader record) {
  std::vector<leaf> leaves;
  for (const auto& merged : plan.merged_fields) {
    const auto id = cell_id(merged.field);
    const auto value = record.get(merged.field);
    if (merged.kind == merge_kind::counter) {
      leaves.push_back({id, &merged, {}, value.as<std::int64_t>()});
      continue;
    }
    for (const auto element : value.as<capnp::DynamicList>()) {
      if (merged.kind == merge_kind::set) {
        leaves.push_back({id + encode_element_key(element), &merged});
      } else {
        const auto entry = element.as<capnp::DynamicStruct>();
        leaves.push_back(
            flatten_entry(id + encode_element_key(entry.get(*merged.key)), merged, entry));
      }
    }
  }

  // The stable sort keeps the first of equal elements in front.
  std::ranges::stable_sort(leaves, {}, &leaf::id);
  const auto same = [](const leaf& a, const leaf& b) { return a.id == b.id; };
  leaves.erase(std::unique(leaves.begin(), leaves.end(), same), leaves.end());
  return leaves;
}

/// Computes a cell_delta by comparing the record that a handler read with the record that the
/// handler wrote.
class delta_builder {
 public:
  delta_builder(const merge_plan& plan, const record_write& update, const cell_map& current,
                const record_store& records)
      : plan_(plan),
        write_(update),
        current_(current),
        records_(records),
        dot_of_(records.tag_resolver()),
        whole_record_(current.newest_version(whole_record_cell_id)) {}

  /// The result points into this builder.
  cell_delta build() {
    // An overwrite and an erase start from nothing. So does the first edit of a record that is
    // stored whole, which the edit splits into cells.
    const bool replaces = write_.replaces_record || !write_.after;
    const bool resets_all = replaces || whole_record_ != nullptr;
    if (resets_all) reset_cells(/*keeps_own_counters=*/!replaces);

    // Unless the record is erased, compare its two versions leaf by leaf.
    if (write_.after) {
      record_message before_message{replaces ? std::nullopt : write_.before};
      record_message after_message{write_.after};
      const auto before = before_message.as(plan_.type);
      const auto after = after_message.as(plan_.type);
      before_ = flatten_record(plan_, before);
      after_ = flatten_record(plan_, after);
      if (has_lww_cell()) write_lww_cell(before, after);
      if (replaces)
        write_all_leaves();
      else
        write_changed_leaves();
    }

    cell_delta delta{resets_all, {}};
    delta.changes.reserve(changes_.size());
    for (auto& [id, change] : changes_) delta.changes.push_back(std::move(change));
    return delta;
  }

 private:
  /// Cancels the increments of the counters, which cell_delta::resets_all alone does not do.
  ///
  /// When an edit splits a record that is stored whole, the handler has read the record's own
  /// counters with their increments, so these must stay (`keeps_own_counters`). The increments of
  /// map entries were not visible in such a record, and are always cancelled.
  void reset_cells(bool keeps_own_counters) {
    for (const auto& each : current_.items()) {
      const bool is_kept = keeps_own_counters && !each.id.starts_with(entry_counter_prefix);
      if (!each.contributions.empty() && !is_kept) overwrite_cell(each.id);
    }
  }

  /// Returns true if the record needs the last-write-wins cell. A record without counters always
  /// has that cell, so that the record still exists when all of its sets are empty.
  bool has_lww_cell() const {
    return !plan_.lww_fields.empty() || current_.find(lww_cell_id) != nullptr ||
           std::ranges::none_of(plan_.merged_fields, [](const merge_plan::merged_field& each) {
             return each.kind == merge_kind::counter;
           });
  }

  void write_lww_cell(capnp::DynamicStruct::Reader before, capnp::DynamicStruct::Reader after) {
    const auto timestamps = write_.replaces_record ? std::nullopt : std::optional{read_lww_cell()};
    overwrite_cell(lww_cell_id).value = retain(encode_lww_cell(plan_, before, timestamps, after));
  }

  /// Returns the timestamps of the fields that the handler read. Sets has_unsplit_fields_.
  field_timestamps read_lww_cell() {
    if (whole_record_ != nullptr) return {whole_record_->timestamp, {}};
    const auto* cell = current_.find(lww_cell_id);
    if (cell == nullptr) return {unset_field_timestamp, {}};

    // The cell has a value for an annotated field only if it was written before the annotation.
    small_message_builder merged;
    auto timestamps = merge_lww_fields(plan_, cell->siblings, merged);
    const auto stored = merged.getRoot<capnp::DynamicStruct>(plan_.type).asReader();
    for (const auto& each : plan_.merged_fields)
      has_unsplit_fields_ |= stored.has(each.field, capnp::HasMode::NON_DEFAULT);
    return timestamps;
  }

  /// Writes each leaf of after_ as a new value. Counters get a base instead of an increment.
  void write_all_leaves() {
    for (const auto& each : after_) {
      const bool is_counter = each.rule->kind == merge_kind::counter;
      overwrite_cell(each.id).value =
          is_counter ? retain(encode_counter_base(each.number)) : std::string_view{each.value};
      for (std::size_t i = 0; i < each.counters.size(); ++i)
        overwrite_cell(entry_counter_id(each.id, each.rule->counters[i])).value =
            retain(encode_counter_base(each.counters[i]));
    }
  }

  /// Adds the differences between before_ and after_ to the delta.
  void write_changed_leaves() {
    // Both lists are sorted by id, so one pass pairs their leaves. Unpaired old leaves are removed.
    auto old = before_.begin();
    for (const auto& new_leaf : after_) {
      for (; old != before_.end() && old->id < new_leaf.id; ++old) remove(*old);
      const leaf* old_leaf = nullptr;
      if (old != before_.end() && old->id == new_leaf.id) {
        old_leaf = &*old;
        ++old;
      }

      // A counter always has an old leaf, because even a missing record reads as its defaults.
      if (new_leaf.rule->kind == merge_kind::counter)
        update_counter(*old_leaf, new_leaf);
      else  // The defaults of a record that does not exist are not stored.
        update_element(write_.before ? old_leaf : nullptr, new_leaf);
    }
    for (; old != before_.end(); ++old) remove(*old);
  }

  /// Removes a set element or a map entry, with the entry's counters. These are found by their cell
  /// ids and not through the schema, because a peer with a newer schema may have added counters.
  void remove(const leaf& old) {
    clear_cell(old.id);

    // Only the ordinal may follow the prefix. A longer id belongs to an entry with a longer key.
    const auto counters = std::string{entry_counter_prefix} + old.id;
    const auto& cells = current_.items();
    for (const auto& prefix : {counters, fallback_id(counters)})
      for (auto each = std::ranges::lower_bound(cells, prefix, {}, &cell::id);
           each != cells.end() && each->id.starts_with(prefix); ++each)
        if (each->id.size() == prefix.size() + sizeof(std::uint16_t)) overwrite_cell(each->id);
  }

  /// Writes a counter field of the record itself.
  void update_counter(const leaf& old, const leaf& now) {
    if (whole_record_ != nullptr || has_unsplit_fields_)
      split_counter(now.id, old.number, default_of(now.rule->field));
    // An increment of 0 makes a new record exist.
    if (old.number != now.number || !write_.before) increment(now.id, old.number, now.number);
  }

  /// Writes a set element or a map entry. `old` is null if the element is new. The cases are:
  /// - The handler changed or added the element: overwrite its cell.
  /// - It only counted in the entry, which may be new: write a fallback.
  /// - It left the element alone, but the element is unsplit: give a set element its cell, and a
  ///   map entry a fallback.
  /// - Otherwise, write nothing.
  void update_element(const leaf* old, const leaf& now) {
    const bool has_increments = update_entry_counters(old, now);
    // A new entry that has only its key and counters is no change. Two nodes that each create the
    // entry in order to count in it then overwrite nothing of each other.
    const bool is_changed =
        old != nullptr ? old->value != now.value : now.counters.empty() || !has_only_key(now);
    const bool is_unsplit =
        (whole_record_ != nullptr || has_unsplit_fields_) && stored_version(now.id) == nullptr;

    // A change overwrites the cell. An element that is only to be kept alive gets a fallback, which
    // loses to any concurrent change.
    if (is_changed || (is_unsplit && now.rule->kind == merge_kind::set)) {
      clear_cell(now.id);
      overwrite_cell(now.id).value = now.value;
    } else if (old == nullptr || has_increments || is_unsplit) {
      overwrite_cell(fallback_id(now.id)).value = now.value;
    }
  }

  /// Adds the increments of an entry's counters to the delta. Returns true if it has added
  /// anything.
  bool update_entry_counters(const leaf* old, const leaf& now) {
    bool has_changes = false;
    for (std::size_t i = 0; i < now.counters.size(); ++i) {
      const auto id = entry_counter_id(now.id, now.rule->counters[i]);
      const auto initial = default_of(now.rule->counters[i]);
      if (old != nullptr) has_changes |= split_counter(id, old->counters[i], initial);
      const auto from = old != nullptr ? old->counters[i] : initial;
      if (from == now.counters[i]) continue;
      increment(id, from, now.counters[i]);
      has_changes = true;
    }
    return has_changes;
  }

  /// Moves an unsplit counter into a cell. The handler has read the value `read`, which is the
  /// unsplit number plus the increments. The increments stay in place, so the cell gets the
  /// difference as its base, and every replica that splits the counter computes the same base.
  /// Returns false if the counter needs no base, or already has one.
  bool split_counter(const std::string& id, std::int64_t read, std::int64_t initial) {
    if (stored_version(id) != nullptr) return false;

    // If the increments alone explain the value, no base is needed.
    const auto* counter = is_reset(id) ? nullptr : current_.find(id);
    if (read == (counter != nullptr ? counter->counter_value(initial) : initial)) return false;
    const auto base = wrapping_sub(read, counter != nullptr ? counter->counter_value(0) : 0);
    overwrite_cell(fallback_id(id)).value = retain(encode_counter_base(base));
    return true;
  }

  /// Records the step as an increment, or as an overwrite if the arithmetic would overflow.
  void increment(const std::string& id, std::int64_t from, std::int64_t to) {
    const auto increment = current_.make_increment(write_.origin, id, from, to, dot_of_);
    if (!increment) {
      overwrite_cell(id).value = retain(encode_counter_base(to));
      return;
    }
    auto& change = change_for(id);
    change.increment = increment;
    if (const auto* counter = current_.find(id); counter != nullptr && !change.resets)
      compact_counter(*counter, records_, change);
  }

  /// Returns the version of the cell `id` that the handler has read, or null.
  const sibling* stored_version(std::string_view id) const {
    return whole_record_ != nullptr ? nullptr : current_.newest_version(id);
  }

  bool is_reset(std::string_view id) const {
    const auto found = changes_.find(id);
    return found != changes_.end() && found->second.resets;
  }

  /// Resets the cell `id` and its fallback cell, as far as they exist.
  void clear_cell(const std::string& id) {
    for (const auto& each : {id, fallback_id(id)})
      if (current_.find(each) != nullptr) overwrite_cell(each);
  }

  /// Returns the change for cell `id`, marked to reset the cell's current contents.
  cell_change& overwrite_cell(std::string_view id) {
    auto& change = change_for(id);
    if (!change.resets)
      if (const auto* cell = current_.find(id))
        change.observed_totals = observed_totals_of(*cell, dot_of_);
    change.resets = true;
    return change;
  }

  cell_change& change_for(std::string_view id) {
    auto& [owned_id, change] = *changes_.try_emplace(std::string{id}).first;
    change.id = owned_id;
    return change;
  }

  /// Keeps `bytes` alive as long as this builder, because the delta holds only views.
  std::string_view retain(std::string bytes) { return retained_.emplace_back(std::move(bytes)); }

  const merge_plan& plan_;
  const record_write& write_;
  const cell_map& current_;
  const record_store& records_;
  cell_map::tag_resolver dot_of_;
  const sibling* whole_record_;  ///< Set if the handler has read a record that is stored whole.
  /// True if the last-write-wins cell holds the value of a counter, a set or a map.
  bool has_unsplit_fields_ = false;
  std::vector<leaf> before_;
  std::vector<leaf> after_;
  std::deque<std::string> retained_;
  std::map<std::string, cell_change, std::less<>> changes_;  ///< By cell id.
};

// -- Reading: from the cells to a record

/// Returns the cells whose ids start with `prefix`.
std::span<const cell> cells_below(const cell_map& cells, std::string_view prefix) {
  const auto begin = std::ranges::lower_bound(cells.items(), prefix, {}, &cell::id);
  return {begin, std::find_if(begin, cells.items().end(),
                              [&](const cell& each) { return !each.id.starts_with(prefix); })};
}

/// The id and the newest value of a set element or map entry.
using stored_element = std::pair<std::string_view, std::string_view>;

/// Returns the elements of the set or map with the cell id `field_id`, sorted by key.
std::vector<stored_element> elements_of(const cell_map& cells, const std::string& field_id) {
  std::vector<stored_element> elements;
  // A cell can lack a value if a peer with a different schema incremented the cell.
  for (const auto& each : cells_below(cells, field_id))
    if (!each.siblings.empty()) elements.emplace_back(each.id, each.siblings.front().value);

  // Add the elements that exist only as a fallback, and restore the order.
  const auto own_count = std::ssize(elements);
  for (const auto& each : cells_below(cells, fallback_id(field_id)))
    if (const auto id = each.id.substr(fallback_prefix.size());
        !each.siblings.empty() && cells.newest_version(id) == &each.siblings.front())
      elements.emplace_back(id, each.siblings.front().value);
  std::ranges::inplace_merge(elements, elements.begin() + own_count);
  return elements;
}

/// Sets the field in `record`, unless no cell has data of that field.
void materialize_field(const merge_plan::merged_field& merged, const cell_map& cells,
                       capnp::DynamicStruct::Builder record) {
  const auto materialize_counter = [&](const std::string& id, capnp::StructSchema::Field counter,
                                       capnp::DynamicStruct::Builder owner) {
    owner.set(counter, read_counter(cells, id, owner.asReader().get(counter).as<std::int64_t>()));
  };
  const auto field_id = cell_id(merged.field);
  if (merged.kind == merge_kind::counter) {
    materialize_counter(field_id, merged.field, record);
    return;
  }

  // A set element is stored in the id of its cell, and a map entry in the value.
  const auto elements = elements_of(cells, field_id);
  if (elements.empty()) return;
  auto list =
      record.init(merged.field, static_cast<unsigned>(elements.size())).as<capnp::DynamicList>();
  for (unsigned index = 0; index < elements.size(); ++index) {
    const auto& [id, value] = elements[index];
    if (merged.kind == merge_kind::set) {
      set_element_from_key(list, index, std::string{id.substr(field_id.size())});
      continue;
    }
    list.set(index, canonical_message{value}.as(merged.key->getContainingStruct()));
    for (const auto& each : merged.counters)
      materialize_counter(entry_counter_id(id, each), each, list[index].as<capnp::DynamicStruct>());
  }
}

}  // namespace

std::string cell_id(capnp::StructSchema::Field field) {
  const auto number = field.getIndex() + 1;  // The index stays stable when the schema gains fields.
  return {static_cast<char>(number >> 8), static_cast<char>(number)};
}

std::int64_t decode_counter_base(std::string_view value) {
  return static_cast<std::int64_t>(varint_reader{value}.fixed64());
}

record_message::record_message(std::optional<std::string_view> bytes)
    : reader_(as_words(bytes ? *bytes : empty_record()), record_reader_options()) {}

std::string encode_delta(const merge_plan& plan, const record_write& update,
                         const cell_map& current, const record_store& records) {
  delta_builder builder{plan, update, current, records};
  std::string bytes;
  builder.build().encode(bytes);
  return bytes;
}

std::string materialize(const merge_plan& plan, const cell_map& record_cells) {
  // A record that is stored whole only needs its increments. The copy aligns the bytes.
  const auto* whole = record_cells.find(whole_record_cell_id);
  if (whole != nullptr && !whole->siblings.empty())
    return apply_contributions(plan, std::string{whole->siblings.front().value}, record_cells);

  // Otherwise start with the last-write-wins fields, and add the counters, sets and maps.
  small_message_builder builder;
  const auto* lww_cell = record_cells.find(lww_cell_id);
  (void)merge_lww_fields(plan, lww_cell == nullptr ? std::vector<sibling>{} : lww_cell->siblings,
                         builder);
  auto root = builder.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields) materialize_field(merged, record_cells, root);
  return to_bytes(builder);
}

}  // namespace understudy::crdt

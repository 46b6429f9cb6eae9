// The *leaves* of a record are its counters, set elements and map entries. delta_builder compares
// the leaves before and after the handler, and records each difference as a change of a cell.
// record_comparison.hpp first sorts out the elements that the handler has left alone, which thus
// need no leaf.
//
// The value of a counter is its *base*, which the last overwrite has stored, plus its increments.
#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/counters/counter_compaction.hpp"
#include "actors/replication/multi_writer/crdt/lww_fields.hpp"
#include "actors/replication/multi_writer/crdt/record_comparison.hpp"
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

std::string encode_counter_base(std::int64_t number) {
  std::string bytes;
  put_fixed64(static_cast<std::uint64_t>(number), bytes);
  return bytes;
}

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

leaf flatten_element(const merge_plan::merged_field& merged,
                     const capnp::DynamicValue::Reader& element) {
  auto id = cell_id(merged.field) + key_of_element(merged, element);
  if (merged.kind == merge_kind::set) return {std::move(id), &merged};
  return flatten_entry(std::move(id), merged, element.as<capnp::DynamicStruct>());
}

/// Appends all leaves of one field of `record` to `leaves`.
void flatten_field(const merge_plan::merged_field& merged, capnp::DynamicStruct::Reader record,
                   std::vector<leaf>& leaves) {
  const auto value = record.get(merged.field);
  if (merged.kind == merge_kind::counter) {
    leaves.push_back({cell_id(merged.field), &merged, {}, value.as<std::int64_t>()});
    return;
  }
  for (const auto element : value.as<capnp::DynamicList>())
    leaves.push_back(flatten_element(merged, element));
}

/// Sorts `leaves` by cell id. Of several elements with the same key, keeps only the first.
void sort_leaves(std::vector<leaf>& leaves) {
  // The stable sort keeps the first of equal elements in front.
  std::ranges::stable_sort(leaves, {}, &leaf::id);
  const auto same = [](const leaf& a, const leaf& b) { return a.id == b.id; };
  leaves.erase(std::unique(leaves.begin(), leaves.end(), same), leaves.end());
}

/// Computes a cell_delta by comparing the record that a handler read with the record that the
/// handler wrote.
class delta_builder {
 public:
  delta_builder(const merge_plan& plan, const record_write& update, const stored_cells& current,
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
    const bool resets_all = replaces || whole_record_.has_value();
    if (resets_all) reset_cells(/*keeps_own_counters=*/!replaces);

    // Unless the record is erased, compare its two versions leaf by leaf.
    if (write_.after) {
      record_message before_message{replaces ? std::nullopt : write_.before};
      record_message after_message{write_.after};
      const auto before = before_message.as(plan_.type);
      const auto after = after_message.as(plan_.type);
      if (has_lww_cell()) write_lww_cell(before, after);
      flatten(before, after);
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
    const auto cells = current_.decode_all();
    for (const auto& each : cells.items()) {
      const bool is_kept = keeps_own_counters && !each.id.starts_with(entry_counter_prefix);
      if (!each.contributions.empty() && !is_kept) overwrite_cell(each.id);
    }
  }

  /// Returns true if the record needs the last-write-wins cell. A record without counters always
  /// has that cell, so that the record still exists when all of its sets are empty.
  bool has_lww_cell() const {
    return !plan_.lww_fields.empty() || current_.contains(lww_cell_id) ||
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
    if (whole_record_) return {whole_record_->timestamp, {}};
    const auto cell = current_.find(lww_cell_id);
    if (!cell) return {unset_field_timestamp, {}};

    // The cell has a value for an annotated field only if it was written before the annotation.
    small_message_builder merged;
    auto timestamps = merge_lww_fields(plan_, cell->siblings, merged);
    const auto stored = merged.getRoot<capnp::DynamicStruct>(plan_.type).asReader();
    for (const auto& each : plan_.merged_fields)
      has_unsplit_fields_ |= stored.has(each.field, capnp::HasMode::NON_DEFAULT);
    return timestamps;
  }

  /// Fills before_ and after_. Omits the elements that the handler has left alone, unless the
  /// record is new or has unsplit values, because this write must then store such elements too.
  void flatten(capnp::DynamicStruct::Reader before, capnp::DynamicStruct::Reader after) {
    const bool is_edit = write_.before && !write_.replaces_record;
    const bool is_unsplit = whole_record_ || has_unsplit_fields_ || write_.has_unsplit_counters;
    const bool omits_unchanged = is_edit && !is_unsplit;
    const auto edited_in_place =
        omits_unchanged ? find_edits_in_place(plan_, *write_.before, *write_.after) : std::nullopt;

    for (const auto& merged : plan_.merged_fields) {
      // A list without cells reads as the default of its field, which need not be sorted.
      if (merged.kind == merge_kind::counter || !omits_unchanged || !before.has(merged.field)) {
        flatten_field(merged, before, before_);
        flatten_field(merged, after, after_);
        continue;
      }

      const auto old_list = before.get(merged.field).as<capnp::DynamicList>();
      const auto new_list = after.get(merged.field).as<capnp::DynamicList>();
      const auto difference = edited_in_place ? edited_in_place->difference_of(merged)
                                              : compare_lists(merged, old_list, new_list);
      for (const auto each : difference.before)
        before_.push_back(flatten_element(merged, old_list[each]));
      for (const auto each : difference.after)
        after_.push_back(flatten_element(merged, new_list[each]));
    }
    sort_leaves(before_);
    sort_leaves(after_);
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
    for (const auto& prefix : {counters, fallback_id(counters)})
      for (const auto id : current_.ids_below(prefix))
        if (id.size() == prefix.size() + sizeof(std::uint16_t)) overwrite_cell(id);
  }

  /// Writes a counter field of the record itself.
  void update_counter(const leaf& old, const leaf& now) {
    if (whole_record_ || has_unsplit_fields_)
      split_counter(now.id, old.number, default_of_counter(now.rule->field));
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
    const bool is_unsplit = (whole_record_ || has_unsplit_fields_) && !has_stored_version(now.id);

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
      const auto initial = default_of_counter(now.rule->counters[i]);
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
    if (has_stored_version(id)) return false;

    // If the increments alone explain the value, no base is needed.
    const auto counter = is_reset(id) ? std::nullopt : current_.find(id);
    if (read == (counter ? counter->counter_value(initial) : initial)) return false;
    const auto base = wrapping_sub(read, counter ? counter->counter_value(0) : 0);
    overwrite_cell(fallback_id(id)).value = retain(encode_counter_base(base));
    return true;
  }

  /// Records the step as an increment, or as an overwrite if the arithmetic would overflow.
  void increment(const std::string& id, std::int64_t from, std::int64_t to) {
    const auto stored = current_.select(std::span{&id, 1});
    const auto increment = stored.make_increment(write_.origin, id, from, to, dot_of_);
    if (!increment) {
      overwrite_cell(id).value = retain(encode_counter_base(to));
      return;
    }
    auto& change = change_for(id);
    change.increment = increment;
    if (const auto* counter = stored.find(id); counter != nullptr && !change.resets)
      compact_counter(*counter, records_, change);
  }

  /// Returns true if the handler has read a version of the cell `id`.
  bool has_stored_version(std::string_view id) const {
    return !whole_record_ && current_.newest_version(id).has_value();
  }

  bool is_reset(std::string_view id) const {
    const auto found = changes_.find(id);
    return found != changes_.end() && found->second.resets;
  }

  /// Resets the cell `id` and its fallback cell, as far as they exist.
  void clear_cell(const std::string& id) {
    for (const auto& each : {id, fallback_id(id)})
      if (current_.contains(each)) overwrite_cell(each);
  }

  /// Returns the change for cell `id`, marked to reset the cell's current contents.
  cell_change& overwrite_cell(std::string_view id) {
    auto& change = change_for(id);
    if (!change.resets)
      if (const auto cell = current_.find(id))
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
  const stored_cells& current_;
  const record_store& records_;
  cell_map::tag_resolver dot_of_;
  /// Set if the handler has read a record that is stored whole.
  std::optional<sibling> whole_record_;
  /// True if the last-write-wins cell holds the value of a counter, a set or a map.
  bool has_unsplit_fields_ = false;
  std::vector<leaf> before_;
  std::vector<leaf> after_;
  std::deque<std::string> retained_;
  std::map<std::string, cell_change, std::less<>> changes_;  ///< By cell id.
};

}  // namespace

std::string cell_id(capnp::StructSchema::Field field) {
  const auto number = field.getIndex() + 1;  // The index stays stable when the schema gains fields.
  return {static_cast<char>(number >> 8), static_cast<char>(number)};
}

std::string key_of_element(const merge_plan::merged_field& merged,
                           const capnp::DynamicValue::Reader& element) {
  if (merged.kind == merge_kind::set) return encode_element_key(element);
  return encode_element_key(element.as<capnp::DynamicStruct>().get(*merged.key));
}

std::string entry_counter_id(std::string_view entry_id, capnp::StructSchema::Field counter) {
  const auto ordinal = counter.getProto().getOrdinal().getExplicit();
  return std::string{entry_counter_prefix}.append(entry_id) + static_cast<char>(ordinal >> 8) +
         static_cast<char>(ordinal);
}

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

std::int64_t default_of_counter(capnp::StructSchema::Field counter) {
  return counter.getProto().getSlot().getDefaultValue().getInt64();
}

std::int64_t decode_counter_base(std::string_view value) {
  return static_cast<std::int64_t>(varint_reader{value}.fixed64());
}

record_message::record_message(std::optional<std::string_view> bytes)
    : reader_(as_words(bytes ? *bytes : empty_record()), record_reader_options()) {}

std::string encode_delta(const merge_plan& plan, const record_write& update,
                         const stored_cells& current, const record_store& records) {
  delta_builder builder{plan, update, current, records};
  std::string bytes;
  builder.build().encode(bytes);
  return bytes;
}

}  // namespace understudy::crdt

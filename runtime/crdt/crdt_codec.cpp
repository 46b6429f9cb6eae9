#include "runtime/crdt/crdt_codec.hpp"

#include <understudy/record.hpp>

#include "runtime/crdt/counter_compaction.hpp"
#include "runtime/crdt/counter_record.hpp"
#include "runtime/crdt/lww_fields.hpp"
#include "runtime/crdt/varint.hpp"

#include <algorithm>
#include <deque>
#include <span>

// A cell id starts with the field's position in the schema (2 bytes, counted from 1). Position 0 is
// the cell of the last-write-wins fields. For a set or map, the element's key follows. The cell
// with the empty id holds the whole record as one value, written before the record's type had merge
// annotations.

namespace understudy::crdt {
namespace {

constexpr std::string_view whole_record_cell_id{};

/// Returns a serialized Cap'n Proto message whose root pointer is null.
std::string_view empty_record() {
  alignas(capnp::word) static constexpr char message[16]{0, 0, 0, 0, 1};
  return {message, sizeof message};
}

/// Encodes the key of a set element or map entry so that byte order equals key order. Integers are
/// big endian, and signed integers have the sign bit flipped.
std::string encode_element_key(const capnp::DynamicValue::Reader& value) {
  constexpr auto sign = std::uint64_t{1} << 63;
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
    default: number = static_cast<std::uint64_t>(value.as<std::int64_t>()) ^ sign; break;
  }
  std::string key(sizeof number, '\0');
  for (auto index = key.size(); index-- > 0; number >>= 8) key[index] = static_cast<char>(number);
  return key;
}

/// Decodes a key from encode_element_key() and stores the value in `list` at `index`.
void set_element_from_key(capnp::DynamicList::Builder list, unsigned index,
                          const std::string& key) {
  const auto type = list.getSchema().getElementType();
  if (type.isText()) return list.set(index, capnp::Text::Reader{key.c_str(), key.size()});
  if (type.isData())
    return list.set(index,
                    capnp::Data::Reader{reinterpret_cast<const kj::byte*>(key.data()), key.size()});
  std::uint64_t number = 0;
  for (const char each : key) number = number << 8 | static_cast<unsigned char>(each);
  const bool is_unsigned = type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
  if (is_unsigned) return list.set(index, number);
  list.set(index, static_cast<std::int64_t>(number ^ std::uint64_t{1} << 63));
}

/// One counter, set element or map entry of a record, as a handler sees the record.
struct leaf {
  std::string id;
  merge_kind kind;
  std::string value = {};   ///< For a map entry: the entry's canonical encoding.
  std::int64_t number = 0;  ///< For a counter: the counter's value.

  bool has_same_value(const leaf& other) const {
    return value == other.value && number == other.number;
  }
};

/// Returns the counters, set elements and map entries of a record, sorted by cell id. Of several
/// elements with the same key, only the first element is kept.
std::vector<leaf> flatten_record(const merge_plan& plan, capnp::DynamicStruct::Reader record) {
  std::vector<leaf> leaves;
  for (const auto& merged : plan.merged_fields) {
    const auto id = cell_id(merged.field);
    const auto value = record.get(merged.field);
    if (merged.kind == merge_kind::counter) {
      leaves.push_back({id, merged.kind, {}, value.as<std::int64_t>()});
      continue;
    }
    for (const auto element : value.as<capnp::DynamicList>()) {
      if (merged.kind == merge_kind::set) {
        leaves.push_back({id + encode_element_key(element), merged.kind});
      } else {
        const auto entry = element.as<capnp::DynamicStruct>();
        leaves.push_back(
            {id + encode_element_key(entry.get(*merged.key)), merged.kind, canonical_bytes(entry)});
      }
    }
  }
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
        replaces_all_(update.replaces_record || !update.after ||
                      current.find(whole_record_cell_id) != nullptr) {
    if (replaces_all_) delta_ = current.make_reset_delta(dot_of_);
  }

  cell_delta build() {
    if (!write_.after) return std::move(delta_);
    record_message before_message{write_.before};
    record_message after_message{write_.after};
    const auto before = before_message.as(plan_.type);
    const auto after = after_message.as(plan_.type);
    before_ = flatten_record(plan_, before);
    after_ = flatten_record(plan_, after);
    if (has_lww_cell()) write_lww_cell(before, after);
    write_leaves(replaces_all_ || !write_.before);
    return std::move(delta_);
  }

 private:
  /// Returns true if the record needs the last-write-wins cell. A record without counters always
  /// has that cell, so that the record still exists when all of its sets are empty.
  bool has_lww_cell() const {
    return !plan_.lww_fields.empty() ||
           std::ranges::none_of(plan_.merged_fields, [](const merge_plan::merged_field& each) {
             return each.kind == merge_kind::counter;
           });
  }

  void write_lww_cell(capnp::DynamicStruct::Reader before, capnp::DynamicStruct::Reader after) {
    std::optional<field_timestamps> timestamps;
    const auto* cell = current_.find(lww_cell_id);
    if (!replaces_all_ && cell != nullptr) {
      small_message_builder merged;
      timestamps = merge_lww_fields(plan_, cell->siblings, merged);
    }
    overwrite_cell(lww_cell_id).value =
        retain(encode_lww_cell(plan_, before, std::move(timestamps), after));
  }

  /// Adds the differences between before_ and after_ to the delta. If `rewrite_all` is true, also
  /// writes the unchanged leaves.
  void write_leaves(bool rewrite_all) {
    auto old = before_.begin();
    for (const auto& new_leaf : after_) {
      for (; old != before_.end() && old->id < new_leaf.id; ++old) remove(*old);
      const auto* old_leaf = old != before_.end() && old->id == new_leaf.id ? &*old++ : nullptr;
      if (rewrite_all || old_leaf == nullptr || !old_leaf->has_same_value(new_leaf))
        put(old_leaf, new_leaf);
    }
    for (; old != before_.end(); ++old) remove(*old);
  }
  void remove(const leaf& old) {
    if (!replaces_all_) overwrite_cell(old.id);
  }
  void put(const leaf* old_leaf, const leaf& new_leaf) {
    if (new_leaf.kind != merge_kind::counter) {
      overwrite_cell(new_leaf.id).value = new_leaf.value;
    } else if (const auto increment =
                   replaces_all_
                       ? std::nullopt
                       : current_.make_increment(write_.origin, new_leaf.id, old_leaf->number,
                                                 new_leaf.number, dot_of_)) {
      auto& change = delta_.change_for(new_leaf.id);
      change.increment = increment;
      if (const auto* counter = current_.find(new_leaf.id))
        compact_counter(*counter, records_, change);
    } else {
      std::string number;
      put_fixed64(static_cast<std::uint64_t>(new_leaf.number), number);
      overwrite_cell(new_leaf.id).value = retain(std::move(number));
    }
  }

  // Returns the change for cell `id`, marked to reset the cell's current contents.
  cell_change& overwrite_cell(std::string_view id) {
    auto& change = delta_.change_for(id);
    if (!change.resets)
      if (const auto* cell = current_.find(id))
        change.observed_totals = observed_totals_of(*cell, dot_of_);
    change.resets = true;
    return change;
  }
  std::string_view retain(std::string bytes) { return retained_.emplace_back(std::move(bytes)); }

  const merge_plan& plan_;
  const record_write& write_;
  const cell_map& current_;
  const record_store& records_;
  cell_map::tag_resolver dot_of_;
  bool replaces_all_;  ///< True if the write resets all existing cells.
  std::vector<leaf> before_;
  std::vector<leaf> after_;
  std::deque<std::string> retained_;
  cell_delta delta_;
};

using cell_span = std::span<const cell>;

std::int64_t counter_cell_value(const cell& counter, std::int64_t initial) {
  if (counter.siblings.empty()) return counter.counter_value(initial);
  auto bytes = counter.siblings.front().value;
  return counter.counter_value(static_cast<std::int64_t>(varint_reader{bytes}.fixed64()));
}

void materialize_field(const merge_plan::merged_field& merged, cell_span field_cells,
                       capnp::DynamicStruct::Builder record) {
  if (merged.kind == merge_kind::counter) {
    const auto initial = record.asReader().get(merged.field).as<std::int64_t>();
    return record.set(merged.field, counter_cell_value(field_cells.front(), initial));
  }
  std::vector<const cell*> live_cells;
  // A cell can lack a value if a peer with a different schema incremented the cell.
  for (const auto& each : field_cells)
    if (!each.siblings.empty()) live_cells.push_back(&each);
  auto list =
      record.init(merged.field, static_cast<unsigned>(live_cells.size())).as<capnp::DynamicList>();
  for (unsigned index = 0; index < live_cells.size(); ++index) {
    if (merged.kind == merge_kind::set) {
      set_element_from_key(list, index,
                           std::string{live_cells[index]->id.substr(lww_cell_id.size())});
    } else {
      canonical_message entry{live_cells[index]->siblings.front().value};
      list.set(index, entry.as(merged.key->getContainingStruct()));
    }
  }
}

}  // namespace

std::string cell_id(capnp::StructSchema::Field field) {
  const auto number = field.getIndex() + 1;  // The index stays stable when the schema gains fields.
  return {static_cast<char>(number >> 8), static_cast<char>(number)};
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
  if (const auto* whole = record_cells.find(whole_record_cell_id);
      whole != nullptr && !whole->siblings.empty())
    return apply_contributions(plan, whole->siblings.front().value, record_cells);
  small_message_builder builder;
  const auto* lww_cell = record_cells.find(lww_cell_id);
  (void)merge_lww_fields(plan, lww_cell == nullptr ? std::vector<sibling>{} : lww_cell->siblings,
                         builder);
  auto root = builder.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields) {
    const auto id = cell_id(merged.field);
    const auto begin = std::ranges::lower_bound(record_cells.items(), id, {}, &cell::id);
    auto end = begin;
    while (end != record_cells.items().end() && end->id.starts_with(id)) ++end;
    if (begin != end) materialize_field(merged, {begin, end}, root);
  }
  return to_bytes(builder);
}

}  // namespace understudy::crdt

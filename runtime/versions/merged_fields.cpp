#include "runtime/versions/merged_fields.hpp"

#include "runtime/service/record.hpp"
#include "runtime/versions/adding.hpp"
#include "runtime/versions/numbers.hpp"
#include "runtime/versions/plain_fields.hpp"

#include <algorithm>
#include <deque>
#include <span>

// A cell is named by its field's place in the schema (2 bytes, from 1; 0: the fields that declare
// nothing) and, in a set or a map, by the element's key behind it. The cell "" is the whole record
// as one value: written before its type declared merges.

namespace us::versions {
namespace {

constexpr std::string_view whole_record{};

/// A message whose root is null.
std::string_view no_record() {
  alignas(capnp::word) static constexpr char message[16]{0, 0, 0, 0, 1};
  return {message, sizeof message};
}

/// Numbers with the highest byte first, and negative ones before the others: in order as bytes.
std::string key_of(const capnp::DynamicValue::Reader& value) {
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
  for (auto at = key.size(); at-- > 0; number >>= 8) key[at] = static_cast<char>(number);
  return key;
}

/// Sets an element of the list to the value that the key was made of.
void set_to_key(capnp::DynamicList::Builder list, unsigned at, const std::string& key) {
  const auto type = list.getSchema().getElementType();
  if (type.isText()) return list.set(at, capnp::Text::Reader{key.c_str(), key.size()});
  if (type.isData())
    return list.set(at,
                    capnp::Data::Reader{reinterpret_cast<const kj::byte*>(key.data()), key.size()});
  std::uint64_t number = 0;
  for (const char each : key) number = number << 8 | static_cast<unsigned char>(each);
  const bool is_unsigned = type.isUInt64() || type.isUInt32() || type.isUInt16() || type.isUInt8();
  if (is_unsigned) return list.set(at, number);
  list.set(at, static_cast<std::int64_t>(number ^ std::uint64_t{1} << 63));
}

/// A part of a record as a handler sees it.
struct leaf {
  std::string id;
  merge_kind of;
  std::string value = {};   ///< of an entry of a map: its canonical bytes
  std::int64_t number = 0;  ///< of a counter

  bool same(const leaf& other) const { return value == other.value && number == other.number; }
};

/// In order, and each once: the first of elements with the same key.
std::vector<leaf> leaves_of(const merge_plan& plan, capnp::DynamicStruct::Reader record) {
  std::vector<leaf> all;
  for (const auto& merged : plan.merged_fields) {
    const auto id = cell_id(merged.field);
    const auto value = record.get(merged.field);
    if (merged.merges == merge_kind::counter) {
      all.push_back({id, merged.merges, {}, value.as<std::int64_t>()});
      continue;
    }
    for (const auto element : value.as<capnp::DynamicList>()) {
      if (merged.merges == merge_kind::set) {
        all.push_back({id + key_of(element), merged.merges});
      } else {
        const auto entry = element.as<capnp::DynamicStruct>();
        all.push_back({id + key_of(entry.get(*merged.key)), merged.merges, canonical_bytes(entry)});
      }
    }
  }
  std::ranges::stable_sort(all, {}, &leaf::id);
  const auto again = std::ranges::unique(all, {}, &leaf::id);
  all.erase(again.begin(), again.end());
  return all;
}

/// Compares what a handler was shown with what it left.
class comparison {
 public:
  comparison(const merge_plan& plan, const record_write& made, const cells& seen,
             const cells::id_of& id)
      : plan_(plan),
        made_(made),
        seen_(seen),
        id_(id),
        replaces_all_(made.replaces_record || !made.after || seen.find(whole_record) != nullptr) {
    if (replaces_all_) told_ = seen.taken(id);
  }

  cells_change run() {
    if (!made_.after) return std::move(told_);
    record_message shown{made_.before};
    record_message left{made_.after};
    const auto before = shown.as(plan_.type);
    const auto after = left.as(plan_.type);
    before_ = leaves_of(plan_, before);
    after_ = leaves_of(plan_, after);
    const bool all = replaces_all_ || !made_.before ||
                     (std::ranges::equal(before_, after_, same_leaf) &&
                      plain_bytes(plan_, before) == plain_bytes(plan_, after));
    if (has_plain_cell()) write_plain(before, after);
    write_leaves(all);
    return std::move(told_);
  }

 private:
  static bool same_leaf(const leaf& a, const leaf& b) { return a.id == b.id && a.same(b); }

  /// A record has at least one cell, also when its sets are empty.
  bool has_plain_cell() const {
    return !plan_.plain.empty() ||
           std::ranges::none_of(plan_.merged_fields, [](const merge_plan::merged_field& each) {
             return each.merges == merge_kind::counter;
           });
  }

  void write_plain(capnp::DynamicStruct::Reader before, capnp::DynamicStruct::Reader after) {
    std::optional<field_ages> ages;
    const auto* cell = seen_.find(plain_cell);
    if (!replaces_all_ && cell != nullptr) {
      small_message_builder shown;
      ages = join_plain(plan_, cell->versions, shown);
    }
    write(plain_cell).value = owned(plain_value(plan_, before, std::move(ages), after));
  }

  /// `all`: also those that are as they were.
  void write_leaves(bool all) {
    auto old = before_.begin();
    for (const auto& now : after_) {
      for (; old != before_.end() && old->id < now.id; ++old) remove(*old);
      const auto* was = old != before_.end() && old->id == now.id ? &*old++ : nullptr;
      if (all || was == nullptr || !was->same(now)) put(was, now);
    }
    for (; old != before_.end(); ++old) remove(*old);
  }
  void remove(const leaf& old) {
    if (!replaces_all_) write(old.id);
  }
  void put(const leaf* was, const leaf& now) {
    if (now.of != merge_kind::counter) {
      write(now.id).value = now.value;
    } else if (const auto adds =
                   replaces_all_ ? std::nullopt
                         : seen_.adding(made_.by, now.id, was->number, now.number, id_)) {
      change_of(now.id).adds = adds;
    } else {
      std::string number;
      put_fixed(static_cast<std::uint64_t>(now.number), number);
      write(now.id).value = owned(std::move(number));
    }
  }

  /// The change of a cell, which takes what is there.
  cell_change& write(std::string_view id) {
    auto& change = change_of(id);
    if (!change.takes)
      if (const auto* cell = seen_.find(id)) change.sums = sums_of(*cell, id_);
    change.takes = true;
    return change;
  }
  cell_change& change_of(std::string_view id) {
    auto& all = told_.cells;
    const auto at = std::ranges::lower_bound(all, id, {}, &cell_change::id);
    return at != all.end() && at->id == id ? *at : *all.insert(at, cell_change{id});
  }
  std::string_view owned(std::string bytes) { return owned_.emplace_back(std::move(bytes)); }

  const merge_plan& plan_;
  const record_write& made_;
  const cells& seen_;
  const cells::id_of& id_;
  bool replaces_all_;  ///< it replaces all that is there
  std::vector<leaf> before_;
  std::vector<leaf> after_;
  std::deque<std::string> owned_;
  cells_change told_;
};

using some_cells = std::span<const cell>;

std::int64_t number_in(const cell& counter, std::int64_t initial) {
  if (counter.versions.empty()) return counter.sum(initial);
  auto bytes = counter.versions.front().value;
  return counter.sum(static_cast<std::int64_t>(number_reader{bytes}.fixed()));
}

void materialize_field(const merge_plan::merged_field& merged, some_cells all, capnp::DynamicStruct::Builder into) {
  if (merged.merges == merge_kind::counter) {
    const auto initial = into.asReader().get(merged.field).as<std::int64_t>();
    return into.set(merged.field, number_in(all.front(), initial));
  }
  std::vector<const cell*> own;
  for (const auto& each : all)  // a peer with another schema may have added to one
    if (!each.versions.empty()) own.push_back(&each);
  auto list = into.init(merged.field, static_cast<unsigned>(own.size())).as<capnp::DynamicList>();
  for (unsigned at = 0; at < own.size(); ++at) {
    if (merged.merges == merge_kind::set) {
      set_to_key(list, at, std::string{own[at]->id.substr(plain_cell.size())});
    } else {
      canonical_message entry{own[at]->versions.front().value};
      list.set(at, entry.as(merged.key->getContainingStruct()));
    }
  }
}

}  // namespace

std::string cell_id(capnp::StructSchema::Field field) {
  const auto number = field.getIndex() + 1;  // the same for ever, whatever fields are added
  return {static_cast<char>(number >> 8), static_cast<char>(number)};
}

record_message::record_message(std::optional<std::string_view> bytes)
    : reader_(as_words(bytes ? *bytes : no_record()), record_reader_options()) {}

std::string cut(const merge_plan& plan, const record_write& made, const cells& seen,
                const cells::id_of& id) {
  comparison compared{plan, made, seen, id};
  std::string bytes;
  compared.run().encode(bytes);
  return bytes;
}

std::string join(const merge_plan& plan, const cells& all) {
  if (const auto* whole = all.find(whole_record); whole != nullptr && !whole->versions.empty())
    return with_added(plan, whole->versions.front().value, all);
  small_message_builder made;
  const auto* plain = all.find(plain_cell);
  (void)join_plain(plan, plain == nullptr ? std::vector<living>{} : plain->versions, made);
  auto root = made.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields) {
    const auto id = cell_id(merged.field);
    const auto begin = std::ranges::lower_bound(all.all(), id, {}, &cell::id);
    auto end = begin;
    while (end != all.all().end() && end->id.starts_with(id)) ++end;
    if (begin != end) materialize_field(merged, {begin, end}, root);
  }
  return to_bytes(made);
}

}  // namespace us::versions

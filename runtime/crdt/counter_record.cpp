#include "runtime/crdt/counter_record.hpp"

#include <understudy/record.hpp>

#include "runtime/crdt/lww_fields.hpp"

#include <algorithm>
#include <charconv>

namespace understudy::crdt {
namespace {

/// Returns the value of a counter field. An empty text counts as 0. Returns nullopt if the text is
/// not a decimal number in canonical form.
std::optional<std::int64_t> counter_value(const capnp::DynamicValue::Reader& counter) {
  if (counter.getType() == capnp::DynamicValue::INT) return counter.as<std::int64_t>();
  const auto text = counter.getType() == capnp::DynamicValue::TEXT
                        ? counter.as<capnp::Text>().asArray()
                        : counter.as<capnp::Data>().asChars();
  if (text.size() == 0) return 0;
  std::int64_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc{} || end != text.end()) return std::nullopt;
  const auto printed = std::to_string(number);
  return std::ranges::equal(printed, text) ? std::optional{number} : std::nullopt;
}

void set_counter_value(std::int64_t number, capnp::StructSchema::Field counter,
                       capnp::DynamicStruct::Builder record) {
  const auto printed = std::to_string(number);
  if (counter.getType().isText())
    record.set(counter, capnp::Text::Reader{printed.c_str(), printed.size()});
  else if (counter.getType().isData())
    record.set(counter, capnp::Data::Reader{reinterpret_cast<const kj::byte*>(printed.data()),
                                            printed.size()});
  else
    record.set(counter, number);
}

bool has_same_expiry(const merge_plan& plan, capnp::DynamicStruct::Reader a,
                     capnp::DynamicStruct::Reader b) {
  return !plan.expiry_field || a.get(*plan.expiry_field).as<std::int64_t>() ==
                                   b.get(*plan.expiry_field).as<std::int64_t>();
}

}  // namespace

std::optional<std::string> encode_increments(const merge_plan& plan, const record_write& write,
                                             const cell_map& current,
                                             const cell_map::tag_resolver& dot_of) {
  if (write.replaces_record || !write.after) return std::nullopt;
  record_message before_message{write.before};
  record_message after_message{write.after};
  const auto before = before_message.as(plan.type);
  const auto after = after_message.as(plan.type);
  if (!has_same_expiry(plan, before, after)) return std::nullopt;
  cell_delta delta;
  std::vector<std::string> ids;
  ids.reserve(plan.merged_fields.size());
  for (const auto& merged : plan.merged_fields) {
    const auto old_value = counter_value(before.get(merged.field));
    const auto new_value = counter_value(after.get(merged.field));
    if (!old_value || !new_value) return std::nullopt;
    ids.push_back(cell_id(merged.field));
    delta.changes.push_back({ids.back()});
    delta.changes.back().increment =
        current.make_increment(write.origin, ids.back(), *old_value, *new_value, dot_of);
    if (!delta.changes.back().increment) return std::nullopt;
  }
  const auto is_unchanged = [](const cell_change& each) { return each.increment->amount == 0; };
  if (!std::ranges::all_of(delta.changes, is_unchanged)) std::erase_if(delta.changes, is_unchanged);
  std::string bytes;
  delta.encode(bytes);
  return bytes;
}

std::string apply_contributions(const merge_plan& plan, std::optional<std::string_view> base_record,
                                const cell_map& record_cells) {
  record_message written{base_record};
  small_message_builder builder;
  builder.setRoot(written.as(plan.type));
  auto record = builder.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields) {
    if (merged.kind != merge_kind::counter) continue;
    const auto* cell = record_cells.find(cell_id(merged.field));
    const auto base = counter_value(record.asReader().get(merged.field));
    if (cell == nullptr || !base) continue;  // A non-numeric value cannot be incremented.
    set_counter_value(cell->counter_value(*base), merged.field, record);
  }
  return to_bytes(builder);
}

}  // namespace understudy::crdt

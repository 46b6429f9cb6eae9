#include "actors/replication/multi_writer/crdt/counters/counter_record.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/lww_fields.hpp"
#include "messages/text.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>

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

  // Only the canonical form is a counter. "007" would otherwise turn into "7" by adding 0.
  const auto number = parse_number<std::int64_t>({text.begin(), text.size()});
  return number && std::ranges::equal(std::to_string(*number), text) ? number : std::nullopt;
}

void set_counter_value(std::int64_t number, capnp::StructSchema::Field counter,
                       capnp::DynamicStruct::Builder record) {
  const auto printed = std::to_string(number);
  if (counter.getType().isText())
    record.set(counter, capnp::Text::Reader{printed.c_str(), printed.size()});
  else if (counter.getType().isData())
    record.set(counter, data_of(printed));
  else
    record.set(counter, number);
}

}  // namespace

std::optional<std::vector<field_increment>> find_increments(const merge_plan& plan,
                                                            const record_write& write,
                                                            const cell_map& current,
                                                            const cell_map::tag_resolver& dot_of) {
  record_message before_message{write.before};
  record_message after_message{write.after};
  const auto before = before_message.as(plan.type);
  const auto after = after_message.as(plan.type);

  // Either all counters can be incremented, or the caller overwrites the whole record.
  std::vector<field_increment> increments;
  for (const auto& merged : plan.merged_fields) {
    const auto old_value = counter_value(before.get(merged.field));
    const auto new_value = counter_value(after.get(merged.field));
    if (!old_value || !new_value) return std::nullopt;
    auto id = cell_id(merged.field);
    const auto increment = current.make_increment(write.origin, id, *old_value, *new_value, dot_of);
    if (!increment) return std::nullopt;
    increments.push_back({std::move(id), *increment});
  }
  return increments;
}

bool holds_numbers(const merge_plan& plan, std::string_view record) {
  record_message message{record};
  return std::ranges::all_of(plan.merged_fields, [&](const merge_plan::merged_field& merged) {
    return counter_value(message.as(plan.type).get(merged.field)).has_value();
  });
}

std::string apply_contributions(const merge_plan& plan, std::optional<std::string_view> base_record,
                                const cell_map& record_cells) {
  small_message_builder builder;

  // Start with the base record. Without one, the cells may have been written under another schema,
  // which merges this type field by field. Its ordinary fields are then in the last-write-wins
  // cell.
  if (const auto* lww = base_record ? nullptr : record_cells.find(lww_cell_id))
    (void)merge_lww_fields(plan, lww->siblings, builder);
  else
    builder.setRoot(record_message{base_record}.as(plan.type));

  auto record = builder.getRoot<capnp::DynamicStruct>(plan.type);

  // Add the increments to each counter field.
  for (const auto& merged : plan.merged_fields) {
    if (merged.kind != merge_kind::counter) continue;
    const auto id = cell_id(merged.field);
    const auto* cell = record_cells.find(id);
    auto base = counter_value(record.asReader().get(merged.field));
    if (!base) continue;  // A non-numeric value cannot be incremented.

    // Under such a schema, the number to which the increments are added is in the counter's cell.
    const auto* written = base_record ? nullptr : record_cells.newest_version(id);
    if (written != nullptr) base = decode_counter_base(written->value);
    if (cell != nullptr || written != nullptr)
      set_counter_value(cell != nullptr ? cell->counter_value(*base) : *base, merged.field, record);
  }
  return to_bytes(builder);
}

}  // namespace understudy::crdt

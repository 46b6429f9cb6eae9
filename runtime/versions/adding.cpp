#include "runtime/versions/adding.hpp"

#include "runtime/service/record.hpp"
#include "runtime/versions/plain_fields.hpp"

#include <algorithm>
#include <charconv>

namespace us::versions {
namespace {

/// What a counter stands at. nullopt: a text that is no number, or not as one is printed.
std::optional<std::int64_t> standing(const capnp::DynamicValue::Reader& counter) {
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

void stand_at(std::int64_t number, capnp::StructSchema::Field counter,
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

bool same_expiry(const merge_plan& plan, capnp::DynamicStruct::Reader a,
                 capnp::DynamicStruct::Reader b) {
  return !plan.expires ||
         a.get(*plan.expires).as<std::int64_t>() == b.get(*plan.expires).as<std::int64_t>();
}

}  // namespace

std::optional<std::string> addition(const merge_plan& plan, const record_write& made,
                                    const cells& seen, const cells::id_of& id) {
  if (made.replaces_record || !made.after) return std::nullopt;
  record_message shown{made.before};
  record_message left{made.after};
  const auto before = shown.as(plan.type);
  const auto after = left.as(plan.type);
  if (!same_expiry(plan, before, after)) return std::nullopt;
  cells_change told;
  std::vector<std::string> ids;
  ids.reserve(plan.merged_fields.size());
  for (const auto& merged : plan.merged_fields) {
    const auto was = standing(before.get(merged.field));
    const auto now = standing(after.get(merged.field));
    if (!was || !now) return std::nullopt;
    ids.push_back(cell_id(merged.field));
    told.cells.push_back({ids.back()});
    told.cells.back().adds = seen.adding(made.by, ids.back(), *was, *now, id);
    if (!told.cells.back().adds) return std::nullopt;
  }
  const auto untouched = [](const cell_change& each) { return each.adds->amount == 0; };
  if (!std::ranges::all_of(told.cells, untouched)) std::erase_if(told.cells, untouched);
  std::string bytes;
  told.encode(bytes);
  return bytes;
}

std::string with_added(const merge_plan& plan, std::optional<std::string_view> whole,
                       const cells& all) {
  record_message written{whole};
  small_message_builder made;
  made.setRoot(written.as(plan.type));
  auto record = made.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& merged : plan.merged_fields) {
    if (merged.merges != merge_kind::counter) continue;
    const auto* cell = all.find(cell_id(merged.field));
    const auto base = standing(record.asReader().get(merged.field));
    if (cell == nullptr || !base) continue;  // nobody can add to what is no number
    stand_at(cell->sum(*base), merged.field, record);
  }
  return to_bytes(made);
}

}  // namespace us::versions

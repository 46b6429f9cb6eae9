#include "runtime/versions/plain_fields.hpp"

#include "runtime/service/record.hpp"
#include "runtime/versions/numbers.hpp"

#include <capnp/any.h>

#include <cstring>

// The cell's value: how old its fields are, but those that are listed; how many are; of each its
// number and age; then the record's canonical bytes. An age is a stamp, or 0: this version changed
// it. The members of a union count as one field.

namespace us::versions {
namespace {

using field = capnp::StructSchema::Field;
constexpr std::uint64_t number_of_union = 0xffff;  // no field has it

std::uint64_t number_of(field of) {
  return in_union(of) ? number_of_union : of.getIndex();
}

void copy_field(field of, capnp::DynamicStruct::Reader from, capnp::DynamicStruct::Builder to) {
  if (!in_union(of)) {
    from.has(of) ? to.set(of, from.get(of)) : to.clear(of);
  } else if (const auto active = from.which(); active != nullptr) {
    const auto& member = KJ_ASSERT_NONNULL(active);
    to.set(member, from.get(member));
  }
}

/// That field alone.
std::string only(const merge_plan& plan, field of, capnp::DynamicStruct::Reader from) {
  small_message_builder alone;
  auto root = alone.initRoot<capnp::DynamicStruct>(plan.type);
  copy_field(of, from, root);
  return canonical_bytes(root.asReader());
}

/// Takes them off the front of the version's value.
field_ages read_ages(const living& version, std::string_view& bytes) {
  number_reader in{bytes};
  const auto age = [&] {
    const auto since = in.fixed();
    return since == 0 ? version.stamp : stamp{since};
  };
  field_ages read{age(), {}};
  for (auto count = in.number(); count > 0 && in.sound(); --count) {
    const auto number = in.number();
    read.listed[number] = age();
  }
  return read;
}

}  // namespace

std::string canonical_bytes(capnp::DynamicStruct::Reader of) {
  const auto words = of.as<capnp::AnyStruct>().canonicalize();
  const auto chars = words.asChars();
  return {chars.begin(), chars.size()};
}

canonical_message::canonical_message(std::string_view bytes)
    : words_(kj::heapArray<capnp::word>(std::max<std::size_t>(bytes.size() / 8, 1))),
      segment_(words_.asPtr()),
      reader_(kj::arrayPtr(&segment_, 1), record_reader_options()) {
  std::memset(words_.begin(), 0, sizeof(capnp::word));
  std::memcpy(words_.begin(), bytes.data(), bytes.size() / 8 * 8);
}

field_ages join_plain(const merge_plan& plan, const std::vector<living>& versions,
                      capnp::MessageBuilder& into) {
  field_ages shown;
  if (versions.empty()) into.initRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& each : versions) {
    auto bytes = each.value;
    const auto ages = read_ages(each, bytes);
    canonical_message message{bytes};
    const auto from = message.as(plan.type);
    if (&each == &versions.front()) {
      into.setRoot(from);
      shown = ages;
      continue;
    }
    for (const auto& one : plan.plain) {
      const auto number = number_of(one);
      if (ages.of(number) <= shown.of(number)) continue;
      shown.listed[number] = ages.of(number);
      copy_field(one, from, into.getRoot<capnp::DynamicStruct>(plan.type));
    }
  }
  return shown;
}

std::string plain_bytes(const merge_plan& plan, capnp::DynamicStruct::Reader of) {
  small_message_builder copy;
  copy.setRoot(of);
  auto root = copy.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& each : plan.merged_fields) root.clear(each.field);
  return canonical_bytes(root.asReader());
}

std::string plain_value(const merge_plan& plan, capnp::DynamicStruct::Reader before,
                        std::optional<field_ages> ages, capnp::DynamicStruct::Reader after) {
  const auto content = plain_bytes(plan, after);
  if (!ages)
    ages.emplace();
  else if (plain_bytes(plan, before) != content)
    for (const auto& each : plan.plain)
      if (only(plan, each, before) != only(plan, each, after)) ages->listed[number_of(each)] = {};
  std::string value;
  put_fixed(ages->fallback.value, value);
  put_number(ages->listed.size(), value);
  for (const auto& [number, age] : ages->listed) {
    put_number(number, value);
    put_fixed(age.value, value);
  }
  return value + content;
}

}  // namespace us::versions

#include "actors/replication/multi_writer/crdt/lww_fields.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <capnp/any.h>

#include <algorithm>
#include <cstring>

// Encoding of the last-write-wins cell: the fallback timestamp for unlisted fields, the count of
// listed fields, the number and timestamp of each listed field, and then the record's canonical
// bytes. A timestamp of 0 means that this version changed the field, so the version's own timestamp
// applies. All members of a union count as one field.

namespace understudy::crdt {
namespace {

using field = capnp::StructSchema::Field;
constexpr std::uint64_t union_field_number = 0xffff;  // No real field has this index.

/// Returns the number under which the cell stores the field's timestamp.
std::uint64_t field_number(field schema_field) {
  return is_in_union(schema_field) ? union_field_number : schema_field.getIndex();
}

/// Copies one field. For any member of a union, copies the member that is active in `from`.
void copy_field(field schema_field, capnp::DynamicStruct::Reader from,
                capnp::DynamicStruct::Builder out) {
  if (!is_in_union(schema_field)) {
    if (from.has(schema_field))
      out.set(schema_field, from.get(schema_field));
    else
      out.clear(schema_field);
  } else if (const auto active = from.which(); active != nullptr) {
    const auto& member = KJ_ASSERT_NONNULL(active);
    out.set(member, from.get(member));
  }
}

/// Returns the canonical encoding of a record that contains only `schema_field`, copied from
/// `from`.
std::string encode_single_field(const merge_plan& plan, field schema_field,
                                capnp::DynamicStruct::Reader from) {
  small_message_builder builder;
  auto root = builder.initRoot<capnp::DynamicStruct>(plan.type);
  copy_field(schema_field, from, root);
  return canonical_bytes(root.asReader());
}

/// Returns true if the record's pointer with the number `index` leads to a set or a map.
bool is_merged_list(const merge_plan& plan, unsigned index) {
  return std::ranges::any_of(plan.merged_fields, [index](const merge_plan::merged_field& each) {
    return each.kind != merge_kind::counter && each.field.getProto().getSlot().getOffset() == index;
  });
}

/// Decodes the field timestamps at the front of `bytes`, and advances `bytes` past the timestamps.
field_timestamps read_timestamps(const sibling& version, std::string_view& bytes) {
  varint_reader in{bytes};
  const auto read_timestamp = [&] {
    const auto encoded = in.fixed64();
    return encoded == 0 ? version.timestamp : hlc_timestamp{encoded};
  };
  field_timestamps decoded{read_timestamp(), {}};
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    const auto number = in.varint();
    decoded.by_field[number] = read_timestamp();
  }
  return decoded;
}

}  // namespace

std::string canonical_bytes(capnp::DynamicStruct::Reader record) {
  const auto words = record.as<capnp::AnyStruct>().canonicalize();
  const auto chars = words.asChars();
  return {chars.begin(), chars.size()};
}

canonical_message::canonical_message(std::string_view bytes)
    : words_(kj::heapArray<capnp::word>(std::max<std::size_t>(bytes.size() / 8, 1))),
      segment_(words_.asPtr()),
      reader_(kj::arrayPtr(&segment_, 1), record_reader_options()) {
  // An input of less than one word reads as a null root pointer.
  std::memset(words_.begin(), 0, sizeof(capnp::word));
  std::memcpy(words_.begin(), bytes.data(), bytes.size() / 8 * 8);
}

field_timestamps merge_lww_fields(const merge_plan& plan, const std::vector<sibling>& siblings,
                                  capnp::MessageBuilder& out) {
  field_timestamps winners;
  if (siblings.empty()) out.initRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& each : siblings) {
    auto bytes = each.value;
    const auto timestamps = read_timestamps(each, bytes);
    canonical_message message{bytes};
    const auto from = message.as(plan.type);

    // The newest version is the starting point. It also supplies the fields that this schema lacks.
    if (&each == &siblings.front()) {
      out.setRoot(from);
      winners = timestamps;
      continue;
    }

    // An older version may still have the newer value of a single field.
    for (const auto& schema_field : plan.lww_fields) {
      const auto number = field_number(schema_field);
      if (timestamps.get(number) <= winners.get(number)) continue;
      winners.by_field[number] = timestamps.get(number);
      copy_field(schema_field, from, out.getRoot<capnp::DynamicStruct>(plan.type));
    }
  }
  return winners;
}

std::string lww_bytes(const merge_plan& plan, capnp::DynamicStruct::Reader record) {
  // Copy the struct without its sets and maps, which may be large. The copy needs no schema, so it
  // keeps the fields of a newer one.
  const auto source = record.as<capnp::AnyStruct>();
  const auto data = source.getDataSection();
  const auto pointers = source.getPointerSection();
  small_message_builder copy;
  auto rest = copy.getRoot<capnp::AnyPointer>().initAsAnyStruct(
      static_cast<std::uint16_t>(data.size() / sizeof(capnp::word)),
      static_cast<std::uint16_t>(pointers.size()));
  std::ranges::copy(data, rest.getDataSection().begin());
  for (unsigned index = 0; index < pointers.size(); ++index)
    if (!is_merged_list(plan, index)) rest.getPointerSection()[index].set(pointers[index]);

  auto root = copy.getRoot<capnp::DynamicStruct>(plan.type);
  for (const auto& each : plan.merged_fields) root.clear(each.field);
  return canonical_bytes(root.asReader());
}

std::string encode_lww_cell(const merge_plan& plan, capnp::DynamicStruct::Reader before,
                            std::optional<field_timestamps> timestamps,
                            capnp::DynamicStruct::Reader after) {
  const auto content = lww_bytes(plan, after);

  // Mark the changed fields with the timestamp 0. Without timestamps, a fallback of 0 marks all.
  if (!timestamps) {
    timestamps.emplace();
  } else if (lww_bytes(plan, before) != content) {
    for (const auto& each : plan.lww_fields)
      if (encode_single_field(plan, each, before) != encode_single_field(plan, each, after))
        timestamps->by_field[field_number(each)] = {};
  }

  std::string value;
  put_fixed64(timestamps->fallback.value, value);
  put_varint(timestamps->by_field.size(), value);
  for (const auto& [number, timestamp] : timestamps->by_field) {
    put_varint(number, value);
    put_fixed64(timestamp.value, value);
  }
  return value + content;
}

}  // namespace understudy::crdt

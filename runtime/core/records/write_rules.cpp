#include "runtime/core/records/write_rules.hpp"

#include "runtime/core/records/compiled_schema.hpp"
#include "runtime/core/records/unknown_fields.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>

namespace understudy {

namespace {

/// Returns true if a value of `type` can have more than `levels` levels.
bool may_exceed(capnp::Type type, int levels) {
  if (levels <= 0 || type.isAnyPointer()) return true;
  if (type.isList()) return may_exceed(type.asList().getElementType(), levels - 1);
  if (!type.isStruct()) return false;
  for (const auto each : type.asStruct().getFields())
    if (may_exceed(each.getType(), levels - 1)) return true;
  return false;
}

/// Spares the values of all but recursive types a pass.
bool may_be_too_deep(capnp::StructSchema type) {
  thread_local std::unordered_map<capnp::StructSchema, bool, schema_hash> by_schema;
  const auto [known, is_new] = by_schema.try_emplace(type);
  if (is_new) known->second = type.isBranded() || may_exceed(type, written_depth_max);
  return known->second;
}

int depth_below(capnp::AnyPointer::Reader pointer, int levels_max);

/// Returns the levels of `value` and below it, but counts at most `levels_max`.
int depth_of_struct(capnp::AnyStruct::Reader value, int levels_max) {
  if (levels_max == 0) return 0;
  int deepest = 0;
  for (const auto each : value.getPointerSection())
    deepest = std::max(deepest, depth_below(each, levels_max - 1));
  return deepest + 1;
}

/// Like depth_of_struct(). A list of structs or pointers is a level too, as it is for a reader.
int depth_below(capnp::AnyPointer::Reader pointer, int levels_max) {
  const auto kind = pointer.getPointerType();
  if (kind == capnp::PointerType::STRUCT)
    return depth_of_struct(pointer.getAs<capnp::AnyStruct>(), levels_max);
  if (kind != capnp::PointerType::LIST || levels_max == 0) return 0;

  auto list = pointer.getAs<capnp::AnyList>();
  int deepest = 0;
  if (list.getElementSize() == capnp::ElementSize::INLINE_COMPOSITE) {
    for (const auto each : list.as<capnp::List<capnp::AnyStruct>>())
      deepest = std::max(deepest, depth_of_struct(each, levels_max - 1));
  } else if (list.getElementSize() == capnp::ElementSize::POINTER) {
    for (const auto each : list.as<capnp::List<capnp::AnyPointer>>())
      deepest = std::max(deepest, depth_below(each, levels_max - 1));
  }
  return deepest + 1;
}

}  // namespace

void check_depth(capnp::StructSchema type, capnp::AnyPointer::Reader stored,
                 capnp::AnyPointer::Reader written) {
  if (!may_be_too_deep(type)) return;
  const int depth = depth_below(written, stored_depth_max);
  if (depth <= written_depth_max || depth <= depth_below(stored, stored_depth_max - 1)) return;
  throw limit_error{fmt::format(
      "the new {} has more than {} levels of structs and lists, and could not be read again; keep "
      "a tree in a flat list or a table, where each element names its parent",
      type.getShortDisplayName().cStr(), written_depth_max)};
}

void check_kept_fields(capnp::StructSchema type, capnp::AnyPointer::Reader stored,
                       capnp::AnyPointer::Reader written, const record_view& view) {
  const auto dropped = find_dropped_field(type, stored, written);
  if (!dropped || view.drops_unknown_fields()) return;
  throw dropped_field_error{
      fmt::format("the write to {} would drop {}; upgrade all nodes, or accept the loss with "
                  "drop_unknown_fields = true in the table of the service",
                  type.getShortDisplayName().cStr(), *dropped)};
}

}  // namespace understudy

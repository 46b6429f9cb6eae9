// The file has two parts:
// 1. layout_checker walks a message. Anything other than a default outside the footprint of the
//    known fields belongs to an unknown field. Inside it, an enumerant or a union member may be
//    unknown.
// 2. dropped_in_struct() walks a stored value beside the value that replaces it.

#include "runtime/core/records/unknown_fields.hpp"

#include "runtime/core/records/compiled_schema.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstring>

namespace understudy {

namespace {

/// Returns true if `pointer` is null, or leads to an empty list or text, or to a struct of
/// defaults.
bool is_default_value(capnp::AnyPointer::Reader pointer) {
  if (pointer.isStruct()) {
    auto value = pointer.getAs<capnp::AnyStruct>();
    for (const auto each : value.getPointerSection())
      if (!is_default_value(each)) return false;
    const auto data = value.getDataSection();
    return std::all_of(data.begin(), data.end(), [](kj::byte each) { return each == 0; });
  }
  if (!pointer.isList()) return pointer.isNull();

  // A text is a list of bytes that ends with a zero byte.
  auto list = pointer.getAs<capnp::AnyList>();
  const bool is_empty_text = list.getElementSize() == capnp::ElementSize::BYTE &&
                             list.size() == 1 && list.getRawBytes()[0] == 0;
  return list.size() == 0 || is_empty_text;
}

/// Returns true if the structs of `list` have only known pointers, and set only known bits. Reads
/// the list as the array of words that it is, which is several times as fast as opening each
/// struct.
bool has_only_known_bits(const compiled_struct& layout,
                         capnp::List<capnp::AnyStruct>::Reader list) {
  if (list.size() == 0) return true;
  const auto data = list[0].getDataSection();
  const auto pointer_count = list[0].getPointerSection().size();
  for (unsigned i = 0; i < pointer_count; ++i)
    if (!layout.known.has_pointer(i)) return false;

  const auto stride = data.size() + pointer_count * sizeof(capnp::word);
  for (std::size_t offset = 0; offset < data.size(); offset += sizeof(capnp::word)) {
    const auto unused = ~layout.known.mask_of_word(offset / sizeof(capnp::word));
    for (std::size_t i = 0; i < list.size() && unused != 0; ++i) {
      std::uint64_t word = 0;
      std::memcpy(&word, data.begin() + i * stride + offset, sizeof(word));
      if ((word & unused) != 0) return false;
    }
  }
  return true;
}

/// Checks one value. Each check returns false after storing the description of a fault.
class layout_checker {
 public:
  enum class numbers { any, finite };
  explicit layout_checker(numbers allowed = numbers::any) : allowed_(allowed) {}

  bool check_struct(const compiled_struct& layout, capnp::AnyStruct::Reader value) {
    return check_own_fields(layout, value) && check_values(layout, value);
  }
  /// Like check_struct(), but looks only for unknown fields of `value` itself.
  bool check_own_fields(const compiled_struct& layout, capnp::AnyStruct::Reader value) {
    return check_unused(layout, value, layout.known, listed_parts::used);
  }
  std::optional<request_fault> take_finding() { return std::move(finding_); }

 private:
  /// Tells which parts of a struct a footprint lists.
  enum class listed_parts { used, unused };

  bool report(const std::string& part) {
    finding_ = {request_fault::kind::unknown_field,
                part + " that this version of the program lacks"};
    return false;
  }

  bool checks_number(const compiled_field& field) const {
    return allowed_ == numbers::finite && field.must_be_finite;
  }

  /// Checks that the unused parts of `value` hold defaults.
  bool check_unused(const compiled_struct& layout, capnp::AnyStruct::Reader value,
                    const footprint& parts, listed_parts listed) {
    const bool lists_used = listed == listed_parts::used;
    for (std::size_t i = 0; i * sizeof(capnp::word) < value.getDataSection().size(); ++i) {
      const auto unused = lists_used ? ~parts.mask_of_word(i) : parts.mask_of_word(i);
      if ((data_word(value, i) & unused) != 0) return report("a field of " + layout.name);
    }

    // Each pointer that the schema counts belongs to one of its fields.
    const auto pointers = value.getPointerSection();
    for (unsigned i = lists_used ? layout.pointer_count : 0U; i < pointers.size(); ++i) {
      const bool is_unused = parts.has_pointer(i) != lists_used;
      if (is_unused && !is_default_value(pointers[i])) return report("a field of " + layout.name);
    }
    return true;
  }

  /// Checks the known fields of a struct or a group, whose values may still be unknown.
  bool check_values(const compiled_struct& layout, capnp::AnyStruct::Reader value) {
    for (const auto* each : layout.restricted_fields)
      if (may_be_faulty(*each) && !check_value(*each, value)) return false;
    if (!layout.has_union()) return true;

    // Only the selected member of a union counts.
    const auto* member = layout.selected_member(value);
    if (member == nullptr) return report("a union member of " + layout.name);
    return check_unused(layout, value, member->spare, listed_parts::unused) &&
           (!may_be_faulty(*member) || check_value(*member, value));
  }

  /// Returns false for integers, texts and the like, which can hold nothing unknown.
  bool may_be_faulty(const compiled_field& field) const {
    return field.target != nullptr || field.kind == value_kind::ENUM || checks_number(field);
  }

  /// Requires that `field` may_be_faulty().
  bool check_value(const compiled_field& field, capnp::AnyStruct::Reader parent) {
    if (field.place == compiled_field::storage::group) return check_values(*field.target, parent);
    if (field.place == compiled_field::storage::pointer)
      return field.is_null(parent) || check_pointer(field, field.pointer(parent));

    const auto bits = field.value_bits(parent);
    if (field.kind == value_kind::ENUM) {
      if (bits < field.enumerants.size()) return true;
      const auto name = field.type.asEnum().getShortDisplayName();
      return report(std::string{"an enumerant of "} + name.cStr());
    }

    // The default is the program's own choice, and passes.
    if (bits == field.default_bits || std::isfinite(field.as_double(bits))) return true;
    finding_ = {request_fault::kind::non_finite_number, field.full_name};
    return false;
  }

  /// Skips a pointer of the wrong kind, which makes the request malformed if the handler reads it.
  bool check_pointer(const compiled_field& field, capnp::AnyPointer::Reader pointer) {
    if (field.kind == value_kind::STRUCT)
      return !pointer.isStruct() || check_struct(*field.target, pointer.getAs<capnp::AnyStruct>());
    if (!pointer.isList()) return true;

    // Skip the lists that can hold nothing unknown: bits, voids, and plain values that the sender
    // has not replaced by structs.
    auto list = pointer.getAs<capnp::AnyList>();
    const auto size = list.getElementSize();
    if (size == capnp::ElementSize::BIT || size == capnp::ElementSize::VOID) return true;
    const bool has_values = has_values_to_check(*field.target);
    if (size != capnp::ElementSize::INLINE_COMPOSITE && !has_values) return true;

    const auto elements = list.as<capnp::List<capnp::AnyStruct>>();
    if (!has_values && has_only_known_bits(*field.target, elements)) return true;
    for (const auto element : elements)
      if (!check_struct(*field.target, element)) return false;
    return true;
  }

  bool has_values_to_check(const compiled_struct& layout) const {
    const auto is_checked = [this](const compiled_field& each) {
      const bool is_group = each.place == compiled_field::storage::group;
      return is_group ? has_values_to_check(*each.target) : may_be_faulty(each);
    };
    return layout.has_union() || std::ranges::any_of(layout.fields, is_checked);
  }

  numbers allowed_;
  std::optional<request_fault> finding_;
};

std::optional<std::string> unknown_part_of(const compiled_struct& layout,
                                           capnp::AnyStruct::Reader value) {
  layout_checker checker;
  if (checker.check_struct(layout, value)) return std::nullopt;
  return checker.take_finding()->part;
}

std::optional<std::string> dropped_in_struct(const compiled_struct& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written);

/// The elements of a list have no identity, so this counts those with unknown parts. If they have
/// become fewer, the handler has either removed or rebuilt some. A list from which it has removed
/// elements is shorter, and the others have kept their size.
std::optional<std::string> dropped_in_list(const compiled_struct& layout,
                                           capnp::List<capnp::AnyStruct>::Reader stored,
                                           capnp::List<capnp::AnyStruct>::Reader written) {
  if (stored.size() == 0 || written.size() == 0) return std::nullopt;
  const bool is_narrower =
      written[0].getDataSection().size() < stored[0].getDataSection().size() ||
      written[0].getPointerSection().size() < stored[0].getPointerSection().size();
  if (written.size() < stored.size() && !is_narrower) return std::nullopt;

  // A list of the last N has lost its first elements on purpose, and has kept its length.
  unsigned first_kept = 0;
  while (first_kept < stored.size() && stored[first_kept] != written[0]) ++first_kept;
  if (first_kept == stored.size() || is_narrower) first_kept = 0;

  std::optional<std::string> part;
  std::ptrdiff_t lost = 0;
  for (unsigned i = first_kept; i < stored.size(); ++i) {
    auto unknown = unknown_part_of(layout, stored[i]);
    if (!unknown) continue;
    part = std::move(unknown);
    ++lost;
  }
  for (const auto each : written)
    if (unknown_part_of(layout, each)) --lost;
  return lost > 0 ? part : std::nullopt;
}

/// Returns the elements of `list` as structs, or none if it has no such elements.
capnp::List<capnp::AnyStruct>::Reader elements_of(capnp::AnyPointer::Reader list) {
  if (!list.isList()) return {};
  const auto elements = list.getAs<capnp::AnyList>();
  if (elements.getElementSize() == capnp::ElementSize::BIT) return {};
  return elements.as<capnp::List<capnp::AnyStruct>>();
}

std::optional<std::string> dropped_in_fields(const compiled_struct& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written);

std::optional<std::string> dropped_in_field(const compiled_field& field,
                                            capnp::AnyStruct::Reader stored,
                                            capnp::AnyStruct::Reader written) {
  if (field.place == compiled_field::storage::group)
    return dropped_in_fields(*field.target, stored, written);
  if (field.target == nullptr || field.is_null(stored) || field.is_null(written))
    return std::nullopt;

  const auto before = field.pointer(stored);
  const auto after = field.pointer(written);
  if (field.kind == value_kind::LIST)
    return dropped_in_list(*field.target, elements_of(before), elements_of(after));
  if (!before.isStruct() || !after.isStruct()) return std::nullopt;
  return dropped_in_struct(*field.target, before.getAs<capnp::AnyStruct>(),
                           after.getAs<capnp::AnyStruct>());
}

std::optional<std::string> dropped_in_fields(const compiled_struct& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written) {
  for (const auto& each : layout.plain_fields())
    if (auto part = dropped_in_field(each, stored, written)) return part;

  // A handler that selects another member of a union means to remove the previous one.
  const auto* member = layout.selected_member(stored);
  if (member == nullptr || member != layout.selected_member(written)) return std::nullopt;
  return dropped_in_field(*member, stored, written);
}

std::optional<std::string> dropped_in_struct(const compiled_struct& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written) {
  layout_checker checker;
  if (!checker.check_own_fields(layout, stored) &&
      layout_checker{}.check_own_fields(layout, written))
    return checker.take_finding()->part;
  return dropped_in_fields(layout, stored, written);
}

}  // namespace

std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader body) {
  if (!body.isStruct()) return std::nullopt;
  return find_unknown_field(schema, body.getAs<capnp::AnyStruct>());
}

std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyStruct::Reader body) {
  return unknown_part_of(*compile_schema(schema), body);
}

std::optional<request_fault> find_fault_of_request(capnp::StructSchema schema,
                                                   capnp::AnyStruct::Reader body) {
  layout_checker checker{layout_checker::numbers::finite};
  if (checker.check_struct(*compile_schema(schema), body)) return std::nullopt;
  return checker.take_finding();
}

bool accepts_all_values(capnp::StructSchema schema) {
  const auto layout = compile_schema(schema);
  return !layout->has_union() && layout->restricted_fields.empty();
}

std::string non_finite_text(const std::string& field) {
  return field +
         " must be a finite number, because the field lacks the annotation allowNonFinite of "
         "understudy/check.capnp";
}

std::optional<std::string> find_dropped_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader stored,
                                              capnp::AnyPointer::Reader written) {
  if (!stored.isStruct()) return std::nullopt;
  const auto layout = compile_schema(schema);
  const auto before = stored.getAs<capnp::AnyStruct>();
  // Nearly all stored values have nothing unknown, which one pass shows.
  if (!unknown_part_of(*layout, before) || !written.isStruct()) return std::nullopt;
  return dropped_in_struct(*layout, before, written.getAs<capnp::AnyStruct>());
}

}  // namespace understudy

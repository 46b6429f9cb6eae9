// The file has three parts:
// 1. layout_cache compiles a schema into a struct_layout. Its *footprint* is a mask of the bits and
//    pointers that the known fields occupy. Its *scope* lists the fields whose values need a closer
//    look: enums, unions, and pointers to further structs.
// 2. layout_checker walks a message. Anything other than a default outside the footprint belongs to
//    an unknown field. Inside it, an enumerant or a union member may be unknown.
// 3. dropped_in_struct() walks a stored value beside the value that replaces it.

#include "runtime/core/records/unknown_fields.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <deque>
#include <unordered_map>
#include <vector>

namespace understudy {

namespace {

/// The id of the annotation `allowNonFinite` in understudy/check.capnp.
constexpr std::uint64_t non_finite_annotation = 0xc7e2940b5da1f683;

/// The parts of a struct that some fields occupy.
struct footprint {
  std::vector<std::uint8_t> data;      ///< One mask per byte of the data section.
  std::vector<std::uint8_t> pointers;  ///< 1 for each occupied pointer.

  void add_bits(std::size_t first, std::size_t count) {
    data.resize(std::max(data.size(), (first + count + 7) / 8));
    for (auto bit = first; bit < first + count; ++bit)
      data[bit / 8] |= static_cast<std::uint8_t>(1u << (bit % 8));
  }
  void add_pointer(std::size_t index) {
    pointers.resize(std::max(pointers.size(), index + 1));
    pointers[index] = 1;
  }
  void add(const footprint& other) {
    add_masks(data, other.data);
    add_masks(pointers, other.pointers);
  }
  void remove(const footprint& other) {
    remove_masks(data, other.data);
    remove_masks(pointers, other.pointers);
  }

  static void add_masks(std::vector<std::uint8_t>& to, const std::vector<std::uint8_t>& added) {
    to.resize(std::max(to.size(), added.size()));
    for (std::size_t i = 0; i < added.size(); ++i) to[i] |= added[i];
  }
  static void remove_masks(std::vector<std::uint8_t>& from,
                           const std::vector<std::uint8_t>& removed) {
    for (std::size_t i = 0; i < std::min(from.size(), removed.size()); ++i)
      from[i] &= static_cast<std::uint8_t>(~removed[i]);
  }
};

struct struct_layout;

/// The fields of a struct or of a union member that can hold unknown values.
struct field_scope {
  struct enum_field {
    std::uint32_t offset;  ///< In units of 16 bits.
    std::uint16_t default_value;
    capnp::EnumSchema schema;
    std::size_t enumerants = schema.getEnumerants().size();
  };
  /// A floating-point number that must be finite in a client's request.
  struct number_field {
    std::size_t offset;  ///< In bytes.
    bool is_double;
    std::uint64_t default_bits;
    std::string name;
  };
  struct pointer_field {
    std::uint32_t index;
    const struct_layout* target;  ///< The layout of the struct, or of the list's elements.
    bool is_list;
  };
  struct union_field {
    std::uint32_t offset;              ///< Of the discriminant, in units of 16 bits.
    std::vector<field_scope> members;  ///< By discriminant.
  };

  std::vector<enum_field> enums;
  std::vector<number_field> numbers;
  std::vector<pointer_field> pointers;
  std::vector<union_field> unions;
  /// For a group in a union: the space of the other members, which a new field of the group reuses.
  footprint spare;

  bool is_plain() const { return enums.empty() && pointers.empty() && unions.empty(); }
};

/// The layout of a struct. An element of any other list counts as a struct with one field, because
/// a newer schema may replace the element by a struct.
struct struct_layout {
  std::string name;
  footprint known;
  field_scope fields;
};

/// Returns the size of a field in the data section, or 0 for Void and for pointers.
unsigned data_bits_of(capnp::Type type) {
  using kind = capnp::schema::Type;
  switch (type.which()) {
    case kind::BOOL: return 1;
    case kind::INT8:
    case kind::UINT8: return 8;
    case kind::INT16:
    case kind::UINT16:
    case kind::ENUM: return 16;
    case kind::INT32:
    case kind::UINT32:
    case kind::FLOAT32: return 32;
    case kind::INT64:
    case kind::UINT64:
    case kind::FLOAT64: return 64;
    default: return 0;
  }
}

struct schema_hash {
  std::size_t operator()(capnp::StructSchema schema) const { return schema.hashCode(); }
};

/// Compiles and owns layouts. All schemas are compiled into the program, so the size is bounded.
class layout_cache {
 public:
  const struct_layout& layout_of(capnp::StructSchema schema) {
    if (const auto found = by_schema_.find(schema); found != by_schema_.end())
      return *found->second;
    auto& layout = layouts_.emplace_back();
    by_schema_.emplace(schema, &layout);  // Before the fields, which may refer to the struct.
    layout.name = schema.getShortDisplayName().cStr();
    add_fields(schema, layout.name, layout.fields, layout.known);
    return layout;
  }

 private:
  /// Adds the fields of a struct or a group to `scope`, and the space that they occupy to `used`.
  void add_fields(capnp::StructSchema group, const std::string& owner, field_scope& scope,
                  footprint& used) {
    for (const auto field : group.getNonUnionFields()) add_field(field, owner, scope, used);
    const auto members = group.getUnionFields();
    if (members.size() == 0) return;

    // The members of a union overlap, so each gets a scope and a footprint of its own.
    field_scope::union_field choice{group.getProto().getStruct().getDiscriminantOffset(),
                                    std::vector<field_scope>(members.size())};
    std::vector<footprint> own(members.size());
    footprint all;
    for (unsigned i = 0; i < members.size(); ++i) {
      add_field(members[i], owner, choice.members[i], own[i]);
      all.add(own[i]);
    }

    // A newer schema may add a field to a group, in space that only the other members use here.
    for (unsigned i = 0; i < members.size(); ++i) {
      if (!members[i].getProto().isGroup()) continue;
      choice.members[i].spare = all;
      choice.members[i].spare.remove(own[i]);
    }

    // The union occupies the space of all members, and its discriminant of 16 bits.
    used.add(all);
    used.add_bits(std::size_t{choice.offset} * 16, 16);
    scope.unions.push_back(std::move(choice));
  }

  void add_field(capnp::StructSchema::Field field, const std::string& owner, field_scope& scope,
                 footprint& used) {
    const auto type = field.getType();
    if (field.getProto().isGroup()) {
      add_fields(type.asStruct(), owner, scope, used);
      return;
    }
    const auto slot = field.getProto().getSlot();
    add_slot(type, slot.getOffset(), owner, field, scope, used);

    const auto preset = slot.getDefaultValue();
    if (type.isEnum()) scope.enums.back().default_value = preset.getEnum();
    if (must_be_finite(type, field))
      scope.numbers.back().default_bits = type.isFloat64()
                                              ? std::bit_cast<std::uint64_t>(preset.getFloat64())
                                              : std::bit_cast<std::uint32_t>(preset.getFloat32());
  }

  /// `type` is that of `field`, or of its elements.
  static bool must_be_finite(capnp::Type type, capnp::StructSchema::Field field) {
    for (const auto each : field.getProto().getAnnotations())
      if (each.getId() == non_finite_annotation) return false;
    return type.isFloat32() || type.isFloat64();
  }

  /// Adds one value of `field`. `offset` counts in units of the type's size, or in pointers.
  void add_slot(capnp::Type type, std::uint32_t offset, const std::string& owner,
                capnp::StructSchema::Field field, field_scope& scope, footprint& used) {
    if (type.isVoid()) return;
    if (must_be_finite(type, field))
      scope.numbers.push_back({std::size_t{offset} * data_bits_of(type) / 8, type.isFloat64(), 0,
                               owner + '.' + field.getProto().getName().cStr()});
    if (type.isEnum()) scope.enums.push_back({offset, 0, type.asEnum()});
    if (const auto bits = data_bits_of(type); bits > 0) {
      used.add_bits(std::size_t{offset} * bits, bits);
      return;
    }

    // Only a struct or a list can hold unknown parts, so the check follows no other pointer.
    used.add_pointer(offset);
    if (type.isStruct()) scope.pointers.push_back({offset, &layout_of(type.asStruct()), false});
    if (type.isList())
      scope.pointers.push_back({offset, &element_layout(type.asList(), owner, field), true});
  }

  const struct_layout& element_layout(capnp::ListSchema list, const std::string& owner,
                                      capnp::StructSchema::Field field) {
    const auto element = list.getElementType();
    if (element.isStruct()) return layout_of(element.asStruct());
    auto& layout = layouts_.emplace_back();
    layout.name = "a list element in " + owner;
    add_slot(element, 0, owner, field, layout.fields, layout.known);
    return layout;
  }

  std::deque<struct_layout> layouts_;
  /// Not by id, which the instantiations of a generic struct share.
  std::unordered_map<capnp::StructSchema, const struct_layout*, schema_hash> by_schema_;
};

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

/// Returns the 16 bits at `offset`, or 0 if an older, shorter struct lacks them.
std::uint16_t read_u16(capnp::AnyStruct::Reader value, std::size_t offset) {
  const auto data = value.getDataSection();
  if (2 * offset + 2 > data.size()) return 0;
  return static_cast<std::uint16_t>(data[2 * offset] | data[2 * offset + 1] << 8);
}

/// A number is stored XOR its default. The default itself is the program's own choice, and passes.
bool is_finite(const field_scope::number_field& field, capnp::AnyStruct::Reader value) {
  const auto data = value.getDataSection();
  const auto size = field.is_double ? sizeof(double) : sizeof(float);
  std::uint64_t bits = 0;
  if (field.offset + size <= data.size()) std::memcpy(&bits, data.begin() + field.offset, size);
  if (bits == 0) return true;
  bits ^= field.default_bits;
  if (field.is_double) return std::isfinite(std::bit_cast<double>(bits));
  return std::isfinite(std::bit_cast<float>(static_cast<std::uint32_t>(bits)));
}

/// Checks one value. Each check returns false after storing the description of a fault.
class layout_checker {
 public:
  enum class numbers { any, finite };
  explicit layout_checker(numbers allowed = numbers::any) : allowed_(allowed) {}

  bool check_struct(const struct_layout& layout, capnp::AnyStruct::Reader value) {
    return check_unused(layout, value, layout.known, listed_parts::used) &&
           check_scope(layout, layout.fields, value);
  }
  /// Like check_struct(), but looks only for unknown fields of `value` itself.
  bool check_own_fields(const struct_layout& layout, capnp::AnyStruct::Reader value) {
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

  bool checks_numbers_of(const field_scope& scope) const {
    return allowed_ == numbers::finite && !scope.numbers.empty();
  }

  /// Checks that the unused parts of `value` hold defaults.
  bool check_unused(const struct_layout& layout, capnp::AnyStruct::Reader value,
                    const footprint& parts, listed_parts listed) {
    // Returns the mask of the unused bits. A footprint lists nothing beyond its end.
    const auto unused = [listed](const std::vector<std::uint8_t>& section, std::size_t i) {
      const unsigned mask = i < section.size() ? section[i] : 0u;
      return listed == listed_parts::used ? ~mask : mask;
    };

    const auto data = value.getDataSection();
    for (std::size_t i = 0; i < data.size(); ++i)
      if ((data[i] & unused(parts.data, i)) != 0) return report("a field of " + layout.name);

    const auto pointers = value.getPointerSection();
    for (unsigned i = 0; i < pointers.size(); ++i) {
      const bool is_unused = (unused(parts.pointers, i) & 1) != 0;
      if (is_unused && !is_default_value(pointers[i])) return report("a field of " + layout.name);
    }
    return true;
  }

  /// Checks the known fields of `scope`, whose values may still be unknown.
  bool check_scope(const struct_layout& layout, const field_scope& scope,
                   capnp::AnyStruct::Reader value) {
    // An enum is stored XOR its default.
    for (const auto& each : scope.enums) {
      const auto number =
          static_cast<std::size_t>(read_u16(value, each.offset) ^ each.default_value);
      if (number >= each.enumerants)
        return report(std::string{"an enumerant of "} + each.schema.getShortDisplayName().cStr());
    }

    if (checks_numbers_of(scope))
      for (const auto& each : scope.numbers) {
        if (is_finite(each, value)) continue;
        finding_ = {request_fault::kind::non_finite_number, each.name};
        return false;
      }

    // A struct of an older version has fewer pointers.
    const auto pointers = value.getPointerSection();
    for (const auto& each : scope.pointers)
      if (each.index < pointers.size() && !check_pointer(each, pointers[each.index])) return false;

    // Only the selected member of a union counts.
    for (const auto& each : scope.unions) {
      const auto discriminant = read_u16(value, each.offset);
      if (discriminant >= each.members.size()) return report("a union member of " + layout.name);
      const auto& member = each.members[discriminant];
      if (!check_unused(layout, value, member.spare, listed_parts::unused)) return false;
      if (!check_scope(layout, member, value)) return false;
    }
    return true;
  }

  /// Skips a pointer of the wrong kind, which makes the request malformed if the handler reads it.
  bool check_pointer(const field_scope::pointer_field& field, capnp::AnyPointer::Reader pointer) {
    if (!field.is_list)
      return !pointer.isStruct() || check_struct(*field.target, pointer.getAs<capnp::AnyStruct>());
    if (!pointer.isList()) return true;

    // Skip the lists that can hold nothing unknown: bits, voids, and plain values that the sender
    // has not replaced by structs.
    auto list = pointer.getAs<capnp::AnyList>();
    const auto size = list.getElementSize();
    if (size == capnp::ElementSize::BIT || size == capnp::ElementSize::VOID) return true;
    const auto& elements = field.target->fields;
    const bool is_plain = elements.is_plain() && !checks_numbers_of(elements);
    if (size != capnp::ElementSize::INLINE_COMPOSITE && is_plain) return true;

    for (const auto element : list.as<capnp::List<capnp::AnyStruct>>())
      if (!check_struct(*field.target, element)) return false;
    return true;
  }

  numbers allowed_;
  std::optional<request_fault> finding_;
};

/// A cache for each thread needs no lock.
const struct_layout& cached_layout_of(capnp::StructSchema schema) {
  thread_local layout_cache layouts;
  return layouts.layout_of(schema);
}

std::optional<std::string> unknown_part_of(const struct_layout& layout,
                                           capnp::AnyStruct::Reader value) {
  layout_checker checker;
  if (checker.check_struct(layout, value)) return std::nullopt;
  return checker.take_finding()->part;
}

std::optional<std::string> dropped_in_struct(const struct_layout& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written);

/// The elements of a list have no identity, so this counts those with unknown parts. If they have
/// become fewer, the handler has either removed or rebuilt some. A list from which it has removed
/// elements is shorter, and the others have kept their size.
std::optional<std::string> dropped_in_list(const struct_layout& layout,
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

std::optional<std::string> dropped_in_scope(const field_scope& scope,
                                            capnp::AnyStruct::Reader stored,
                                            capnp::AnyStruct::Reader written) {
  const auto stored_pointers = stored.getPointerSection();
  const auto written_pointers = written.getPointerSection();
  for (const auto& each : scope.pointers) {
    if (each.index >= std::min(stored_pointers.size(), written_pointers.size())) continue;
    const auto before = stored_pointers[each.index];
    const auto after = written_pointers[each.index];

    std::optional<std::string> part;
    if (!each.is_list && before.isStruct() && after.isStruct())
      part = dropped_in_struct(*each.target, before.getAs<capnp::AnyStruct>(),
                               after.getAs<capnp::AnyStruct>());
    else if (each.is_list)
      part = dropped_in_list(*each.target, elements_of(before), elements_of(after));
    if (part) return part;
  }

  // A handler that selects another member of a union means to remove the previous one.
  for (const auto& each : scope.unions) {
    const auto member = read_u16(stored, each.offset);
    if (member >= each.members.size() || member != read_u16(written, each.offset)) continue;
    if (auto part = dropped_in_scope(each.members[member], stored, written)) return part;
  }
  return std::nullopt;
}

std::optional<std::string> dropped_in_struct(const struct_layout& layout,
                                             capnp::AnyStruct::Reader stored,
                                             capnp::AnyStruct::Reader written) {
  layout_checker checker;
  if (!checker.check_own_fields(layout, stored) &&
      layout_checker{}.check_own_fields(layout, written))
    return checker.take_finding()->part;
  return dropped_in_scope(layout.fields, stored, written);
}

}  // namespace

std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader body) {
  if (!body.isStruct()) return std::nullopt;
  return find_unknown_field(schema, body.getAs<capnp::AnyStruct>());
}

std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyStruct::Reader body) {
  return unknown_part_of(cached_layout_of(schema), body);
}

std::optional<request_fault> find_fault_of_request(capnp::StructSchema schema,
                                                   capnp::AnyStruct::Reader body) {
  layout_checker checker{layout_checker::numbers::finite};
  (void)checker.check_struct(cached_layout_of(schema), body);
  return checker.take_finding();
}

std::string non_finite_text(const std::string& field) {
  return field +
         " must be a finite number, because the field lacks the annotation allowNonFinite of "
         "understudy/check.capnp";
}

std::optional<std::string> find_dropped_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader stored,
                                              capnp::AnyPointer::Reader written) {
  if (!stored.isStruct() || !written.isStruct()) return std::nullopt;
  const auto& layout = cached_layout_of(schema);
  const auto before = stored.getAs<capnp::AnyStruct>();
  // Nearly all stored values have nothing unknown, which one pass shows.
  if (!unknown_part_of(layout, before)) return std::nullopt;
  return dropped_in_struct(layout, before, written.getAs<capnp::AnyStruct>());
}

}  // namespace understudy

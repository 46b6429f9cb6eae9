#pragma once
/// A Cap'n Proto schema as a table of offsets, defaults and names. The check for unknown fields,
/// the copy of a body and both directions of JSON walk this table. Cap'n Proto's dynamic API would
/// decode the schema again for each value, which costs ten times as much as the value itself.
///
/// The accessors follow capnproto.org/encoding.html: a struct is a data section and then a pointer
/// section, a number is stored XOR its default, and a struct of an older version may end early.

#include "runtime/core/json/json_format.hpp"

#include <capnp/any.h>
#include <capnp/dynamic.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy {

static_assert(std::endian::native == std::endian::little, "data sections are read as words");

using value_kind = capnp::schema::Type::Which;

/// Returns the word `index` of the data section, with zeros for what lies beyond its end.
inline std::uint64_t data_word(capnp::AnyStruct::Reader value, std::size_t index) {
  const auto data = value.getDataSection();
  const auto start = index * sizeof(capnp::word);
  std::uint64_t word = 0;
  if (start + sizeof(word) <= data.size())
    std::memcpy(&word, data.begin() + start, sizeof(word));
  else if (start < data.size())
    std::memcpy(&word, data.begin() + start, data.size() - start);
  return word;
}

/// The place of a number, a Bool, an enum or a discriminant in the data section.
struct bit_range {
  std::uint32_t offset = 0;
  std::uint32_t width = 0;  ///< 0 for Void.

  std::uint64_t mask() const { return width == 0 ? 0 : ~std::uint64_t{0} >> (64 - width); }

  std::uint64_t get(capnp::AnyStruct::Reader value) const {
    if (offset + width > 8 * value.getDataSection().size()) return 0;
    return data_word(value, offset / 64) >> (offset % 64) & mask();
  }
  /// Requires that `value` has the size that its schema gives.
  void set(capnp::AnyStruct::Builder value, std::uint64_t bits) const {
    if (width == 0) return;
    auto* place = value.getDataSection().begin() + offset / 64 * sizeof(capnp::word);
    std::uint64_t word = 0;
    std::memcpy(&word, place, sizeof(word));
    word &= ~(mask() << (offset % 64));
    word |= (bits & mask()) << (offset % 64);
    std::memcpy(place, &word, sizeof(word));
  }
};

/// Returns the element `index` of a list whose values have `width` bits.
std::uint64_t element_bits(capnp::AnyList::Reader list, std::uint32_t width, unsigned index);
void set_element_bits(capnp::AnyList::Builder list, std::uint32_t width, unsigned index,
                      std::uint64_t bits);

/// The parts of a struct that some fields occupy.
struct footprint {
  std::vector<std::uint64_t> data;  ///< One mask for each word of the data section.
  std::vector<bool> pointers;

  std::uint64_t mask_of_word(std::size_t index) const {
    return index < data.size() ? data[index] : 0;
  }
  bool has_pointer(std::size_t index) const { return index < pointers.size() && pointers[index]; }
};

struct compiled_struct;

/// A field of a struct or a group, or the element of a list.
struct compiled_field {
  enum class storage : unsigned char { bits, pointer, group };

  value_kind kind = value_kind::VOID;
  storage place = storage::bits;
  bit_range bits;
  std::uint32_t pointer_index = 0;

  std::uint64_t default_bits = 0;
  capnp::AnyPointer::Reader default_pointer;
  bool has_default = false;  ///< True if the schema gives a default.

  /// The layout of a struct or a group. For a list, that of its elements: a newer schema may
  /// replace any element by a struct, so a plain element counts as a struct with one field.
  const compiled_struct* target = nullptr;
  const compiled_field* element = nullptr;  ///< Only for a list.
  /// For a group in a union: the space of the other members, which a new field of the group reuses.
  footprint spare;

  std::string json_name;
  std::string json_prefix;              ///< A comma, the quoted name and a colon.
  std::vector<std::string> enumerants;  ///< The JSON names, by number.
  json_format::data_encoding encoding = json_format::data_encoding::plain;
  bool is_embedded = false;
  bool must_be_finite = false;  ///< True for a float that lacks the annotation allowNonFinite.

  capnp::Type type;
  std::string full_name;  ///< Such as "Pay.amount". An element has that of its list.

  /// Unlike AnyPointer::Reader::isNull(), follows no far pointer, whose landing pad would then
  /// count twice toward the traversal limit.
  bool is_null(capnp::AnyStruct::Reader parent) const {
    if (pointer_index >= parent.getPointerSection().size()) return true;
    std::uint64_t word = 0;
    std::memcpy(&word, parent.getDataSection().end() + pointer_index * sizeof(word), sizeof(word));
    return word == 0;
  }
  /// Returns what a Reader shows: the stored pointer, or else the default.
  capnp::AnyPointer::Reader pointer(capnp::AnyStruct::Reader parent) const {
    return is_null(parent) ? default_pointer : parent.getPointerSection()[pointer_index];
  }
  std::uint64_t value_bits(capnp::AnyStruct::Reader parent) const {
    return bits.get(parent) ^ default_bits;
  }
  /// Converts the value_bits() of a Float32 or a Float64.
  double as_double(std::uint64_t value) const {
    if (kind == value_kind::FLOAT64) return std::bit_cast<double>(value);
    return std::bit_cast<float>(static_cast<std::uint32_t>(value));
  }

  /// Throws kj::Exception if `list` cannot be read as this field's type.
  capnp::AnyList::Reader open_list(capnp::AnyPointer::Reader list) const {
    return list.getAs<capnp::DynamicList>(type.asList());
  }
  capnp::AnyList::Builder init_list(capnp::AnyPointer::Builder list, unsigned size) const {
    return list.initAs<capnp::DynamicList>(type.asList(), size);
  }
};

/// A struct, or a group, which shares the sections of its struct.
struct compiled_struct {
  std::string name;  ///< The short name of the struct, also for its groups.
  capnp::StructSchema schema;
  std::uint16_t data_words = 0;
  std::uint16_t pointer_count = 0;
  /// The fields outside of the union, and then the members of the union by their discriminants.
  std::vector<compiled_field> fields;
  std::size_t union_start = 0;
  bit_range discriminant;  ///< Has no width if there is no union.
  footprint known;
  /// The plain_fields() that are structs, groups, lists, enums or numbers that must be finite. The
  /// other fields accept any value.
  std::vector<const compiled_field*> restricted_fields;

  std::size_t words() const { return std::size_t{data_words} + pointer_count; }
  std::span<const compiled_field> plain_fields() const { return {fields.data(), union_start}; }
  bool has_union() const { return union_start < fields.size(); }
  /// Returns null if there is no union, or if the member comes from a newer schema.
  const compiled_field* selected_member(capnp::AnyStruct::Reader value) const {
    const auto index = union_start + discriminant.get(value);
    return index < fields.size() ? &fields[index] : nullptr;
  }
  capnp::AnyStruct::Builder init(capnp::AnyPointer::Builder out) const {
    return out.initAsAnyStruct(data_words, pointer_count);
  }
};

struct schema_hash {
  std::size_t operator()(capnp::StructSchema schema) const { return schema.hashCode(); }
};

/// Returns the table of `schema`. A schema of the program is compiled once, and one from a
/// SchemaLoader at each call, because another schema may later take its address. Thread-safe.
std::shared_ptr<const compiled_struct> compile_schema(capnp::StructSchema schema);

}  // namespace understudy

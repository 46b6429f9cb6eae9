#pragma once
/// The rules that the JSON encoder and the JSON decoder share. The annotations come from
/// /capnp/compat/json.capnp.

#include <capnp/schema.h>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace understudy::json_format {

// The ids of the annotations $Json.name, $Json.base64 and $Json.hex, and of `embedded` in
// messages/http.capnp.
constexpr std::uint64_t name_annotation = 0xfa5b1fd61c2e7c3d;
constexpr std::uint64_t base64_annotation = 0xd7d879450a253e4b;
constexpr std::uint64_t hex_annotation = 0xf061e22f0ae5c7b5;
constexpr std::uint64_t embedded_annotation = 0xd41f7b62c90a85e3;

/// 2^53 - 1. JavaScript and many JSON libraries round larger integers, which are therefore strings.
constexpr std::int64_t number_max = (std::int64_t{1} << 53) - 1;
/// The deepest nesting of arrays and objects. Bounds the recursion of the encoder and the decoder.
constexpr std::size_t depth_max = 128;
/// Leaves room for the messages that wrap a request, below Cap'n Proto's limit of 64 levels.
constexpr std::size_t request_depth_max = 32;
/// The two bytes {} become a struct of any size. Every other value takes at most 16 bytes more than
/// its JSON text.
constexpr std::size_t request_struct_bytes_max = 8u << 20;

/// Returns the JSON name of a field or an enumerant, which $Json.name can change.
template <class Member>
std::string_view name_of(const Member& member) {
  auto name = member.getProto().getName();
  for (const auto annotation : member.getProto().getAnnotations())
    if (annotation.getId() == name_annotation) name = annotation.getValue().getText();
  return {name.begin(), name.size()};
}

enum class data_encoding { plain, base64, hex };

/// Returns the encoding that $Json.base64 or $Json.hex selects for a Data field.
inline data_encoding encoding_of(const capnp::StructSchema::Field& field) {
  for (const auto annotation : field.getProto().getAnnotations()) {
    if (annotation.getId() == base64_annotation) return data_encoding::base64;
    if (annotation.getId() == hex_annotation) return data_encoding::hex;
  }
  return data_encoding::plain;
}

/// Returns true for a field with the annotation `embedded` of messages/http.capnp.
inline bool is_embedded(const capnp::StructSchema::Field& field) {
  for (const auto annotation : field.getProto().getAnnotations())
    if (annotation.getId() == embedded_annotation) return true;
  return false;
}

inline bool is_union_member(const capnp::StructSchema::Field& field) {
  return field.getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT;
}

}  // namespace understudy::json_format

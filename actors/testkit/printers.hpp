#pragma once
/// Lets GoogleTest print the Text, Data and enum values of Cap'n Proto in a failed expectation,
/// which would otherwise show the bytes of a pointer. GoogleTest finds a PrintTo() only in the
/// namespace of the printed type.

#include "runtime/core/printable.hpp"

#include <capnp/blob.h>
#include <capnp/schema.h>
#include <fmt/format.h>

#include <ostream>
#include <type_traits>

// NOLINTBEGIN(readability-identifier-naming)
namespace capnp {

inline void PrintTo(const Text::Reader& text, std::ostream* out) {
  *out << '"' << understudy::printable({text.begin(), text.size()}) << '"';
}
inline void PrintTo(const Text::Builder& text, std::ostream* out) {
  PrintTo(text.asReader(), out);
}
inline void PrintTo(const Data::Reader& data, std::ostream* out) {
  *out << "0x\"";
  for (const auto byte : data) *out << fmt::format("{:02x}", byte);
  *out << '"';
}
inline void PrintTo(const Data::Builder& data, std::ostream* out) {
  PrintTo(data.asReader(), out);
}

namespace schemas {

template <class Enum>
requires std::is_enum_v<Enum>
void PrintTo(const Enum& value, std::ostream* out) {
  const auto names = Schema::from<Enum>().getEnumerants();
  const auto index = static_cast<unsigned>(value);
  if (index < names.size())
    *out << names[index].getProto().getName().cStr();
  else
    *out << index;
}

}  // namespace schemas

}  // namespace capnp
// NOLINTEND(readability-identifier-naming)

#pragma once
/// A parsed JSON text, stored as a flat sequence of values in the order of the text (a "tape").
/// Cap'n Proto needs the length of a list before its first element, so the decoder cannot build a
/// message while it parses. The tape takes 16 bytes per value.
///
/// The parser is simdjson's On-Demand API. Its own tape, the DOM, would refuse a long number, and
/// forget the digits that tell whether a number is exactly an integer.

#include <understudy/error.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

bool is_utf8(std::string_view text);

class json_document {
 public:
  /// An `integer` is written with digits alone, and fits into 64 bits with a sign.
  enum class kind : unsigned char { null, boolean, integer, number, string, array, object };

  /// An array is followed by its elements, and an object by alternating names and values. The root
  /// has the position 0.
  struct value {
    kind type = kind::null;
    /// The number of bytes of a string, elements of an array, or members of an object. For a
    /// `number`: the start of its text in `strings_`.
    std::uint32_t size = 0;
    union {
      bool boolean;
      std::int64_t integer;
      double number;
      const char* text;  ///< The start of a string.
      std::size_t end;   ///< The position after the contents of an array or an object.
    };
  };

  /// Fails at a syntax error, or if arrays and objects are nested more than `depth_max` levels
  /// deep.
  static result<json_document> parse(std::string_view text, std::size_t depth_max);

  const value& operator[](std::size_t position) const { return values_[position]; }
  /// Returns the position after the value at `position` and after all of the value's contents.
  std::size_t after(std::size_t position) const {
    const auto& found = values_[position];
    return found.type == kind::array || found.type == kind::object ? found.end : position + 1;
  }
  std::string_view string(std::size_t position) const {
    return {values_[position].text, values_[position].size};
  }
  /// Returns the value at `position` if it is exactly an integer of 64 bits, such as 12 or 1.2e1.
  std::optional<std::int64_t> integer(std::size_t position) const;
  /// Returns the start of the value at `position` as JSON, for an error message.
  std::string excerpt(std::size_t position) const;

 private:
  class builder;

  std::string_view number_text(const value& number) const { return &strings_[number.size]; }
  void append_excerpt(std::size_t position, std::string& out) const;

  std::vector<value> values_;
  std::unique_ptr<char[]> strings_;  ///< Also has the text of each `number`, and a zero byte.
};

}  // namespace understudy

#pragma once
/// A parsed JSON text, stored as a flat sequence of values in the order of the text (a "tape", as
/// in simdjson). Cap'n Proto needs the length of a list before its first element, so the decoder
/// cannot build a message while it parses. The tape takes 16 bytes per value, where a tree would
/// take several allocations. The parser is that of nlohmann/json.

#include <understudy/error.hpp>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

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
      std::size_t offset;  ///< The start of a string in `strings_`.
      std::size_t end;     ///< The position after the contents of an array or an object.
    };
  };

  /// Fails with the position of the first syntax error, or if arrays and objects are nested more
  /// than `depth_max` levels deep.
  static result<json_document> parse(std::string_view text, std::size_t depth_max);

  const value& operator[](std::size_t position) const { return values_[position]; }
  /// Returns the position after the value at `position` and after all of the value's contents.
  std::size_t after(std::size_t position) const;
  /// Returns the string at `position`. A zero byte follows the string.
  std::string_view string(std::size_t position) const;
  /// Returns the value at `position` if it is exactly an integer of 64 bits, such as 12 or 1.2e1.
  std::optional<std::int64_t> integer(std::size_t position) const;
  /// Returns the start of the value at `position` as JSON, for an error message.
  std::string excerpt(std::size_t position) const;

 private:
  class builder;

  void append_excerpt(std::size_t position, std::string& out) const;

  std::deque<value> values_;
  std::string strings_;
};

}  // namespace understudy

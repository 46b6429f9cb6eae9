#pragma once
/// The untyped interface below the classes of <understudy/table.hpp>, which document the functions.
/// staged_table implements the interface.

#include <capnp/any.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy::detail {

/// A string literal as a template argument.
template <std::size_t Size>
struct fixed_string {
  constexpr fixed_string(const char (&literal)[Size]) { std::copy_n(literal, Size, text); }
  char text[Size]{};
};

/// Appends an integer, given as its sign and its two's complement, to a sortable key.
void append_key_part(std::string& key, bool is_negative, std::uint64_t bits);
/// Throws `rejected` if `number` is NaN, which has no order.
void append_key_part(std::string& key, double number);
void append_key_part(std::string& key, std::string_view text);

struct raw_page {
  std::vector<std::pair<std::string, capnp::AnyPointer::Reader>> rows = {};
  std::string cursor = {};
  bool has_more = false;
  bool has_gap = false;
  // The handler fails while one of these points to true.
  bool* is_end_unnoticed = nullptr;  ///< Set if the size of the rows has cut the page short.
  bool* is_gap_unnoticed = nullptr;  ///< Set if trim() has deleted rows behind the cursor.
};

class table_access {
 public:
  virtual std::uint64_t size() const = 0;
  virtual bool contains(std::string_view key) = 0;
  virtual std::optional<capnp::AnyPointer::Reader> find(std::string_view key) = 0;
  virtual raw_page read_from(std::string_view cursor, bool is_reverse, std::size_t limit) = 0;
  virtual raw_page read_between(std::string_view from, std::string_view to, std::size_t limit) = 0;
  virtual std::string cursor_at(std::string_view key) const = 0;
  virtual capnp::AnyPointer::Builder edit(std::string_view key) = 0;
  /// Returns the root of a new row, which is a null pointer that the caller must set. Readers of
  /// the previous row stay valid.
  virtual capnp::AnyPointer::Builder replace(std::string_view key) = 0;
  virtual std::string next_key() = 0;
  virtual void erase(std::string_view key) = 0;
  virtual void trim(std::uint64_t rows_kept) = 0;
  virtual void clear() = 0;
  /// Returns the id of the current rows for a fan-out, which sees them even after a clear().
  virtual std::uint64_t pin_for_fan_out() = 0;

 protected:
  ~table_access() = default;
};

}  // namespace understudy::detail

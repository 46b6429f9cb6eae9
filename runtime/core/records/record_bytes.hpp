#pragma once
/// The result of a record lookup: the record's bytes, 8-byte aligned, or no value if the record
/// does not exist.
///
/// The object either points to a record in memory or owns a copy, such as a record that was read
/// from disk. The bytes are valid while this object exists and the record is unchanged.

#include <memory>
#include <optional>
#include <string_view>

namespace understudy {

class record_bytes {
 public:
  /// Represents a record that does not exist.
  record_bytes(std::nullopt_t) {}
  /// Refers to `bytes` without copying. The memory must stay valid until the record changes.
  record_bytes(std::string_view bytes) : bytes_(bytes.data() != nullptr ? bytes : empty_view()) {}
  /// Takes ownership of `buffer`, whose first `size` bytes are the record.
  record_bytes(std::unique_ptr<char[]> buffer, std::size_t size)
      : bytes_(buffer.get(), size), buffer_(std::move(buffer)) {}

  explicit operator bool() const { return bytes_.data() != nullptr; }
  bool has_value() const { return bytes_.data() != nullptr; }
  /// Returns true if this object owns a copy of the record.
  bool is_copy() const { return buffer_ != nullptr; }
  const std::string_view& operator*() const { return bytes_; }
  const std::string_view* operator->() const { return &bytes_; }

 private:
  static std::string_view empty_view() {
    alignas(8) static constexpr char none[8]{};
    return none;
  }

  std::string_view bytes_;
  std::unique_ptr<char[]> buffer_;
};

}  // namespace understudy

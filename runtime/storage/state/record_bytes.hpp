#pragma once
/// The bytes of a record, 8-byte aligned; or nothing, if there is no such record.
///
/// A view of a record that is in memory, or a copy of one that was read from a disk. Valid while
/// this object lives and the record is not changed.

#include <memory>
#include <optional>
#include <string_view>

namespace understudy {

class record_bytes {
 public:
  /// There is no such record.
  record_bytes(std::nullopt_t) {}
  /// Of memory that stays until the record is changed.
  record_bytes(std::string_view bytes) : bytes_(bytes.data() != nullptr ? bytes : empty_view()) {}
  /// Holds the bytes: the first `size` of `own`.
  record_bytes(std::unique_ptr<char[]> buffer, std::size_t size)
      : bytes_(buffer.get(), size), buffer_(std::move(buffer)) {}

  explicit operator bool() const { return bytes_.data() != nullptr; }
  bool has_value() const { return bytes_.data() != nullptr; }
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

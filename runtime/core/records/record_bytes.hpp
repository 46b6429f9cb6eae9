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

/// Bytes that stay valid and unchanged while `owner` exists.
struct pinned_bytes {
  std::string_view bytes = {};
  std::shared_ptr<const void> owner = {};
};

class record_bytes {
 public:
  /// Represents a record that does not exist.
  record_bytes(std::nullopt_t) {}
  /// Refers to `bytes` without copying. The memory must stay valid until the record changes. So
  /// must `owner`, which allows share() if it is not null.
  record_bytes(std::string_view bytes, const std::shared_ptr<const void>* owner = nullptr)
      : bytes_(bytes.data() != nullptr ? bytes : empty_view()), owner_(owner) {}
  /// Takes ownership of `buffer`, whose first `size` bytes are the record.
  record_bytes(std::unique_ptr<char[]> buffer, std::size_t size)
      : bytes_(buffer.get(), size), buffer_(std::move(buffer)) {}

  explicit operator bool() const { return bytes_.data() != nullptr; }
  bool has_value() const { return bytes_.data() != nullptr; }
  /// Returns true if this object owns a copy of the record.
  bool is_copy() const { return buffer_ != nullptr; }
  /// Returns true if the bytes can outlast a change of the record, which holds for large records.
  bool can_share() const { return owner_ != nullptr; }
  /// Requires can_share().
  pinned_bytes share() const { return {bytes_, *owner_}; }
  const std::string_view& operator*() const { return bytes_; }
  const std::string_view* operator->() const { return &bytes_; }

 private:
  static std::string_view empty_view() {
    alignas(8) static constexpr char none[8]{};
    return none;
  }

  std::string_view bytes_;
  const std::shared_ptr<const void>* owner_ = nullptr;
  std::unique_ptr<char[]> buffer_;
};

}  // namespace understudy

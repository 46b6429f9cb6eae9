#pragma once
/// The primitive encodings of CRDT entries and snapshot chunks: varints (LEB128) for small numbers,
/// 8 fixed bytes for random numbers, and length-prefixed strings.
///
/// An entry contains about twenty such values. The inlining attributes keep the common paths inline
/// and the rare paths out of line. Without the attributes, the compiler emits a call per value.

#include "runtime/core/bytes.hpp"

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

namespace understudy::crdt {

/// Adds with two's complement wraparound. Running totals of counters may overflow, but only the
/// difference between two totals is used, and wraparound keeps that difference correct.
constexpr std::int64_t wrapping_add(std::int64_t a, std::int64_t b) {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) + static_cast<std::uint64_t>(b));
}
constexpr std::int64_t wrapping_sub(std::int64_t a, std::int64_t b) {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) - static_cast<std::uint64_t>(b));
}

inline void put_varint(std::uint64_t number, std::string& out) {
  for (; number >= 0x80; number >>= 7) out.push_back(static_cast<char>(number | 0x80));
  out.push_back(static_cast<char>(number));
}

/// Applies zigzag encoding, which maps signed numbers of small magnitude to small unsigned numbers.
constexpr std::uint64_t zigzag(std::int64_t number) {
  return (static_cast<std::uint64_t>(number) << 1) ^ (number < 0 ? ~std::uint64_t{0} : 0);
}
inline void put_signed_varint(std::int64_t number, std::string& out) {
  put_varint(zigzag(number), out);
}

inline void put_fixed64(std::uint64_t number, std::string& out) {
  put_u64(out, number);
}

inline void put_text(std::string_view text, std::string& out) {
  put_varint(text.size(), out);
  out.append(text);
}

/// Appends the same encodings as the put_ functions, but buffers small values, because a call to
/// std::string::append() costs more than copying the bytes. The output string is complete only
/// after flush().
class varint_writer {
 public:
  explicit varint_writer(std::string& out) : out_(out) {}

  void byte(unsigned char value) { bytes(&value, 1); }
  [[gnu::always_inline]] void varint(std::uint64_t value) {
    if (used_ + 10 > sizeof buffer_) flush();
    auto index = used_;
    for (; value >= 0x80; value >>= 7) buffer_[index++] = static_cast<char>(value | 0x80);
    buffer_[index] = static_cast<char>(value);
    used_ = index + 1;
  }
  void signed_varint(std::int64_t value) { varint(zigzag(value)); }
  void fixed64(std::uint64_t value) { bytes(&value, sizeof value); }
  void text(std::string_view value) {
    varint(value.size());
    if (!value.empty()) bytes(value.data(), value.size());
  }
  [[gnu::always_inline]] void bytes(const void* input, std::size_t count) {
    if (count > sizeof buffer_ - used_) {
      append(input, count);
      return;
    }
    std::memcpy(buffer_ + used_, input, count);
    used_ += count;
  }
  [[gnu::noinline]] void flush() { out_.append(buffer_, std::exchange(used_, 0)); }

 private:
  [[gnu::noinline]] void append(const void* input, std::size_t count) {
    flush();
    out_.append(static_cast<const char*>(input), count);
  }

  std::string& out_;
  std::size_t used_ = 0;
  char buffer_[512];
};

/// Decodes values from the front of `input`, and advances `input`. Errors are sticky: after
/// malformed input, every read returns 0 or an empty view, and ok() returns false. Check ok()
/// before using the decoded values.
class varint_reader {
 public:
  explicit varint_reader(std::string_view& input) : input_(input) {}

  std::uint8_t byte() {
    if (input_.empty()) return static_cast<std::uint8_t>(fail());
    const auto value = static_cast<std::uint8_t>(input_.front());
    input_.remove_prefix(1);
    return value;
  }
  [[gnu::always_inline]] std::uint64_t varint() {
    if (!input_.empty() && static_cast<std::uint8_t>(input_.front()) < 0x80) return byte();
    return long_varint();
  }
  std::int64_t signed_varint() {
    const auto value = varint();
    return static_cast<std::int64_t>((value >> 1) ^ ((value & 1) != 0 ? ~std::uint64_t{0} : 0));
  }
  std::uint64_t fixed64() {
    std::uint64_t value = 0;
    if (input_.size() < sizeof value) return fail();
    std::memcpy(&value, input_.data(), sizeof value);
    input_.remove_prefix(sizeof value);
    return value;
  }
  /// Reads a length-prefixed string. The result points into the input.
  std::string_view text() { return bytes(varint()); }
  std::string_view bytes(std::uint64_t size) {
    if (size > input_.size()) fail();
    if (!ok_) return {};
    const auto value = input_.substr(0, size);
    input_.remove_prefix(size);
    return value;
  }
  void require(bool condition) {
    if (!condition) fail();
  }
  bool ok() const { return ok_; }
  bool at_end() const { return input_.empty(); }

 private:
  [[gnu::noinline]] std::uint64_t long_varint() {
    std::uint64_t value = 0;
    const auto remaining = input_;
    for (std::size_t index = 0; index < remaining.size(); ++index) {
      const auto next = static_cast<std::uint8_t>(remaining[index]);
      if (index == 9 && next > 1) break;  // The varint exceeds 64 bits.
      value |= std::uint64_t{next & 0x7fu} << (7 * index);
      if (next >= 0x80) continue;
      input_.remove_prefix(index + 1);
      return value;
    }
    return fail();
  }
  std::uint64_t fail() {
    ok_ = false;
    input_ = {};
    return 0;
  }

  std::string_view& input_;
  bool ok_ = true;
};

}  // namespace understudy::crdt

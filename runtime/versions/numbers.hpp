#pragma once
/// Numbers and texts as entries and pieces of snapshots have them: small numbers in few bytes (7
/// bits a byte, the lowest first), random ones in 8, texts behind their length.
/// An entry has some twenty of them. The attributes keep the usual paths inline, and the rare ones
/// out of the way: left to itself the compiler makes a call for each number.

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

namespace us::versions {

/// Of sums that run on for ever: only the difference of two of them counts, and that is right
/// although they overflow.
constexpr std::int64_t sum_of(std::int64_t a, std::int64_t b) {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) + static_cast<std::uint64_t>(b));
}
constexpr std::int64_t difference(std::int64_t a, std::int64_t b) {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(a) - static_cast<std::uint64_t>(b));
}

inline void put_number(std::uint64_t number, std::string& to) {
  for (; number >= 0x80; number >>= 7) to.push_back(static_cast<char>(number | 0x80));
  to.push_back(static_cast<char>(number));
}

/// Small whatever the sign.
constexpr std::uint64_t zigzag(std::int64_t number) {
  return (static_cast<std::uint64_t>(number) << 1) ^ (number < 0 ? ~std::uint64_t{0} : 0);
}
inline void put_signed(std::int64_t number, std::string& to) {
  put_number(zigzag(number), to);
}

inline void put_fixed(std::uint64_t number, std::string& to) {
  char bytes[sizeof number];
  std::memcpy(bytes, &number, sizeof number);  // little endian, as all machines that we build for
  to.append(bytes, sizeof bytes);
}

inline void put_text(std::string_view text, std::string& to) {
  put_number(text.size(), to);
  to.append(text);
}

/// Appends to `to` as the functions above do, but many small things in one step: each call of
/// std::string::append() costs more than the bytes. `to` has everything after flush().
class number_writer {
 public:
  explicit number_writer(std::string& to) : to_(to) {}

  void byte(unsigned char value) { bytes(&value, 1); }
  [[gnu::always_inline]] void number(std::uint64_t value) {
    if (used_ + 10 > sizeof buffer_) flush();
    auto at = used_;
    for (; value >= 0x80; value >>= 7) buffer_[at++] = static_cast<char>(value | 0x80);
    buffer_[at] = static_cast<char>(value);
    used_ = at + 1;
  }
  void signed_number(std::int64_t value) { number(zigzag(value)); }
  void fixed(std::uint64_t value) { bytes(&value, sizeof value); }
  void text(std::string_view value) {
    number(value.size());
    if (!value.empty()) bytes(value.data(), value.size());
  }
  [[gnu::always_inline]] void bytes(const void* from, std::size_t count) {
    if (count > sizeof buffer_ - used_) return append(from, count);
    std::memcpy(buffer_ + used_, from, count);
    used_ += count;
  }
  [[gnu::noinline]] void flush() { to_.append(buffer_, std::exchange(used_, 0)); }

 private:
  [[gnu::noinline]] void append(const void* from, std::size_t count) {
    flush();
    to_.append(static_cast<const char*>(from), count);
  }

  std::string& to_;
  std::size_t used_ = 0;
  char buffer_[512];
};

/// Takes them off the front of `from`. Once something is malformed all that follows reads as 0 or
/// empty, and sound() says so: ask before anything read is used.
class number_reader {
 public:
  explicit number_reader(std::string_view& from) : from_(from) {}

  std::uint8_t byte() {
    if (from_.empty()) return static_cast<std::uint8_t>(fail());
    const auto read = static_cast<std::uint8_t>(from_.front());
    from_.remove_prefix(1);
    return read;
  }
  [[gnu::always_inline]] std::uint64_t number() {
    if (!from_.empty() && static_cast<std::uint8_t>(from_.front()) < 0x80) return byte();
    return long_number();
  }
  std::int64_t signed_number() {
    const auto read = number();
    return static_cast<std::int64_t>((read >> 1) ^ ((read & 1) != 0 ? ~std::uint64_t{0} : 0));
  }
  std::uint64_t fixed() {
    std::uint64_t read = 0;
    if (from_.size() < sizeof read) return fail();
    std::memcpy(&read, from_.data(), sizeof read);
    from_.remove_prefix(sizeof read);
    return read;
  }
  /// A view of the bytes that are read.
  std::string_view text() { return bytes(number()); }
  std::string_view bytes(std::uint64_t size) {
    if (size > from_.size()) fail();
    if (!sound_) return {};
    const auto read = from_.substr(0, size);
    from_.remove_prefix(size);
    return read;
  }
  void insist(bool so) {
    if (!so) fail();
  }
  bool sound() const { return sound_; }
  bool done() const { return from_.empty(); }

 private:
  [[gnu::noinline]] std::uint64_t long_number() {
    std::uint64_t read = 0;
    const auto left = from_;
    for (std::size_t at = 0; at < left.size(); ++at) {
      const auto next = static_cast<std::uint8_t>(left[at]);
      if (at == 9 && next > 1) break;  // more than 64 bits
      read |= std::uint64_t{next & 0x7fu} << (7 * at);
      if (next >= 0x80) continue;
      from_.remove_prefix(at + 1);
      return read;
    }
    return fail();
  }
  std::uint64_t fail() {
    sound_ = false;
    from_ = {};
    return 0;
  }

  std::string_view& from_;
  bool sound_ = true;
};

}  // namespace us::versions

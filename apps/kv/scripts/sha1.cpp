#include "apps/kv/scripts/sha1.hpp"

#include <array>
#include <bit>
#include <cstdint>

namespace kv {

namespace {

/// Adds one 64-byte block to `hash` (FIPS 180-4, section 6.1.2).
void add_block(std::array<std::uint32_t, 5>& hash, const unsigned char* block) {
  std::array<std::uint32_t, 80> w{};
  for (std::size_t t = 0; t < 16; ++t)
    for (std::size_t i = 0; i < 4; ++i) w[t] = w[t] << 8 | block[4 * t + i];
  for (std::size_t t = 16; t < 80; ++t)
    w[t] = std::rotl(w[t - 3] ^ w[t - 8] ^ w[t - 14] ^ w[t - 16], 1);
  auto [a, b, c, d, e] = hash;
  for (std::size_t t = 0; t < 80; ++t) {
    const auto mixed = t < 20   ? ((b & c) | (~b & d)) + 0x5a827999U
                       : t < 40 ? (b ^ c ^ d) + 0x6ed9eba1U
                       : t < 60 ? ((b & c) | (b & d) | (c & d)) + 0x8f1bbcdcU
                                : (b ^ c ^ d) + 0xca62c1d6U;
    const auto next = std::rotl(a, 5) + mixed + e + w[t];
    e = d;
    d = c;
    c = std::rotl(b, 30);
    b = a;
    a = next;
  }
  const std::array<std::uint32_t, 5> more{a, b, c, d, e};
  for (std::size_t i = 0; i < hash.size(); ++i) hash[i] += more[i];
}

}  // namespace

std::string sha1(std::string_view bytes) {
  std::string padded{bytes};
  padded += '\x80';
  while (padded.size() % 64 != 56) padded += '\0';
  const std::uint64_t bits = std::uint64_t{bytes.size()} * 8;
  for (int shift = 56; shift >= 0; shift -= 8) padded += static_cast<char>(bits >> shift & 0xff);
  std::array<std::uint32_t, 5> hash{0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0};
  for (std::size_t at = 0; at < padded.size(); at += 64)
    add_block(hash, reinterpret_cast<const unsigned char*>(padded.data()) + at);
  std::string hex(40, '0');
  for (std::size_t i = 0; i < hex.size(); ++i)
    hex[i] = "0123456789abcdef"[hash[i / 8] >> (28 - 4 * (i % 8)) & 15];
  return hex;
}

}  // namespace kv

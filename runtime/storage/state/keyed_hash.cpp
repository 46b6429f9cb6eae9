#include "runtime/storage/state/keyed_hash.hpp"

#include "runtime/ports/random.hpp"

#include <array>
#include <atomic>
#include <bit>
#include <cstring>

namespace understudy {

namespace {

/// The key until seed_keyed_hash() is called: the first digits of pi.
constexpr std::uint64_t constant_hash_secret[] = {0x243f6a8885a308d3u, 0x13198a2e03707344u,
                                                  0xa4093822299f31d0u, 0x082efa98ec4e6c89u};
constinit std::atomic<const std::uint64_t*> current_hash_secret{constant_hash_secret};

/// The four words of SipHash. The names and the rotations are those of the paper.
struct siphash_state {
  std::uint64_t v0, v1, v2, v3;

  [[gnu::always_inline]] void round() {
    v0 += v1;
    v2 += v3;
    v1 = std::rotl(v1, 13) ^ v0;
    v3 = std::rotl(v3, 16) ^ v2;
    v0 = std::rotl(v0, 32) + v3;
    v2 += v1;
    v1 = std::rotl(v1, 17) ^ v2;
    v3 = std::rotl(v3, 21) ^ v0;
    v2 = std::rotl(v2, 32);
  }
  [[gnu::always_inline]] void absorb(std::uint64_t word) {
    v3 ^= word;
    round();
    v0 ^= word;
  }
};

}  // namespace

std::uint64_t siphash(std::uint64_t key0, std::uint64_t key1, std::string_view bytes) {
  // The constants spell "somepseudorandomlygeneratedbytes".
  siphash_state sip{key0 ^ 0x736f6d6570736575u, key1 ^ 0x646f72616e646f6du,
                    key0 ^ 0x6c7967656e657261u, key1 ^ 0x7465646279746573u};

  // Absorb the whole words, with one round for each: the 1 of SipHash-1-3.
  const auto length = bytes.size();
  while (bytes.size() >= sizeof(std::uint64_t)) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data(), sizeof word);
    sip.absorb(word);
    bytes.remove_prefix(sizeof word);
  }

  // The last word holds the remaining bytes, and the length in its top byte.
  auto last = std::uint64_t{length} << 56;
  for (std::size_t i = 0; i < bytes.size(); ++i)
    last |= std::uint64_t{static_cast<unsigned char>(bytes[i])} << (8 * i);
  sip.absorb(last);

  // Finish with three rounds: the 3 of SipHash-1-3.
  sip.v2 ^= 0xff;
  for (int i = 0; i < 3; ++i) sip.round();
  return sip.v0 ^ sip.v1 ^ sip.v2 ^ sip.v3;
}

void seed_keyed_hash(random_source& random) {
  // Drawn once and never freed, because each hasher keeps a pointer to its key.
  static const auto& secret =
      *new std::array{random.next(), random.next(), random.next(), random.next()};
  current_hash_secret.store(secret.data(), std::memory_order_release);
}

keyed_hash::keyed_hash() : secret_(current_hash_secret.load(std::memory_order_acquire)) {}

}  // namespace understudy

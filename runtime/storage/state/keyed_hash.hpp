#pragma once
/// The hash function of in-memory tables that hold keys of clients. The function has a secret key,
/// so a client cannot choose keys that fall into one bucket (hash flooding).
///
/// Strings are hashed with SipHash-1-3 (Aumasson and Bernstein 2012), as in Python and Rust. A
/// seed does not protect XXH3 or std::hash, because both have collisions that hold for every seed.
///
/// The hashes differ between processes. Never store them, send them, or derive a partition or a
/// slot from them.

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace understudy {

class random_source;

/// Returns the SipHash-1-3 of `bytes` under the 128-bit key (`key0`, `key1`).
std::uint64_t siphash(std::uint64_t key0, std::uint64_t key1, std::string_view bytes);

/// Draws the process's secret key from `random`. Only the first call has an effect. A live node
/// calls this function. The simulator does not, so its tables use a constant key and its runs are
/// reproducible. Thread-safe.
void seed_keyed_hash(random_source& random);

/// A hasher for unordered containers. Keeps the key that the process had at its construction.
class keyed_hash {
 public:
  using is_transparent = void;

  keyed_hash();

  // Not noexcept, which makes libstdc++ store each hash instead of computing it again.
  std::size_t operator()(std::string_view text) const {
    return siphash(secret_[0], secret_[1], text);
  }
  /// Scrambles a number, such as a public hash. Much cheaper than the hash of a string.
  std::size_t operator()(std::uint64_t number) const {
    return fold(fold(number ^ secret_[2], secret_[3] | 1), 0x9e3779b97f4a7c15u);
  }

 private:
  static std::uint64_t fold(std::uint64_t x, std::uint64_t y) {
    const auto product = __extension__ static_cast<unsigned __int128>(x) * y;
    return static_cast<std::uint64_t>(product) ^ static_cast<std::uint64_t>(product >> 64);
  }

  const std::uint64_t* secret_;  ///< Four words that are never freed.
};

}  // namespace understudy

#include "runtime/simulation/random_stream.hpp"

#include <xxhash.h>

#include <bit>

namespace understudy::sim {

namespace {

/// Advances `state`, and returns the next output of splitmix64. The constants are those of the
/// reference implementation.
std::uint64_t splitmix(std::uint64_t& state) {
  state += 0x9e3779b97f4a7c15u;
  auto z = state;
  z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9u;
  z = (z ^ (z >> 27)) * 0x94d049bb133111ebu;
  return z ^ (z >> 31);
}

}  // namespace

random_stream::random_stream(std::uint64_t seed) {
  // Expand the seed with splitmix64, as the authors of xoshiro recommend. Similar seeds then give
  // unrelated states.
  for (auto& word : state_) word = splitmix(seed);
}

std::uint64_t random_stream::next() {
  // One step of xoshiro256**: scramble a word of the state into the result, and then advance the
  // state.
  auto& s = state_;
  const auto result = std::rotl(s[1] * 5, 7) * 9;
  const auto shifted = s[1] << 17;
  s[2] ^= s[0];
  s[3] ^= s[1];
  s[1] ^= s[2];
  s[0] ^= s[3];
  s[2] ^= shifted;
  s[3] = std::rotl(s[3], 45);
  return result;
}

duration random_stream::between(duration low, duration high) {
  if (high <= low) return low;
  const auto span = static_cast<std::uint64_t>((high - low).count());
  const auto offset = between(std::uint64_t{0}, span);
  return low + duration{static_cast<std::int64_t>(offset)};
}

bool random_stream::bernoulli(double probability) {
  if (probability <= 0) return false;
  if (probability >= 1) return true;
  // A double represents 53 bits exactly, so the comparison gives the same result in every build.
  return static_cast<double>(next() >> 11) * 0x1.0p-53 < probability;
}

random_stream seed_tree::stream(std::string_view name) const {
  return random_stream{derive(name)};
}

seed_tree seed_tree::branch(std::string_view name) const {
  // The arbitrary constant gives a branch another seed than the stream with the same name.
  return seed_tree{derive(name) ^ 0x5bf0363563a6d9e1u};
}

std::uint64_t seed_tree::derive(std::string_view name) const {
  return XXH3_64bits_withSeed(name.data(), name.size(), seed_);
}

}  // namespace understudy::sim

#pragma once
/// Deterministic random numbers for simulations: a tree of independent streams derived from one
/// seed.
///
/// Each consumer, such as a link, a disk, a node or the fault plan, draws from a separate named
/// stream. An additional draw by one consumer therefore does not change the numbers of any other
/// consumer.
///
/// Source: xoshiro256** and splitmix64 (Blackman and Vigna 2018).

#include "runtime/core/time.hpp"
#include "runtime/ports/random.hpp"

#include <array>
#include <cstdint>
#include <string_view>

namespace understudy::sim {

class random_stream final : public random_source {
 public:
  explicit random_stream(std::uint64_t seed);

  std::uint64_t next() override;
  std::uint64_t secret() override { return next(); }
  using random_source::between;
  /// Returns a uniformly distributed duration in [low, high].
  duration between(duration low, duration high);
  /// Returns true with the given probability. Consumes a random number only if the probability is
  /// strictly between 0 and 1.
  bool bernoulli(double probability);

 private:
  std::array<std::uint64_t, 4> state_;
};

class seed_tree {
 public:
  explicit seed_tree(std::uint64_t seed) : seed_(seed) {}

  std::uint64_t seed() const { return seed_; }
  /// Returns a new random number stream for the consumer `name`. The same seed and name always give
  /// the same sequence.
  random_stream stream(std::string_view name) const;
  /// Returns a child seed_tree for `name`, whose random number streams are independent of the
  /// streams of this tree.
  seed_tree branch(std::string_view name) const;

 private:
  std::uint64_t derive(std::string_view name) const;

  std::uint64_t seed_;
};

}  // namespace understudy::sim

#pragma once
/// The random decisions of one run, each a named switch (swarm testing; Groce et al., 2012).
///
/// A run in which everything is on finds few faults, because features suppress each other: a node
/// that keeps crashing never builds up a queue. Each seed therefore switches about half of them
/// off. Every switch has its own stream of random numbers, so the shrinker can turn one switch off
/// without changing the others.

#include "runtime/simulation/random_stream.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

namespace understudy::swarm {

using std::chrono_literals::operator""s;
using std::chrono_literals::operator""ms;
using std::chrono_literals::operator""us;
using names = std::vector<std::string>;

/// Returns a random element of `values`, which must not be empty.
template <class T>
T one_of(sim::random_stream& random, const std::vector<T>& values) {
  return values[random.next() % values.size()];
}

class choices {
 public:
  /// If `only` is set, all switches that it does not list are off.
  explicit choices(std::uint64_t seed, std::optional<names> only = {})
      : seeds_(seed), only_(std::move(only)) {}

  /// Returns true if the switch `name` is on.
  bool on(const std::string& name, double probability = 0.5) {
    if (!stream("switch " + name).bernoulli(probability)) return false;
    if (only_ && std::ranges::count(*only_, name) == 0) return false;
    if (std::ranges::count(switched_on_, name) == 0) switched_on_.push_back(name);
    return true;
  }
  /// Returns one of `values` if the switch `name` is on, and otherwise `usual`.
  template <class T>
  T pick(const std::string& name, T usual, const std::vector<T>& values, double probability = 0.5) {
    auto random = stream(name);
    return on(name, probability) ? one_of(random, values) : usual;
  }

  sim::random_stream stream(const std::string& name) const {
    return seeds_.stream("swarm " + name);
  }
  std::uint64_t seed() const { return seeds_.seed(); }
  const names& switched_on() const { return switched_on_; }

 private:
  sim::seed_tree seeds_;
  std::optional<names> only_;
  names switched_on_;
};

}  // namespace understudy::swarm

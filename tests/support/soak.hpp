#pragma once
/// The difference between `make test` and `make soak`, which sets the environment variable
/// UNDERSTUDY_SOAK. A soak runs all seeds of each long sweep, and all variants of each slow test
/// with real processes. The mutation tests set the variable too.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <vector>

namespace understudy::test {

inline bool is_soak() {
  const auto* value = std::getenv("UNDERSTUDY_SOAK");
  return value != nullptr && *value != '\0';
}

/// Returns `seeds` in a soak, and otherwise a tenth as many, but at least two. A check that needs
/// all seeds, such as a check of coverage, must ask is_soak().
inline std::uint64_t soak_seeds(std::uint64_t seeds) {
  return is_soak() ? seeds : std::max<std::uint64_t>(seeds / 10, 2);
}

/// Returns the parameters of a test: `always`, followed in a soak by `further`.
template <class T>
std::vector<T> soak_variants(std::vector<T> always, const std::vector<T>& further) {
  if (is_soak()) always.insert(always.end(), further.begin(), further.end());
  return always;
}

}  // namespace understudy::test

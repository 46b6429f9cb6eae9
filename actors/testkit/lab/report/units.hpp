#pragma once
/// Unit conversions for the reports of `lab compare`.

#include "runtime/ports/clock.hpp"

#include <cstdint>

namespace understudy::compare {

inline double to_ms(duration d) {
  return std::chrono::duration<double, std::milli>(d).count();
}
inline double to_seconds(duration d) {
  return std::chrono::duration<double>(d).count();
}
inline double percent(std::uint64_t part, std::uint64_t total) {
  return total == 0 ? 0 : 100 * static_cast<double>(part) / static_cast<double>(total);
}

}  // namespace understudy::compare

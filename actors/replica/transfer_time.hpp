#pragma once
/// How much longer a large request may take: both its client and who executes it wait so much more.

#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>

namespace understudy {

/// What a link of 2 MB/s takes to carry so much. A request is not sent again, nor given up, for
/// being long: copies of it would fill the same link.
constexpr duration transfer_time(std::size_t bytes) {
  return std::chrono::nanoseconds{500} * static_cast<std::int64_t>(bytes);
}

}  // namespace understudy

#pragma once
/// Computes the extra time allowed for transferring a large request. Both clients and replicas add
/// this time to their timeouts.

#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>

namespace understudy {

/// Returns the time to send `bytes` over a 2 MB/s link. Extending timeouts by this time prevents a
/// request from being retried or abandoned only because of its size. Retries would congest the same
/// link.
constexpr duration transfer_time(std::size_t bytes) {
  return std::chrono::nanoseconds{500} * static_cast<std::int64_t>(bytes);
}

}  // namespace understudy

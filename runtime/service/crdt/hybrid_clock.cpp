#include "runtime/service/crdt/hybrid_clock.hpp"

#include <algorithm>

namespace understudy::crdt {

hlc_timestamp hybrid_clock::next(std::int64_t now_ms) {
  const auto ms_max = timestamp_max.ms();
  const hlc_timestamp wall{static_cast<std::uint64_t>(std::clamp<std::int64_t>(now_ms, 0, ms_max))
                           << 16};
  last_ = std::min(std::max(wall, hlc_timestamp{last_.value + 1}), timestamp_max);
  return last_;
}

void hybrid_clock::observe(hlc_timestamp timestamp) {
  last_ = std::max(last_, std::min(timestamp, timestamp_max));
}

}  // namespace understudy::crdt

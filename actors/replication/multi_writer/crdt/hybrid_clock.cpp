#include "actors/replication/multi_writer/crdt/hybrid_clock.hpp"

#include <algorithm>

namespace understudy::crdt {

hlc_timestamp hybrid_clock::next(std::int64_t now_ms) {
  // The wall clock fills the upper bits. It is clamped, because a faulty clock may return anything.
  constexpr int logical_counter_bits = 16;
  const auto wall_ms = std::clamp<std::int64_t>(now_ms, 0, timestamp_max.ms());
  const hlc_timestamp wall{static_cast<std::uint64_t>(wall_ms) << logical_counter_bits};

  // While the wall clock is behind the last timestamp, the logical counter keeps the order.
  const hlc_timestamp successor{last_.value + 1};
  last_ = std::min(std::max(wall, successor), timestamp_max);
  return last_;
}

void hybrid_clock::observe(hlc_timestamp timestamp) {
  last_ = std::max(last_, std::min(timestamp, timestamp_max));
}

}  // namespace understudy::crdt

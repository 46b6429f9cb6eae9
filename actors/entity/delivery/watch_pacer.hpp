#pragma once
/// Limits the work of the watch hub, so that watchers cannot take the CPU from writes. Reads no
/// clock.

#include "runtime/core/token_bucket.hpp"

#include <algorithm>

namespace understudy::entities {

class watch_pacer {
 public:
  /// What one finished read has caused.
  struct read_work {
    std::size_t notified = 0;  ///< The number of watchers that have taken the result.
    std::size_t bytes = 0;     ///< The size of the reply, or of its events if those are larger.
  };

  /// Returns how long the next batch of reads must wait for the hub's rate limit.
  duration delay(time_point now) const { return rate_limit_.delay(now); }
  void charge_reads(std::size_t count, time_point now) {
    rate_limit_.consume(times(cost_per_item, count), now);
  }
  void charge_result(const read_work& work, time_point now) {
    rate_limit_.consume(times(cost_per_item, work.notified) + times(cost_per_byte, work.bytes),
                        now);
  }

  /// Returns the pauses of an entity after a pass over its reads, and after a result.
  static duration pause_after_pass(std::size_t reads) { return times(microseconds{5}, reads); }
  static duration pause_after_result(const read_work& work) {
    return times(microseconds{250}, work.notified);
  }
  /// Returns the rests that a group earns by a query's reply, and by a poll outside the rate limit.
  static duration rest_for_query(const read_work& work) { return times(duration{100}, work.bytes); }
  static duration rest_for_poll() { return cost_per_item; }

  /// Returns the pause of a read that has failed, or that another node has served.
  static duration pause_of_poll(bool has_failed) { return milliseconds{has_failed ? 250 : 100}; }
  /// Returns the pause of a read that limits the time spent on encoding its results.
  static duration pause_for_encoding(const read_work& work) {
    return work.notified > 0 ? times(microseconds{1}, work.bytes) : duration{};
  }

 private:
  using microseconds = std::chrono::microseconds;
  using milliseconds = std::chrono::milliseconds;
  /// The share of the hub's rate that one read or one notification uses.
  static constexpr duration cost_per_item = microseconds{200};
  static constexpr duration cost_per_byte{10};

  static duration times(duration unit, std::size_t count) {
    return unit * static_cast<std::int64_t>(count);
  }

  token_bucket rate_limit_{milliseconds{500}};  ///< Allows a burst of 2,500 items.
};

}  // namespace understudy::entities

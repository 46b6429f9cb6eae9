#pragma once
/// A hybrid logical clock (Kulkarni et al. 2014) that timestamps the entries of multi-writer
/// replication.
///
/// Each new timestamp is greater than all timestamps that the clock has issued or observed.
/// Timestamps only select the winner among concurrent versions of a record. Whether one version
/// replaces another is decided by version vectors (see records.hpp). The clock never reads the
/// system time: the caller passes the time in.

#include <compare>
#include <cstdint>

namespace understudy::crdt {

/// A hybrid logical clock timestamp: milliseconds since 1970 in the upper 48 bits, and a logical
/// counter in the lower 16 bits.
struct hlc_timestamp {
  std::uint64_t value = 0;

  constexpr std::int64_t ms() const { return static_cast<std::int64_t>(value >> 16); }
  friend constexpr auto operator<=>(const hlc_timestamp&, const hlc_timestamp&) = default;
};

class hybrid_clock {
 public:
  /// The largest timestamp that the clock issues: the middle of the 64-bit range (the year 6429).
  /// All nodes advance to the highest timestamp that they observe, so without this limit one faulty
  /// wall clock could make every node's clock overflow.
  static constexpr hlc_timestamp timestamp_max{std::uint64_t{1} << 63};

  /// Returns the timestamp for a new entry. The result is greater than all earlier timestamps,
  /// unless the clock has reached timestamp_max. `now_ms` is the wall clock time in milliseconds
  /// since 1970, and may jump in either direction.
  hlc_timestamp next(std::int64_t now_ms);
  /// Advances the clock to the timestamp of an entry that was received from a peer or recovered
  /// from the log.
  void observe(hlc_timestamp timestamp);
  /// Returns the highest timestamp that the clock has issued or observed.
  hlc_timestamp last() const { return last_; }

 private:
  hlc_timestamp last_;
};

}  // namespace understudy::crdt

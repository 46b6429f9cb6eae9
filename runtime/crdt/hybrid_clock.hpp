#pragma once
/// Stamps of entries: a hybrid logical clock (Kulkarni et al. 2014).
///
/// A stamp is larger than all that its writer had made or heard of. So it tells, of versions that
/// were written without knowing each other, which one is the newer; between a version and its
/// successor it decides nothing (see records.hpp). Pure: who asks gives the time.

#include <compare>
#include <cstdint>

namespace understudy::crdt {

/// Milliseconds since 1970 in the upper 48 bits, a counter in the lower 16.
struct hlc_timestamp {
  std::uint64_t value = 0;

  constexpr std::int64_t ms() const { return static_cast<std::int64_t>(value >> 16); }
  friend constexpr auto operator<=>(const hlc_timestamp&, const hlc_timestamp&) = default;
};

class hybrid_clock {
 public:
  /// No stamp is made beyond the middle of the range (the year 6429): one wrong clock, whose stamps
  /// all others go on from, could else bring everybody to the end, where none is larger.
  static constexpr hlc_timestamp timestamp_max{std::uint64_t{1} << 63};

  /// For an entry that is being made. Larger than any before; the same again only at
  /// last_possible. `now_ms`: wall time, in milliseconds since 1970; it may jump.
  hlc_timestamp next(std::int64_t now_ms);
  /// Of an entry that came, or that is read back from the log after a start.
  void observe(hlc_timestamp timestamp);
  /// The largest that was made or heard of.
  hlc_timestamp last() const { return last_; }

 private:
  hlc_timestamp last_;
};

}  // namespace understudy::crdt

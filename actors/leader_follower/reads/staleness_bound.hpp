#pragma once
/// How new a replica's state is known to be, for reads that it answers itself. Pure.
///
/// A replica asks its leader how far the group is. The leader answers with an index once its
/// leadership was confirmed after the question came. So whoever has applied that index has
/// all that was committed when the question was asked, by the asker's own clock: no clock of
/// another node counts. What was learnt stays true whoever leads later.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/service/read_policy.hpp"

#include <deque>
#include <optional>

namespace understudy {

/// All that was committed at `as_of` is in entries up to `index`. The group's time was `time_ms`
/// when the leader said so; 0: not known.
struct read_index_sample {
  time_point as_of;
  log_index index;
  std::int64_t time_ms = 0;
};

class staleness_bound {
 public:
  /// Points may come in any order.
  void add(const read_index_sample& sample, log_index applied);
  /// To be called when more is applied.
  void on_applied(log_index applied);

  /// The state has all that was committed then; nullopt: not known.
  std::optional<time_point> as_of() const { return as_of_; }
  /// The group's time then.
  std::int64_t time_ms() const { return time_ms_; }
  /// The newest point known, reached or not.
  std::optional<time_point> latest_sample_time() const;

 private:
  static constexpr std::size_t unapplied_max = 64;
  std::optional<time_point> as_of_;
  std::int64_t time_ms_ = 0;
  std::deque<read_index_sample> unapplied_;  ///< not reached yet, by time and by index
};

/// What a read that waits needs: a state as of that time or later; nullopt: any.
std::optional<time_point> required_as_of(const read_policy& policy, time_point arrived_at);

/// `applied`: what the state has, if it is exact (else none).
bool can_serve_read(const read_policy& policy, time_point arrived_at, log_index applied,
                    std::optional<time_point> as_of);

}  // namespace understudy

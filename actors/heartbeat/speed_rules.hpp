#pragma once
/// Decides which nodes are much slower than their peers (gray failures; Huang et al., 2017). Pure:
/// no actor, clock or I/O.
///
/// Load also makes a node look slow, but would follow the leadership to the next node. Each time is
/// therefore a range: the high end was measured, and the low end remains after subtracting the
/// delay that load can explain. The rule: **a node is slow if the low end of one of its times is
/// much slower than the high end that a majority of the nodes achieves.** Without a fast majority,
/// every leader would wait for a slow node anyway.
///
/// A node that has recovered still counts as slow for a hold-down time, which doubles with each
/// relapse, as in BGP's route flap damping (RFC 2439).

#include "runtime/node/cluster/speed_table.hpp"
#include "runtime/ports/disk.hpp"

#include <array>
#include <deque>
#include <map>
#include <optional>
#include <vector>

namespace understudy {

/// Returns true if `time` is a multiple of `other`, and a client would notice the difference.
bool is_much_slower(duration time, duration other);

struct time_range {
  duration low{};
  duration high{};  ///< 0 if nothing has been measured.

  bool is_measured() const { return high > duration{}; }
};

/// The times of one link, or of a node. A node has the times of the links to its nearest majority.
struct node_times {
  time_range sync = {};
  /// The time that slow round trips take longer than the fastest. TCP turns packet loss into
  /// jitter.
  time_range jitter = {};
  time_range round_trip = {};  ///< The fastest round trip, which shows the distance.
};

/// Returns the times that `count` of `all` achieve. A time that fewer have measured stays empty.
node_times times_achieved_by(std::size_t count, const std::vector<node_times>& all);

/// Summarizes the round trips of one link in blocks. A low end must occur in two consecutive
/// blocks, so that neither a short outage nor a change of the distance counts as jitter.
///
/// On a link that loses many packets, TCP backs off, and every heartbeat of a block may wait for
/// seconds. That is no distance, and a longer timeout would not help. The distance is therefore the
/// fastest round trip since the last block without a retransmission (LEDBAT's base delay).
class link_meter {
 public:
  static constexpr std::size_t block_samples = 32;

  /// Records the round trip of a heartbeat, of which load can explain `own_delay`. The `lost`
  /// heartbeats before it count as if TCP had retransmitted them.
  void add(duration round_trip, duration own_delay, std::uint64_t lost);
  node_times times() const;
  /// Returns the round trip that a request should expect, or 0. Follows a steep rise sooner than
  /// times() does.
  duration expected_round_trip() const;
  /// Returns the jitter that neither load nor a single pause explains, or nullopt until the first
  /// block is full.
  std::optional<duration> lasting_jitter() const;

 private:
  void add_sample(time_range sample);

  std::vector<time_range> samples_;
  std::array<node_times, 2> blocks_;
  duration distance_ = duration::max();
  std::deque<duration> recent_;
  duration rise_{};  ///< The last round trip that was much slower than the blocks.
  std::size_t rise_samples_left_ = 0;
};

/// Summarizes the syncs that a node performs anyway, so that an idle node writes nothing.
///
/// The written bytes explain the time that they need at the disk's bandwidth. That bandwidth is at
/// least the highest rate that a sync without a noticeable delay has reached.
class sync_meter {
 public:
  /// Takes the disk's counters. Call at least once per second.
  void add(const disk_activity& total, time_point now);
  time_range time() const;

 private:
  disk_activity counted_;
  time_point counted_at_;
  double proven_rate_ = 0;   ///< In bytes per second, or 0 if every sync has been slow.
  double carried_load_ = 0;  ///< The most bytes per second that were written without a delay.
  std::array<time_range, 3> seconds_;  ///< The mean sync time of the last seconds with a sync.
};

/// Tells from the sync times that a node reports whether load keeps its disk busy.
class disk_load_meter {
 public:
  /// Takes the latest report, and returns the sync time if load explains it. Returns 0 once the
  /// reports have stopped changing, because a disk that hangs keeps its last times.
  duration update(time_range sync, time_point now);

 private:
  duration high_{};
  time_point changed_at_;
};

/// Estimates the delay that a node's own traffic can explain. The bandwidth is unknown, but is at
/// least the highest rate that the links have carried without a delay.
class traffic_meter {
 public:
  explicit traffic_meter(duration backlog_max) : backlog_max_(backlog_max) {}

  void add(std::uint64_t sent_bytes, duration elapsed);
  /// Call once per link_meter::block_samples heartbeats, with the current times.
  void end_block(const node_times& own, const node_times& majority);
  /// Returns the time for which the traffic would still occupy links of that bandwidth.
  duration backlog() const { return backlog_; }

 private:
  duration backlog_max_;
  duration backlog_{};
  double proven_rate_ = 125'000;  ///< In bytes per second. Any working link carries 1 Mbit/s.
  double previous_rate_ = 0;
  double block_bytes_ = 0;
  std::chrono::duration<double> block_length_{};
};

/// Applies the rule, and remembers the relapses of each node.
class speed_judge {
 public:
  explicit speed_judge(duration first_hold) : first_hold_(first_hold) {}

  /// Returns the flags of all `nodes`, as seen from `self`. A node that is down has empty times.
  std::map<node_id, node_speed> judge(const std::map<node_id, node_times>& nodes, node_id self,
                                      time_point now);
  /// Returns the times that a majority has achieved at the last call of judge().
  const node_times& majority() const { return majority_; }

 private:
  struct hold_down {
    duration length{};
    time_point until = time_point::min();
  };
  struct node_holds {
    hold_down impaired;
    hold_down distant;
  };

  bool update(hold_down& hold, bool is_slow, bool may_be_slow, time_point now) const;

  duration first_hold_;
  node_times majority_;
  std::map<node_id, node_holds> holds_;
};

/// The rule for each of the three times. Each function returns false if `other` lacks that time.
bool has_slower_disk(const node_times& node, const node_times& other);
bool has_lossier_links(const node_times& node, const node_times& other);
bool has_longer_links(const node_times& node, const node_times& other);

}  // namespace understudy

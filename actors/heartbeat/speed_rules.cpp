// The first half of this file is the rule that compares nodes, and the second half has the meters
// that produce the times for it.
//
// Every time is a time_range. Its `high` end was measured, and its `low` end is the part that load
// cannot explain. The rule compares a node's low end with the majority's high end, so that any
// doubt favors the node. A node is *impaired* if its disk is slow or its links are lossy, and
// *distant* if its round trips are long.
#include "actors/heartbeat/speed_rules.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

constexpr int much_slower_factor = 4;
/// Exceeds a seek of a hard disk and a time slice of the kernel's scheduler.
constexpr std::chrono::milliseconds much_slower_margin{25};
/// The shortest time after which Linux retransmits a TCP segment.
constexpr std::chrono::milliseconds tcp_retransmission_min{200};
/// A block proves jitter if an eighth of its samples is late.
constexpr std::size_t late_samples_min = link_meter::block_samples / 8;
/// The longest hold-down time, as a multiple of the first.
constexpr int hold_growth_max = 64;
/// The least value of a measured time, because 0 means that nothing has been measured.
constexpr duration measured_time_min = std::chrono::microseconds{1};

constexpr std::array all_node_times{&node_times::sync, &node_times::jitter,
                                    &node_times::round_trip};

time_range enclosing_range(time_range a, time_range b) {
  return {std::min(a.low, b.low), std::max(a.high, b.high)};
}

/// Returns the times by which a slow node must show that it has recovered (hysteresis). They are
/// doubled, and the links are judged by their high ends. The disk is judged by its low end, which
/// drops to 0 when the disk is idle, because an idle disk has no way to show a recovery.
node_times pessimistic_times(node_times times) {
  times.sync.low *= 2;
  times.jitter.low = 2 * times.jitter.high;
  times.round_trip.low = 2 * times.round_trip.high;
  return times;
}

bool is_impaired_beside(const node_times& node, const node_times& other) {
  return has_slower_disk(node, other) || has_lossier_links(node, other);
}

}  // namespace

bool is_much_slower(duration time, duration other) {
  return time > much_slower_factor * other + much_slower_margin;
}

bool has_slower_disk(const node_times& node, const node_times& other) {
  return other.sync.is_measured() && is_much_slower(node.sync.low, other.sync.high);
}

/// A long link may vary by a few round trips, which is the cost of an occasional fast retransmit.
bool has_lossier_links(const node_times& node, const node_times& other) {
  return other.jitter.is_measured() &&
         is_much_slower(node.jitter.low, other.jitter.high + node.round_trip.high);
}

bool has_longer_links(const node_times& node, const node_times& other) {
  return other.round_trip.is_measured() &&
         is_much_slower(node.round_trip.low, other.round_trip.high);
}

node_times times_achieved_by(std::size_t count, const std::vector<node_times>& all) {
  node_times achieved;
  std::vector<time_range> measured;
  // Treat each of the three times by itself, and leave out the nodes that have not measured it.
  for (const auto time : all_node_times) {
    measured.clear();
    for (const auto& each : all)
      if ((each.*time).is_measured()) measured.push_back(each.*time);
    if (count == 0 || measured.size() < count) continue;

    // The value that `count` nodes achieve is the count-th smallest, for each end of the range.
    for (const auto end : {&time_range::low, &time_range::high}) {
      std::ranges::sort(measured, {}, end);
      (achieved.*time).*end = measured[count - 1].*end;
    }
  }
  return achieved;
}

std::map<node_id, node_speed> speed_judge::judge(const std::map<node_id, node_times>& nodes,
                                                 node_id self, time_point now) {
  std::erase_if(holds_, [&](const auto& each) { return !nodes.contains(each.first); });

  // The yardstick is what a majority achieves.
  std::vector<node_times> all;
  for (const auto& each : nodes) all.push_back(each.second);
  majority_ = times_achieved_by(all.size() / 2 + 1, all);

  const auto& own = nodes.at(self);
  std::map<node_id, node_speed> speeds;
  for (const auto& [node, times] : nodes) {
    // The measured times start a hold-down, and the pessimistic times prolong it.
    const auto worst = pessimistic_times(times);
    auto& speed = speeds[node];
    speed.is_impaired = update(holds_[node].impaired, is_impaired_beside(times, majority_),
                               is_impaired_beside(worst, majority_), now);
    speed.is_distant = update(holds_[node].distant, has_longer_links(times, majority_),
                              has_longer_links(worst, majority_), now);

    // Note whether this node would gain by handing its leadership to `node`. That is so if this
    // node is slow in one of the three times, and `node` is much faster in that same time.
    for (const auto is_slower : {has_slower_disk, has_lossier_links, has_longer_links})
      speed.is_much_faster |= is_slower(own, majority_) && is_slower(own, times);
  }
  return speeds;
}

/// Updates the hold-down `hold`, and returns true while the node counts as slow. `is_slow` starts a
/// hold-down, and the weaker evidence `may_be_slow` only prolongs one.
bool speed_judge::update(hold_down& hold, bool is_slow, bool may_be_slow, time_point now) const {
  const auto longest = hold_growth_max * first_hold_;
  const bool is_held = now < hold.until;

  // A relapse doubles the hold-down time, unless the node has been well for long.
  if (is_slow && !is_held) {
    const bool is_relapse = now < hold.until + longest;
    hold.length = is_relapse ? backoff{first_hold_, longest}.next(hold.length) : first_hold_;
  }

  // The hold-down time counts from the last moment at which the node was not clearly fast.
  if (is_slow || (is_held && may_be_slow)) hold.until = now + hold.length;
  return now < hold.until;
}

void link_meter::add(duration round_trip, duration own_delay, std::uint64_t lost) {
  const time_range sample{std::max(round_trip - own_delay, duration{}),
                          std::max(round_trip, measured_time_min)};
  // Count each lost heartbeat as a sample that TCP had to retransmit. Add too few of them to prove
  // jitter by themselves, because a single gap of any length is an outage, and no lossy link.
  for (auto left = std::min<std::uint64_t>(lost, late_samples_min - 1); left > 0; --left)
    add_sample({std::max(round_trip + tcp_retransmission_min - own_delay, duration{}),
                sample.high + tcp_retransmission_min});
  add_sample(sample);

  // A block takes long to fill, so watch the latest samples for a steep rise, which expires again.
  if (rise_samples_left_ > 0) {
    --rise_samples_left_;
    if (rise_samples_left_ == 0) rise_ = {};
  }
  recent_.push_back(sample.high);
  if (recent_.size() < block_samples / 4) return;
  const auto fastest = std::ranges::min(recent_);
  recent_.pop_front();

  // It is a rise only if even the fastest of these samples is much slower than usual.
  const auto usual = times().round_trip;
  if (usual.is_measured() && !is_much_slower(fastest, usual.high)) return;
  rise_ = fastest;
  // Keep the rise for two blocks. Requests now avoid the link, so a narrow link drains and looks
  // fast again, and would otherwise attract the requests back at once.
  rise_samples_left_ = usual.is_measured() ? 2 * block_samples : 1;
}

/// Adds `sample` to the current block, and summarizes the block once it is full.
void link_meter::add_sample(time_range sample) {
  samples_.push_back(sample);
  if (samples_.size() < block_samples) return;

  // The high ends. Only a block without a retransmission may raise the distance. The slowest sample
  // is left out as an outlier.
  node_times block;
  std::ranges::sort(samples_, {}, &time_range::high);
  const auto shortest = samples_.front().high;
  const auto second_longest = samples_[block_samples - 2].high;
  const bool is_steady = second_longest - shortest < tcp_retransmission_min;
  distance_ = is_steady ? shortest : std::min(distance_, shortest);
  block.round_trip.high = distance_;
  block.jitter.high = std::max(second_longest - distance_, measured_time_min);

  // The low ends use other percentiles, so that equally lossy links rarely differ by chance.
  std::ranges::sort(samples_, {}, &time_range::low);
  // The median, so that one short burst of traffic does not excuse the whole block.
  block.round_trip.low = std::min(samples_[block_samples / 2].low, distance_);
  const auto late = samples_[block_samples - late_samples_min].low;
  block.jitter.low = std::max(late - distance_, duration{});

  blocks_ = {blocks_[1], block};
  samples_.clear();
}

node_times link_meter::times() const {
  return {.jitter = enclosing_range(blocks_[0].jitter, blocks_[1].jitter),
          .round_trip = enclosing_range(blocks_[0].round_trip, blocks_[1].round_trip)};
}

duration link_meter::expected_round_trip() const {
  return std::max(rise_, times().round_trip.high);
}

std::optional<duration> link_meter::lasting_jitter() const {
  const auto& [older, newer] = blocks_;
  if (!newer.jitter.is_measured()) return std::nullopt;
  return older.jitter.is_measured() ? times().jitter.low : newer.jitter.low;
}

void traffic_meter::add(std::uint64_t sent_bytes, duration elapsed) {
  // The backlog grows by the time that the bytes need, and shrinks by the time that has passed.
  const auto bytes = static_cast<double>(sent_bytes);
  const auto needed =
      std::chrono::duration_cast<duration>(std::chrono::duration<double>{bytes / proven_rate_});
  backlog_ = std::clamp(backlog_ + needed - elapsed, duration{}, backlog_max_);
  block_bytes_ += bytes;
  block_length_ += elapsed;
}

/// The measured times lag by up to a block. If they show no delay, they therefore prove only that
/// the links have carried the rate of the previous block.
void traffic_meter::end_block(const node_times& own, const node_times& majority) {
  // Traffic that has caused no delay proves that the links can carry its rate.
  const bool has_no_jitter = own.jitter.is_measured() && own.jitter.high <= much_slower_margin;
  if (has_no_jitter && !is_much_slower(own.round_trip.high, majority.round_trip.high)) {
    proven_rate_ = std::max(proven_rate_, previous_rate_);
    backlog_ = {};
  }

  previous_rate_ = block_bytes_ / block_length_.count();
  block_bytes_ = 0;
  block_length_ = {};
}

void sync_meter::add(const disk_activity& total, time_point now) {
  // A short burst may only reach a cache, so no disk is expected to sustain more.
  constexpr double rate_max = 10e6;
  constexpr double page_bytes = 4096;  // The least that a sync writes.
  constexpr std::chrono::seconds idle_after{10};

  // A sample needs a second and a sync. An idle disk loses its low end, because old times must not
  // keep it slow forever.
  const auto syncs = static_cast<std::int64_t>(total.syncs - counted_.syncs);
  if (syncs == 0 && now - counted_at_ > idle_after) seconds_.back().low = {};
  if (syncs == 0 || now - counted_at_ < std::chrono::seconds{1}) return;

  // Fast syncs prove the disk's bandwidth, and that it can carry this load.
  const auto elapsed = total.sync_time - counted_.sync_time;
  const auto bytes = static_cast<double>(total.written_bytes - counted_.written_bytes);
  const auto load = bytes / std::chrono::duration<double>{now - counted_at_}.count();
  const auto mean = std::max(elapsed / syncs, measured_time_min);
  if (mean <= much_slower_margin) {
    const auto bytes_per_sync = std::max(bytes / static_cast<double>(syncs), page_bytes);
    proven_rate_ =
        std::max(proven_rate_, bytes_per_sync / std::chrono::duration<double>{mean}.count());
    carried_load_ = std::max(carried_load_, load);
  }

  // The low end is the sync time that the written bytes do not explain. Normally, assume `rate_max`
  // for that. Assume the disk's lower proven rate only if the load is far above any that the disk
  // has carried without a delay. Otherwise a slow sync is the fault of the disk.
  const bool may_be_saturated = proven_rate_ > 0 && load > 2 * carried_load_;
  const auto rate = may_be_saturated ? std::min(proven_rate_, rate_max) : rate_max;
  const auto own_delay =
      std::chrono::duration_cast<duration>(std::chrono::duration<double>{bytes / rate});
  const auto unexplained = std::max(elapsed - own_delay, duration{}) / syncs;
  seconds_ = {seconds_[1], seconds_[2], time_range{unexplained, mean}};
  counted_ = total;
  counted_at_ = now;
}

time_range sync_meter::time() const {
  return enclosing_range(seconds_[0], enclosing_range(seconds_[1], seconds_[2]));
}

/// `sync.high` is the longest of a sync_meter's three samples. Taking a sample needs one second, or
/// one sync if that is longer.
duration disk_load_meter::update(time_range sync, time_point now) {
  if (sync.high != high_) {
    high_ = sync.high;
    changed_at_ = now;
  }

  // A working disk replaces all three samples within four times that long. If the value stays the
  // same for longer, the disk may hang.
  const bool is_current =
      now - changed_at_ < 4 * std::max<duration>(high_, std::chrono::seconds{1});
  // Load explains the sync time only if the low end is 0.
  return is_current && sync.low == duration{} ? sync.high : duration{};
}

}  // namespace understudy

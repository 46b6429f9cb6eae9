// Which peers get this replica's entries and questions at once, and which a little later.
#include "actors/multi_writer/anti_entropy.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// After that, who is not among the first gets what the first have got at once.
constexpr duration deferred_send_delay = std::chrono::milliseconds{4};
/// Leaderless: they wait so long while writes go on and the first ones acknowledge them.
constexpr duration deferred_send_delay_max = std::chrono::milliseconds{20};
/// Where all lead, so many frames go at once in that time. What comes then, and no client waits
/// for, goes together: each frame costs as much, however little is in it. Fewer would make more
/// writes collide.
constexpr unsigned immediate_frames_max = 4;

}  // namespace

/// Only while the first ones and this replica are a majority that can answer and write.
bool anti_entropy::is_deferred(const peer& to) const {
  if (!group_.strict || to.preferred || !serving_) return false;
  const auto able = [this](const peer& each) {
    return each.preferred && is_reachable(each) && each.serving && each.tail_settled &&
           !each.suspected && !each.disk_full && !each.rolled_back;
  };
  const auto first = static_cast<std::size_t>(std::ranges::count_if(peers_, able));
  return first + 1 >= group_.majority();
}

void anti_entropy::send_local_entries(peer& to, bool ack_requested) {
  const bool lingers =
      !group_.strict && !ack_requested && recent_frame_count_ > immediate_frames_max;
  if (!lingers && !is_deferred(to)) return send_missing_entries(to, to.local_stream, ack_requested);
  const auto origin = store_.origin();
  const bool lacks = to.durable_vector[origin] < store_.records().applied()[origin];
  if (lacks && to.local_stream.next <= last_local_index_) schedule_deferred_send();
}

void anti_entropy::count_frame() {
  const auto now = self_.now();
  if (now - frame_window_start_ >= deferred_send_delay) {
    frame_window_start_ = now;
    recent_frame_count_ = 0;
  }
  ++recent_frame_count_;
}

void anti_entropy::schedule_deferred_send() {
  if (std::exchange(deferred_send_scheduled_, true)) return;
  self_.after(deferred_send_delay,
              [this, before = progress_snapshot{round_, last_local_index_, majority_index_}] {
                deferred_send_scheduled_ = false;
                send_deferred(before);
              });
}

/// Sends the deferred entries and rounds. `before` is this replica's progress `deferred_send_delay`
/// ago.
void anti_entropy::send_deferred(const progress_snapshot& before) {
  const auto open = [this](std::uint64_t round) {
    return group_.strict && reply_count(round) + 1 < group_.majority();
  };
  const bool round_open = open(before.round);
  const bool steady = group_.strict && !round_open && last_local_index_ > before.newest &&
                      majority_index() > before.majority_index;
  for (auto& each : peers_) {
    if (steady && self_.now() - each.local_stream.sent_at < deferred_send_delay_max)
      send_local_entries(each);
    else
      send_missing_entries(each, each.local_stream, group_.strict);
    if (round_open && !each.preferred) send_status(each);
  }
  if (!round_open && open(round_)) schedule_deferred_send();
}

anti_entropy::progress anti_entropy::progress_of(const peer& remote) const {
  return {remote.acked_round, remote.durable_vector[store_.origin()]};
}

/// `later` has just said more than `before`. It had been served later than the first ones: one of
/// them that has not even got as far as `before` is slower.
void anti_entropy::promote_if_faster(peer& later, const progress& before) {
  if (later.preferred) return;
  const auto now = progress_of(later);
  const auto slower = std::ranges::find_if(peers_, [&](const peer& each) {
    const auto theirs = progress_of(each);
    return each.preferred && ((now.round > before.round && theirs.round <= before.round) ||
                              (now.entry > before.entry && theirs.entry <= before.entry));
  });
  if (slower == peers_.end()) return;
  slower->preferred = false;
  later.preferred = true;
}

}  // namespace understudy::multi_writer

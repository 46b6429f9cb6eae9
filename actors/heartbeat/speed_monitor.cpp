// The monitor works in three steps:
// 1. write() and on_heartbeat() exchange timestamps with each peer, from which the round trip
//    follows.
// 2. tick() measures this node's own load and its disk.
// 3. Every few ticks, evaluate() compares all nodes (speed_rules.hpp), and publishes the result.
//
// The *times* of a node are its sync time, its jitter and its round trip. Each is a range: `high`
// was measured, and `low` is what remains after subtracting the delay that load explains. A *block*
// is a fixed number of consecutive heartbeats (link_meter::block_samples).
#include "actors/heartbeat/speed_monitor.hpp"

#include "runtime/node/findings/notices.hpp"

#include <algorithm>

namespace understudy {

namespace {

using namespace std::chrono_literals;

constexpr auto round_trip_metric = "understudy_round_trip_seconds";
/// The first hold-down time of a slow node, in election timeouts.
constexpr int first_hold_timeouts = 10;
constexpr std::uint64_t ticks_per_evaluation = link_meter::block_samples / 4;

/// Encodes a timestamp. It wraps around after 71 minutes, which differences of timestamps survive.
std::uint32_t wrapped_micros(duration time) {
  return static_cast<std::uint32_t>(time / 1us);
}

/// Encodes a length of time, which must not wrap around.
std::uint32_t saturated_micros(duration time) {
  return wrapped_micros(std::min<duration>(time, 1h));
}

std::chrono::milliseconds whole_millis(duration time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time);
}

/// An election needs a round trip and a sync within the election timeout.
bool fits_round_trip(const timing& timeouts, duration round_trip) {
  return 2 * round_trip <= timeouts.election_timeout_min;
}

/// Returns the finding that the timeouts are too short for the round trip to `other`.
finding profile_notice(const node_context& node, node_id other, duration round_trip) {
  // Recommend the fastest profile that fits. If none does, recommend a timeout instead.
  std::string profile;
  for (const auto* name : {"wan", "lan"})
    if (fits_round_trip(*timing::profile(name), round_trip)) profile = name;
  const auto timeout = node.timing.election_timeout_min;
  const findings::long_link link{.peer = node.name_of(other),
                                 .round_trip = whole_millis(round_trip),
                                 .election_timeout = whole_millis(timeout),
                                 .fitting_profile = profile,
                                 .fitting_timeout = whole_millis(4 * round_trip)};
  if (round_trip < timeout) return findings::profile_tight({node.name}, link);
  return findings::profile_too_fast({node.name}, link);
}

}  // namespace

speed_monitor::speed_monitor(const node_context& node)
    : node_(node),
      judge_(first_hold_timeouts *
             std::max(node.timing.election_timeout_min, 2 * node.timing.heartbeat)),
      sync_gauge_(node.metrics->make_gauge("understudy_sync_time_seconds",
                                           "Recent mean duration of this node's syncs")),
      tick_due_(node.ports.clock->now()) {}

/// Returns the longest recent delay of the event loop. The lateness of the pending tick counts too,
/// because after a pause, heartbeats may be handled before that tick has measured the pause.
duration speed_monitor::loop_delay() const {
  return std::max(std::ranges::max(loop_delays_), node_.ports.clock->now() - tick_due_);
}

/// Returns the part of a round trip that this node's own load can explain: the backlog of its
/// links, and the delay of its event loop. That delay counts four times, because a frame waits for
/// the loop repeatedly: to be read, handled and written.
duration speed_monitor::own_delay() const {
  return traffic_.backlog() + 4 * loop_delay();
}

void speed_monitor::write(node_id to, message::Heartbeat::Times::Builder out) const {
  const auto now = node_.ports.clock->now();
  out.setSent(wrapped_micros(now.time_since_epoch()));

  // Echo the peer's timestamp plus the time since it arrived. The peer subtracts the echo from its
  // clock, and gets the round trip without any comparison of the two clocks.
  if (const auto found = peers_.find(to); found != peers_.end()) {
    const auto held = now - found->second.received_at;
    if (held < node_.timing.heartbeat_timeout)
      out.setEcho(found->second.sent + wrapped_micros(held));
  }

  out.setOwnDelay(saturated_micros(own_delay()));
  out.setSyncLow(saturated_micros(own_.sync.low));
  out.setSyncHigh(saturated_micros(own_.sync.high));
  out.setJitterLow(saturated_micros(own_.jitter.low));
  out.setJitterHigh(saturated_micros(own_.jitter.high));
  out.setRoundTripLow(saturated_micros(own_.round_trip.low));
  out.setRoundTripHigh(saturated_micros(own_.round_trip.high));
}

void speed_monitor::on_heartbeat(const peer& from, message::Heartbeat::Reader heartbeat) {
  if (!heartbeat.hasTimes()) return;
  const auto now = node_.ports.clock->now();
  auto& other = peers_[from.id];

  // A restarted peer starts with fresh measurements.
  if (other.incarnation != heartbeat.getIncarnation()) {
    other = {};
    other.incarnation = heartbeat.getIncarnation();
    other.first_received_at = now;
    other.round_trip_gauge = node_.metrics->make_gauge(
        round_trip_metric, "Round trip of the heartbeats to the node", {{"node", from.name}});
  }

  // Drop a heartbeat that was overtaken, and count the gap in the sequence as lost heartbeats.
  // After a long silence, any sequence is accepted, because the peer's monitor may have restarted.
  const bool continues =
      other.sequence != 0 && now - other.received_at < node_.timing.heartbeat_timeout;
  if (continues && heartbeat.getSequence() <= other.sequence) return;
  const auto lost = continues ? heartbeat.getSequence() - other.sequence - 1 : 0;

  // Keep the peer's timestamp for the echo, and its times for the verdict.
  const auto times = heartbeat.getTimes();
  other.sequence = heartbeat.getSequence();
  other.sent = times.getSent();
  other.received_at = now;
  other.reported = {{times.getSyncLow() * 1us, times.getSyncHigh() * 1us},
                    {times.getJitterLow() * 1us, times.getJitterHigh() * 1us},
                    {times.getRoundTripLow() * 1us, times.getRoundTripHigh() * 1us}};

  // Measure the round trip. The first echo may refer to the clock of this node's previous process.
  if (!continues || times.getEcho() == 0) return;
  // A heartbeat that has waited out a pause of this node says nothing about the link.
  if (loop_delay() >= node_.timing.heartbeat_timeout) return;
  const auto round_trip =
      static_cast<std::int32_t>(wrapped_micros(now.time_since_epoch()) - times.getEcho()) * 1us;
  other.link.add(round_trip, own_delay() + times.getOwnDelay() * 1us, lost);
}

void speed_monitor::forget(const peer& target) {
  peers_.erase(target.id);
  node_.metrics->remove_gauge(round_trip_metric, {{"node", target.name}});
}

bool speed_monitor::tick() {
  const auto now = node_.ports.clock->now();

  // Measure the load of this node, which explains a part of each delay.
  ++ticks_;
  loop_delays_[ticks_ % loop_delays_.size()] = std::max(now - tick_due_, duration{});
  traffic_.add(node_.observed->speeds.take_sent_bytes(), now - tick_due_ + node_.timing.heartbeat);
  tick_due_ = now + node_.timing.heartbeat;
  if (node_.ports.disk) syncs_.add(node_.ports.disk->activity(), now);

  if (ticks_ % ticks_per_evaluation != 0) return false;
  return evaluate();
}

/// Judges all nodes, and publishes the result. Returns the same as tick().
bool speed_monitor::evaluate() {
  const auto now = node_.ports.clock->now();

  // Collect the times that the nodes have reported. A node without a report has empty times.
  std::map<node_id, node_times> nodes{{node_.id, {}}};
  for (const auto view = node_.view(); const auto& each : view->nodes) nodes[each.id] = {};
  std::vector<node_times> links;
  for (const auto& [id, other] : peers_) {
    if (!nodes.contains(id)) continue;
    links.push_back(other.link.times());
    // A lossy node is often suspected for a moment, so its report must outlast a suspicion.
    if (now - other.received_at < 4 * node_.timing.heartbeat_timeout) nodes[id] = other.reported;
  }

  // This node needs links to half of the nodes, with which it forms a majority.
  own_ = times_achieved_by(nodes.size() / 2, links);
  own_.sync = syncs_.time();
  nodes[node_.id] = own_;
  report_busy_disks();

  // Judge the nodes, and add the times that requests to each of them should expect.
  auto speeds = judge_.judge(nodes, node_.id, now);
  if (ticks_ % link_meter::block_samples == 0) traffic_.end_block(own_, judge_.majority());
  for (auto& [id, speed] : speeds) speed.sync = nodes[id].sync.high;
  speeds[node_.id].round_trip = own_.round_trip.high;
  for (auto& [id, other] : peers_) {
    speeds[id].round_trip = other.link.expected_round_trip();
    speeds[id].jitter = other.link.lasting_jitter();
    speeds[id].measured_since = other.first_received_at;
    other.round_trip_gauge.set(std::chrono::duration<double>{speeds[id].round_trip}.count());
  }
  sync_gauge_.set(std::chrono::duration<double>{own_.sync.high}.count());
  node_.notices->replace("speed monitor", notices());
  return node_.observed->speeds.replace(std::move(speeds));
}

/// Reports to the node's failure tracking how long writes wait for a disk that is saturated by
/// load. Requests that time out for that reason show overload, which must not make a node unready.
void speed_monitor::report_busy_disks() {
  const auto now = node_.ports.clock->now();
  auto longest = disk_load_.update(own_.sync, now);
  for (auto& [id, other] : peers_)
    longest = std::max(longest, other.disk_load.update(other.reported.sync, now));
  node_.observed->failures.record_busy_loop(longest, now, node_.timing.request_timeout);
}

/// Returns the findings about this node's own disk and its worst links. The peers report theirs.
std::vector<finding> speed_monitor::notices() const {
  const auto& majority = judge_.majority();
  std::vector<finding> found;
  if (has_slower_disk(own_, majority))
    found.push_back(
        findings::disk_slow({node_.name}, whole_millis(own_.sync.high), majority.sync.high));

  // Find the link with the most jitter and the longest link. A node that is down has neither.
  std::pair<node_id, node_times> lossiest, longest;
  for (const auto& [id, other] : peers_) {
    if (!node_.observed->links.is_running(id)) continue;
    const auto link = other.link.times();
    if (has_lossier_links(link, majority) && link.jitter.low > lossiest.second.jitter.low)
      lossiest = {id, link};
    if (link.round_trip.low > longest.second.round_trip.low) longest = {id, link};
  }

  if (const auto& [id, link] = lossiest; !id.is_none())
    found.push_back(findings::link_lossy({node_.name}, node_.name_of(id),
                                         whole_millis(link.round_trip.high + link.jitter.high),
                                         link.round_trip.high));
  if (has_longer_links(own_, majority))
    found.push_back(findings::links_slow({node_.name}, whole_millis(own_.round_trip.high),
                                         majority.round_trip.high));
  if (!fits_round_trip(node_.timing, longest.second.round_trip.low))
    found.push_back(profile_notice(node_, longest.first, longest.second.round_trip.high));
  return found;
}

}  // namespace understudy

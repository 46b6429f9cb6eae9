#include "actors/leaderless/replica_tracker.hpp"

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

using namespace std::chrono_literals;

constexpr duration placement_query_interval = 100ms;
/// A replica is slow if its latency exceeds `slow_factor` times the best latency plus the margin.
constexpr int slow_factor = 4;
constexpr duration slow_margin = 25ms;
/// A slow replica is skipped for this long, because its link drains as soon as the load is gone.
constexpr duration slow_penalty = 5s;

}  // namespace

replica_tracker::replica_tracker(node_actor& self, const std::vector<node_id>& replicas,
                                 std::uint64_t placement_hash)
    : self_(self), placement_hash_(placement_hash) {
  for (const auto each : replicas) replicas_.push_back({each});
}

const replica_tracker::replica_status* replica_tracker::find(node_id node) const {
  const auto at = std::ranges::find(replicas_, node, &replica_status::node);
  return at == replicas_.end() ? nullptr : &*at;
}

replica_tracker::replica_status* replica_tracker::find(node_id node) {
  return const_cast<replica_status*>(std::as_const(*this).find(node));
}

// -- Selection

/// Skips a replica at the monitor's early warning, because a wrong warning costs nothing here.
std::vector<replica_candidate> replica_tracker::candidates() const {
  std::vector<replica_candidate> all;
  for (const auto& each : replicas_)
    if (each.node == self_.node().id || each.liveness == node_state::alive)
      all.push_back({each.node, each.readiness, self_.now() < each.slow_until});
  return all;
}

replica_id replica_tracker::executor() const {
  const auto* selected = find(select_replica(candidates(), self_.node().id));
  return selected == nullptr ? replica_id{} : replica_id{selected->node, selected->incarnation};
}

node_id replica_tracker::first_replica() const {
  auto all = candidates();
  for (auto& each : all) each.slow = false;
  return select_replica(all, {});
}

std::vector<replica_id> replica_tracker::running_replicas() const {
  std::vector<replica_id> running;
  for (const auto& each : replicas_)
    if (each.incarnation != 0) running.push_back({each.node, each.incarnation});
  return running;
}

bool replica_tracker::is_suspected(node_id node) const {
  const auto* replica = find(node);
  return replica != nullptr && replica->liveness == node_state::suspected;
}

bool replica_tracker::has_crashed(node_id node) const {
  const auto* replica = find(node);
  return replica != nullptr && replica->crashed;
}

// -- Updates

void replica_tracker::on_node_changed(const node_status_changed& change) {
  auto* replica = find(change.node);
  if (replica == nullptr) return;
  replica->liveness = change.state;
  if (change.state == node_state::suspected || change.process_ended)
    *replica = {.node = change.node, .liveness = change.state, .crashed = change.process_ended};
  if (change.state == node_state::alive) send_watch(change.node);
}

void replica_tracker::on_availability(message::ReplicaAvailability::Reader report,
                                      const sender& from) {
  const auto& node = self_.node();
  if (from.node == node.id || !node.has_node(from.node)) return;
  const bool matches = report.getPlacementHash() == placement_hash_;
  placement_matches_[from.node] = matches;
  auto* replica = find(from.node);
  if (replica == nullptr || replica->liveness == node_state::suspected) return;
  replica->incarnation = matches ? report.getIncarnation() : 0;
  replica->readiness = replica->incarnation != 0 ? std::min(report.getReadiness(), readiness::READY)
                                                 : readiness::UNAVAILABLE;
  replica->crashed = false;
  if (report.getIsReply() && replica->probe_sent_at) {
    replica->latency = self_.now() - *std::exchange(replica->probe_sent_at, std::nullopt);
    mark_slow_replicas();
  }
  if (matches || std::exchange(mismatch_logged_, true)) return;
  node.ports.log->write(severity::event,
                        node.name + " sends no requests to " + node.name_of(from.node) +
                            ": their configuration files differ in nodes, replicas or partitions");
}

void replica_tracker::set_local(std::uint64_t incarnation, leaderless::readiness state) {
  auto* local = find(self_.node().id);
  if (local == nullptr || (local->incarnation == incarnation && local->readiness == state)) return;
  local->incarnation = incarnation;
  local->readiness = state;
  for (const auto& each : self_.node().nodes())
    if (each.id != self_.node().id) send_availability({each.id, self_.key()}, false);
}

void replica_tracker::send_availability(const understudy::address& to, bool is_reply) const {
  const auto* local = find(self_.node().id);
  const auto fill = [&](message::ReplicaAvailability::Builder report) {
    report.setPlacementHash(placement_hash_);
    report.setIsReply(is_reply);
    if (local == nullptr) return;
    report.setIncarnation(local->incarnation);
    report.setReadiness(local->readiness);
  };
  (void)self_.send_frame<message::ReplicaAvailability>(to, {}, fill, 8);
}

// -- Probes

void replica_tracker::send_watch(node_id to) {
  if (auto* replica = find(to); replica != nullptr && !replica->probe_sent_at)
    replica->probe_sent_at = self_.now();
  (void)self_.send_frame<message::WatchReplica>(
      {to, self_.key()}, {}, [](auto) {}, 4);
}

void replica_tracker::on_forward() {
  if (self_.now() - last_probe_at_ < self_.node().timing.heartbeat) return;
  last_probe_at_ = self_.now();
  mark_slow_replicas();
  for (const auto& each : replicas_)
    if (each.liveness == node_state::alive && !each.probe_sent_at) send_watch(each.node);
}

void replica_tracker::tick() {
  for (const auto& each : replicas_)
    if (each.liveness == node_state::alive &&
        (each.probe_sent_at || each.readiness != readiness::READY))
      send_watch(each.node);
}

/// The age of an unanswered probe is a lower bound for a replica's latency.
void replica_tracker::mark_slow_replicas() {
  const auto now = self_.now();
  const auto latency_of = [now](const replica_status& each) {
    return std::max(each.latency, now - each.probe_sent_at.value_or(now));
  };
  std::optional<duration> best;
  for (const auto& each : replicas_)
    if (each.liveness == node_state::alive && each.readiness == readiness::READY)
      best = std::min(best.value_or(duration::max()), latency_of(each));
  for (auto& each : replicas_)
    if (best && latency_of(each) > slow_factor * *best + slow_margin)
      each.slow_until = now + slow_penalty;
}

// -- Placement

/// Replicas that form a majority of all nodes need no check, because replicas with different
/// placements ignore each other.
bool replica_tracker::has_placement_quorum() const {
  const auto matching =
      std::ranges::count_if(placement_matches_, [](const auto& each) { return each.second; });
  return 2 * std::max(matching + 1, std::ssize(replicas_)) > std::ssize(self_.node().nodes());
}

node_id replica_tracker::find_placement_mismatch() const {
  const auto at =
      std::ranges::find_if(placement_matches_, [](const auto& each) { return !each.second; });
  return at == placement_matches_.end() ? node_id{} : at->first;
}

void replica_tracker::query_placement() {
  if (has_placement_quorum() || self_.now() - last_placement_query_at_ < placement_query_interval)
    return;
  last_placement_query_at_ = self_.now();
  for (const auto& each : self_.node().nodes()) {
    const auto report = placement_matches_.find(each.id);
    if (each.id != self_.node().id && (report == placement_matches_.end() || !report->second))
      send_watch(each.id);
  }
}

}  // namespace understudy::leaderless

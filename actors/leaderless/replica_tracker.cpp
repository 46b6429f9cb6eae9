#include "actors/leaderless/replica_tracker.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::leaderless {

namespace {

constexpr duration watch_interval = std::chrono::seconds{1};
constexpr duration placement_query_interval = std::chrono::milliseconds{100};

}  // namespace

replica_tracker::replica_tracker(node_actor& self, const std::vector<node_id>& replicas,
                                 std::uint64_t placement_hash, std::function<void()> on_changed)
    : self_(self), placement_hash_(placement_hash), on_changed_(std::move(on_changed)) {
  for (const auto each : replicas) replicas_.push_back({each});
}

replica_status* replica_tracker::find(node_id node) {
  const auto at = std::ranges::find(replicas_, node, &replica_status::node);
  return at == replicas_.end() ? nullptr : &*at;
}

bool replica_tracker::all_reported() const {
  return std::ranges::none_of(
      replicas_, [](const replica_status& each) { return each.alive && each.watch_pending; });
}

/// Owners need not be counted where they are a majority: they hear each other only if they agree.
bool replica_tracker::has_placement_quorum() const {
  const auto matching =
      std::ranges::count_if(placement_matches_, [](const auto& each) { return each.second; });
  const auto nodes = std::ssize(self_.node().nodes);
  return 2 * std::max(matching + 1, std::ssize(replicas_)) > nodes;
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
  for (const auto& each : self_.node().nodes) {
    const auto said = placement_matches_.find(each.id);
    if (each.id != self_.node().id && (said == placement_matches_.end() || !said->second))
      (void)self_.send_frame<message::WatchReplica>(
          {each.id, self_.key()}, {}, [](auto) {}, 4);
  }
}

void replica_tracker::on_update(const node_status_changed& change) {
  auto* peer = find(change.node);
  if (peer == nullptr) return;
  peer->alive = change.state == node_state::alive;
  peer->suspected = change.state == node_state::suspected;
  peer->reconnected = true;
  if (peer->alive) send_watch(*peer);
  // Readiness that the peer reported before it became unreachable or restarted is obsolete. Later
  // reports remain valid.
  if (!peer->alive || change.process_ended)
    update_readiness(*peer, readiness::UNAVAILABLE, change.process_ended);
}

void replica_tracker::on_update(message::ReplicaAvailability::Reader state, const sender& from) {
  if (from.node != self_.node().id && self_.node().has_node(from.node))
    placement_matches_[from.node] = state.getPlacementHash() == placement_hash_;
  auto* peer = find(from.node);
  if (peer == nullptr || peer->suspected) return;  // its first heartbeat may come later
  peer->has_reported = true;
  if (state.getIsReply()) peer->watch_pending = peer->reconnected = false;
  // One that stops in order has said before that it takes no requests.
  if (state.getPlacementHash() == placement_hash_)
    return update_readiness(*peer, state.getReadiness(), state.getStopped());
  update_readiness(*peer, readiness::UNAVAILABLE);
  if (std::exchange(mismatch_logged_, true)) return;
  self_.node().ports.log->write(
      severity::event, self_.node().name + " sends no requests to " +
                           self_.node().name_of(from.node) +
                           ": their configuration files differ in nodes, replicas or partitions");
}

void replica_tracker::tick() {
  if (self_.now() - last_watch_at_ < watch_interval) return;
  last_watch_at_ = self_.now();
  const bool all = std::exchange(had_requests_, false);
  for (auto& each : replicas_)
    if (each.alive && (all || each.watch_pending))
      send_watch(each);
    else if (!each.alive && each.node != self_.node().id)
      update_readiness(each, readiness::UNAVAILABLE);  // no heartbeat has followed what it said
}

void replica_tracker::send_watch(replica_status& peer, bool switched_away) {
  peer.watch_pending = true;
  (void)self_.send_frame<message::WatchReplica>(
      {peer.node, self_.key()}, {},
      [&](message::WatchReplica::Builder watch) {
        watch.setSwitchedAway(switched_away);
        watch.setReconnected(peer.reconnected);
        watch.setMayHaveExecuted(local_readiness_ != readiness::UNAVAILABLE);
      },
      4);
}

void replica_tracker::set_readiness(readiness new_readiness) {
  if (std::exchange(local_readiness_, new_readiness) == new_readiness) return;
  broadcast_state(false);
  update_readiness(*find(self_.node().id), new_readiness);
}

void replica_tracker::announce_stop() {
  local_readiness_ = readiness::UNAVAILABLE;
  broadcast_state(true);
}

void replica_tracker::broadcast_state(bool stopped) const {
  for (const auto& each : self_.node().nodes)
    if (each.id != self_.node().id) send_state({each.id, self_.key()}, stopped);
}

void replica_tracker::send_state(const understudy::address& to, bool stopped, bool is_reply) const {
  (void)self_.send_frame<message::ReplicaAvailability>(
      to, {},
      [this, stopped, is_reply](message::ReplicaAvailability::Builder state) {
        state.setReadiness(local_readiness_);
        state.setPlacementHash(placement_hash_);
        state.setStopped(stopped);
        state.setIsReply(is_reply);
      },
      8);
}

void replica_tracker::update_readiness(replica_status& peer, readiness new_readiness, bool died) {
  const bool was_responsive =
      std::exchange(peer.readiness, new_readiness) != readiness::UNAVAILABLE;
  const auto next = choose_executor();
  const bool same = next == executor_;
  if (!same) previous_executor_alive_ = !(died && executor_ == peer.node);
  if (auto* previous = find(executor_); !same && previous != nullptr && previous->alive)
    send_watch(*previous, true);
  executor_ = next;
  if (!same || was_responsive != (new_readiness != readiness::UNAVAILABLE)) on_changed_();
}

node_id replica_tracker::choose_executor() {
  const auto first = leaderless::select_executor(replicas_);
  const auto missed = [this](const replica_status& each) {
    return !each.has_reported && !each.suspected && each.node != self_.node().id &&
           !mutant(bug::starting_replica_skipped);
  };
  if (first.is_none() || std::none_of(replicas_.data(), find(first), missed)) return first;
  if (!std::exchange(startup_timer_armed_, true)) {
    self_.after(startup_timeout, [this] {
      for (auto& each : replicas_) each.has_reported = true;
      update_readiness(replicas_.front(), replicas_.front().readiness);
    });
  }
  return {};
}

std::vector<node_id> replica_tracker::responsive_replicas() const {
  std::vector<node_id> found;
  for (const auto& each : replicas_)
    if (each.readiness != readiness::UNAVAILABLE) found.push_back(each.node);
  return found;
}

}  // namespace understudy::leaderless

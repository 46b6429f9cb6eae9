// *Liveness* is the monitor's opinion of a node. *Readiness* is a replica's report about itself.
#include "actors/replication/multi_writer/routing/replica_tracker.hpp"

#include "runtime/node/cluster/link_table.hpp"
#include "runtime/node/controller_client.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

replica_tracker::replica_tracker(node_actor& self, const assignment& nodes)
    : self_(self), nodes_(nodes) {
  on_assignment_changed();
}

const replica_tracker::replica_status* replica_tracker::find(node_id node) const {
  const auto at = std::ranges::find(replicas_, node, &replica_status::node);
  return at == replicas_.end() ? nullptr : &*at;
}

replica_tracker::replica_status* replica_tracker::find(node_id node) {
  return const_cast<replica_status*>(std::as_const(*this).find(node));
}

/// Returns the replicas on nodes that are alive. A node is left out as soon as the heartbeat
/// monitor has doubts about it, because a false alarm only makes another replica execute the
/// requests.
std::vector<replica_candidate> replica_tracker::candidates() const {
  std::vector<replica_candidate> all;
  for (const auto& each : replicas_) {
    const bool is_alive = each.node == self_.node().id || each.liveness == node_state::alive;
    if (nodes_.has_replica(each.node) && is_alive) all.push_back({each.node, each.readiness});
  }
  return all;
}

/// Drops the replicas that do not hear this node. They seem ready, but would receive no request.
/// If no other replica is available, they stay, so that the node's readiness can name the cut link.
std::vector<replica_candidate> replica_tracker::reachable_candidates() const {
  const auto& node = self_.node();
  auto reachable = candidates();
  if (!node.observed->links.has_cut_links()) return reachable;
  for (const auto deaf : node.observed->links.deaf_to(node.id))
    std::erase_if(reachable, [deaf](const auto& each) { return each.node == deaf; });
  return select_replica(reachable, {}).is_none() ? candidates() : reachable;
}

replica_id replica_tracker::executor(bool avoids_local) const {
  auto all = reachable_candidates();
  if (avoids_local) {
    auto others = all;
    std::erase_if(others, [this](const auto& each) { return each.node == self_.node().id; });
    if (!select_replica(others, {}).is_none()) all = std::move(others);
  }

  // A ready local replica is selected anyway. Otherwise, avoid the slow ones among the ready.
  std::vector<node_id> ready;
  if (!is_ready(self_.node().id))
    for (const auto& each : all)
      if (each.readiness == readiness::READY) ready.push_back(each.node);
  const auto fastest = self_.node().observed->speeds.fastest_of(std::move(ready));
  for (auto& each : all) each.slow = std::ranges::count(fastest, each.node) == 0;

  const auto* selected = find(select_replica(all, self_.node().id));
  return selected == nullptr ? replica_id{} : replica_id{selected->node, selected->incarnation};
}

node_id replica_tracker::first_replica() const {
  return select_replica(candidates(), {});
}

std::vector<replica_id> replica_tracker::running_replicas() const {
  std::vector<replica_id> running;
  for (const auto& each : replicas_) {
    // A peer that has not answered yet gets the benefit of the doubt.
    const bool is_awaited = !each.has_answered && each.liveness != node_state::suspected &&
                            each.node != self_.node().id;
    if (each.incarnation != 0 || is_awaited) running.push_back({each.node, each.incarnation});
  }
  return running;
}

bool replica_tracker::is_ready(node_id node) const {
  const auto* replica = find(node);
  return replica != nullptr && replica->readiness == readiness::READY;
}

bool replica_tracker::is_suspected(node_id node) const {
  const auto* replica = find(node);
  return replica != nullptr && replica->liveness == node_state::suspected;
}

bool replica_tracker::has_crashed(node_id node) const {
  const auto* replica = find(node);
  return replica != nullptr && replica->crashed;
}

void replica_tracker::on_assignment_changed() {
  std::vector<replica_status> next;
  std::vector<node_id> added;
  for (const auto each : nodes_.involved_nodes()) {
    const auto* known = find(each);
    next.push_back(known != nullptr ? *known : replica_status{each});

    // A node that enters the assignment must be asked for its state. That normally happens when the
    // monitor reports it as alive, but no such report will come for a node that is already alive.
    if (known != nullptr || std::ranges::count(alive_nodes_, each) == 0) continue;
    next.back().liveness = node_state::alive;
    added.push_back(each);
  }
  replicas_ = std::move(next);
  for (const auto each : added) send_watch(each);
}

void replica_tracker::on_node_changed(const node_status_changed& change) {
  // All nodes are tracked, because a later assignment may include any of them.
  std::erase(alive_nodes_, change.node);
  if (change.state == node_state::alive) alive_nodes_.push_back(change.node);
  auto* replica = find(change.node);
  if (replica == nullptr) return;
  replica->liveness = change.state;

  // Forget what a failed replica has reported. It is asked again when its node returns.
  if (change.state == node_state::suspected || change.process_ended())
    *replica = {.node = change.node,
                .liveness = change.state,
                .crashed = change.process_ended(),
                .has_answered = true};
  if (change.state == node_state::alive) send_watch(change.node);
}

void replica_tracker::on_availability(message::ReplicaAvailability::Reader report,
                                      const sender& from) {
  const auto& node = self_.node();
  if (from.node == node.id || !node.has_node(from.node)) return;

  // The sender knows of a move that this node has missed.
  if (report.getAssignmentVersion() > nodes_.version)
    post(node.registry->find(view_agent_key()), newer_view_seen{from.node});

  // A late report must not revive a suspected replica.
  auto* replica = find(from.node);
  if (replica == nullptr || replica->liveness == node_state::suspected) return;
  replica->incarnation = report.getIncarnation();
  // An unknown readiness from a newer version counts as ready.
  replica->readiness = replica->incarnation != 0 ? std::min(report.getReadiness(), readiness::READY)
                                                 : readiness::UNAVAILABLE;
  replica->crashed = false;
  replica->has_answered = true;
  if (report.getIsReply()) replica->owes_reply = false;
}

void replica_tracker::on_watch(node_id from) {
  if (!self_.node().has_node(from)) return;
  // A node without a replica never has a change to announce, but still answers.
  if (find(self_.node().id) != nullptr) subscribers_.insert(from);
  send_availability(from, /*is_reply=*/true);
}

void replica_tracker::set_local(std::uint64_t incarnation, multi_writer::readiness state) {
  auto* local = find(self_.node().id);
  if (local == nullptr || (local->incarnation == incarnation && local->readiness == state)) return;
  local->incarnation = incarnation;
  local->readiness = state;

  // The nodes of the assignment need no subscription.
  auto receivers = subscribers_;
  for (const auto& each : replicas_) receivers.insert(each.node);
  receivers.erase(self_.node().id);
  for (const auto each : receivers) send_availability(each, /*is_reply=*/false);
}

void replica_tracker::send_availability(node_id to, bool is_reply) const {
  const auto* local = find(self_.node().id);
  const auto fill = [&](message::ReplicaAvailability::Builder report) {
    report.setAssignmentVersion(nodes_.version);
    report.setIsReply(is_reply);
    if (local == nullptr) return;
    report.setIncarnation(local->incarnation);
    report.setReadiness(local->readiness);
  };
  (void)self_.send_frame<message::ReplicaAvailability>({to, self_.key()}, {}, fill,
                                                       /*words_hint=*/8);
}

void replica_tracker::send_watch(node_id to) {
  if (auto* replica = find(to)) replica->owes_reply = true;
  (void)self_.send_frame<message::WatchReplica>(
      {to, self_.key()}, {}, [](auto) {}, /*words_hint=*/4);
}

void replica_tracker::on_forward() {
  // A restarted replica has forgotten its subscribers, so renew once per heartbeat at most.
  if (self_.now() - renewed_at_ < self_.node().timing.heartbeat) return;
  renewed_at_ = self_.now();
  for (const auto& each : replicas_)
    if (each.liveness == node_state::alive && !each.owes_reply) send_watch(each.node);
}

bool replica_tracker::needs_watch(const replica_status& replica) {
  return replica.liveness == node_state::alive &&
         (replica.owes_reply || replica.readiness != readiness::READY);
}

bool replica_tracker::needs_tick() const {
  return std::ranges::any_of(replicas_, needs_watch);
}

void replica_tracker::tick() {
  for (const auto& each : replicas_)
    if (needs_watch(each)) send_watch(each.node);
}

}  // namespace understudy::multi_writer

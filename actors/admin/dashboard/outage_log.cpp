// Three functions bring news: update_view(), update_nodes() and update_leader(). Each leads to
// reassess(), which asks can_serve() about a partition:
// - If a served partition can no longer serve, interrupt() adds it to the service's open outage, or
//   starts an outage, and records the nodes to blame.
// - If an interrupted partition serves again, resume() takes it out. The outage ends with its last
//   partition.
//
// A partition is *local* if this node stores it. A node is *silent* if its heartbeats have stopped,
// which is known before the failure detector suspects the node. The *holder* of a singleton or of
// virtual addresses is the node that has the lease, and is tracked like a leader.

#include "actors/admin/dashboard/outage_log.hpp"

#include "actors/admin/status/verdict.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// A shorter gap that no failed node explains, such as a leadership transfer, is no outage.
constexpr std::int64_t unexplained_outage_ms_min = 500;
/// Changes that follow each other more closely form one phase of the timeline.
constexpr std::int64_t phase_ms_min = 50;

/// Returns the cause of an outage. `names` lists the failed nodes, and may be empty.
std::string outage_cause_text(bool lost_quorum, const std::string& names) {
  if (lost_quorum) return "no quorum: " + names + " unreachable";
  if (names.empty()) return "no leader, although a quorum was reachable";
  return "failover: " + names + " became unreachable";
}

}  // namespace

outage_log::outage_log(cluster_layout layout, const timing& timeouts)
    : layout_(std::move(layout)),
      silence_ms_(3 * timeouts.heartbeat / std::chrono::milliseconds{1}),
      backdate_ms_(2 * timeouts.heartbeat_timeout / std::chrono::milliseconds{1}) {
  for (const auto& each : layout_.services) partitions_.emplace_back(each.partitions);
}

void outage_log::update_view(view_ptr view, node_id local, std::int64_t now_ms) {
  layout_.adopt(std::move(view));
  for (std::size_t service = 0; service < partitions_.size(); ++service)
    for (std::uint32_t i = 0; i < partitions_[service].size(); ++i) {
      const auto* row = layout_.view->find_assignment(layout_.services[service].name, i);
      const bool is_local = row == nullptr || is_settled_replica(*row, local);
      auto& current = partitions_[service][i];
      if (current.is_local == is_local) continue;

      // The partition has moved to or from this node, and is judged by other rules from now on. End
      // its outage, and start afresh.
      if (current.state == service_state::interrupted) resume(service, now_ms);
      set_leader(service, current, {});
      current = {.is_local = is_local};
    }
  reassess_all(now_ms);
}

void outage_log::update_nodes(const std::vector<node_liveness>& nodes, std::int64_t now_ms) {
  bool has_changed = false;
  for (const auto& each : nodes) {
    const auto [known, is_new] = nodes_.try_emplace(node_id_of(each.name), each);
    has_changed |= is_new || known->second.is_alive != each.is_alive;
    known->second = each;
  }

  // Forget the nodes that the cluster has removed.
  if (nodes_.size() > nodes.size()) {
    const auto removed = std::erase_if(nodes_, [&](const auto& each) {
      return std::ranges::count(nodes, each.second.name, &node_liveness::name) == 0;
    });
    has_changed |= removed > 0;
  }
  if (!has_changed) return;

  // The lease may move from node a to node b before this node suspects node a. The change then
  // looks like a planned handover. If node a is suspected now, it was a failover after all.
  for (const auto& [service, change] : holder_changes_) add_missed_failover(service, change);
  std::erase_if(holder_changes_, [this](const auto& each) { return !is_alive(each.second.from); });
  reassess_all(now_ms);
}

void outage_log::reassess_all(std::int64_t now_ms) {
  for (std::size_t service = 0; service < partitions_.size(); ++service)
    for (std::uint32_t i = 0; i < partitions_[service].size(); ++i) reassess(service, i, now_ms);
  extend_timeline(now_ms);
}

void outage_log::set_leader(std::size_t service, partition_state& partition, node_id leader) {
  const auto& settings = layout_.services[service];
  // The timeline shows how many groups each node leads or holds. Several writers have no leader.
  if (settings.has_total_order() || settings.has_holder()) {
    auto& counts = settings.has_holder() ? holds_ : leads_;
    if (!partition.leader.is_none()) --counts[partition.leader];
    if (!leader.is_none()) ++counts[leader];
  }
  partition.leader = leader;
}

void outage_log::update_leader(std::size_t service, std::uint32_t partition, node_id leader,
                               std::int64_t now_ms) {
  auto& current = partitions_[service][partition];
  if (current.leader == leader || !current.is_local) return;

  // The election may end before this node suspects the old leader, so that it never sees the
  // partition without a leader. If the old leader is silent, record the outage now.
  if (current.state == service_state::served && is_silent(current.leader, now_ms))
    interrupt(service, partition, now_ms);

  // Remember the previous holder, in case it turns out to have failed.
  const bool has_successor = !leader.is_none() && !current.last_leader.is_none();
  if (layout_.services[service].has_holder() && has_successor)
    holder_changes_[service] = {current.last_leader, now_ms};

  set_leader(service, current, leader);
  if (!leader.is_none()) current.last_leader = leader;
  reassess(service, partition, now_ms);
  extend_timeline(now_ms);
}

std::vector<outage> outage_log::outages(std::int64_t now_ms) const {
  std::vector<outage> listed;
  for (const auto& each : outages_) {
    const auto length_ms = (each.end_ms == 0 ? now_ms : each.end_ms) - each.start_ms;
    if (each.failed_nodes.empty() && length_ms < unexplained_outage_ms_min) continue;
    const auto names = join_names({each.failed_nodes.begin(), each.failed_nodes.end()});
    listed.push_back({layout_.services[each.service].name, each.start_ms, each.end_ms,
                      static_cast<std::uint32_t>(each.partitions.size()),
                      outage_cause_text(each.lost_quorum, names)});
  }
  return listed;
}

bool outage_log::is_alive(node_id node) const {
  const auto it = nodes_.find(node);
  return it != nodes_.end() && it->second.is_alive;
}

bool outage_log::is_silent(node_id node, std::int64_t now_ms) const {
  const auto it = nodes_.find(node);
  return it != nodes_.end() &&
         (!it->second.is_alive || now_ms - it->second.last_contact_ms > silence_ms_);
}

std::vector<node_id> outage_log::replicas_of(std::size_t service, std::uint32_t partition) const {
  if (const auto* row = layout_.view->find_assignment(layout_.services[service].name, partition))
    return row->replicas;
  // A service without assignments runs on all nodes.
  std::vector<node_id> all;
  for (const auto& each : nodes_) all.push_back(each.first);
  return all;
}

/// Returns the silent replicas of a partition if the others are too few for a quorum. Otherwise
/// returns an empty list.
std::vector<node_id> outage_log::missing_quorum(std::size_t service, std::uint32_t partition,
                                                std::int64_t now_ms) const {
  auto replicas = replicas_of(service, partition);
  const auto needed = layout_.services[service].quorum_of(replicas.size());
  // Only the silent replicas remain in the list.
  const auto heard =
      std::erase_if(replicas, [&](node_id each) { return !is_silent(each, now_ms); });
  return heard < needed ? replicas : std::vector<node_id>{};
}

bool outage_log::can_serve(std::size_t service, std::uint32_t partition) const {
  const auto& current = partitions_[service][partition];
  const auto& settings = layout_.services[service];
  // This node follows the leader only of the partitions that it stores.
  if (current.is_local) {
    const auto leader = current.leader;
    if (leader.is_none() || (nodes_.contains(leader) && !is_alive(leader))) return false;
    // An elected leader steps down when it loses its quorum, so having one proves the quorum.
    if (settings.has_total_order() || settings.has_holder()) return true;
  }

  // Otherwise, a quorum of the replicas must be alive.
  const auto replicas = replicas_of(service, partition);
  const auto alive =
      std::ranges::count_if(replicas, [this](node_id each) { return is_alive(each); });
  return static_cast<std::size_t>(alive) >= settings.quorum_of(replicas.size());
}

void outage_log::reassess(std::size_t service, std::uint32_t partition, std::int64_t now_ms) {
  auto& state = partitions_[service][partition].state;
  if (can_serve(service, partition)) {
    if (state == service_state::interrupted) resume(service, now_ms);
    state = service_state::served;
    // A partition that has never served yet is starting, which is no outage.
  } else if (state != service_state::starting) {
    interrupt(service, partition, now_ms);
  }
}

/// Starts or extends the outage of the service. For a partition that is already interrupted, only
/// updates the cause.
void outage_log::interrupt(std::size_t service, std::uint32_t partition, std::int64_t now_ms) {
  auto& current = partitions_[service][partition];

  // Blame the nodes that a quorum lacks, or else the last leader if it is silent.
  auto failed = missing_quorum(service, partition, now_ms);
  const bool lost_quorum = !failed.empty();
  if (!lost_quorum && is_silent(current.last_leader, now_ms)) failed = {current.last_leader};

  // The outage began at the last heartbeat of the node that failed last, but not too long ago.
  auto start_ms = failed.empty() ? now_ms : now_ms - backdate_ms_;
  for (const auto each : failed)
    start_ms = std::clamp(nodes_.at(each).last_contact_ms, start_ms, now_ms);
  // A holder that is alive keeps serving without a quorum, until its lease expires. Its outage
  // therefore begins only now, and not when the other nodes failed.
  if (layout_.services[service].has_holder() && !is_silent(current.last_leader, now_ms))
    start_ms = now_ms;

  // Join the service's newest outage if it still lasts, or if this one overlaps it.
  auto* tracked = newest_outage(service);
  if (tracked == nullptr || (tracked->interrupted == 0 && tracked->end_ms < start_ms))
    tracked = &add_outage({service, start_ms});
  tracked->lost_quorum |= lost_quorum;
  for (const auto each : failed) tracked->failed_nodes.insert(nodes_.at(each).name);

  // Count the partition only once, so that resume() reaches zero.
  if (current.state == service_state::interrupted) return;
  current.state = service_state::interrupted;
  tracked->end_ms = 0;
  tracked->partitions.insert(partition);
  ++tracked->interrupted;
}

/// Records the outage between the last heartbeat of a failed holder and its successor's start.
void outage_log::add_missed_failover(std::size_t service, const holder_change& change) {
  const auto former = nodes_.find(change.from);
  if (former == nodes_.end() || former->second.is_alive) return;

  // The holder must have failed shortly before the change.
  const auto start_ms = former->second.last_contact_ms;
  if (start_ms >= change.time_ms || change.time_ms - start_ms > backdate_ms_) return;

  // An outage that is already recorded may cover the gap.
  const auto* newest = newest_outage(service);
  if (newest != nullptr && (newest->interrupted > 0 || newest->end_ms >= start_ms)) return;
  add_outage({.service = service,
              .start_ms = start_ms,
              .end_ms = change.time_ms,
              .partitions = {0},
              .failed_nodes = {former->second.name}});
}

outage_log::tracked_outage& outage_log::add_outage(tracked_outage added) {
  // Make room by dropping the oldest outage that has ended. resume() still needs the others.
  const auto ended = std::ranges::find(outages_, 0u, &tracked_outage::interrupted);
  if (outages_.size() >= outages_max && ended != outages_.end()) outages_.erase(ended);
  return outages_.emplace_back(std::move(added));
}

void outage_log::resume(std::size_t service, std::int64_t now_ms) {
  // The outage ends when its last partition serves again.
  auto* tracked = newest_outage(service);
  --tracked->interrupted;
  if (tracked->interrupted > 0) return;
  tracked->end_ms = std::max(now_ms, tracked->start_ms);

  // Short gaps without a failed node must not displace the real outages.
  std::erase_if(outages_, [](const tracked_outage& each) {
    return each.interrupted == 0 && each.failed_nodes.empty() &&
           each.end_ms - each.start_ms < unexplained_outage_ms_min;
  });
}

outage_log::tracked_outage* outage_log::newest_outage(std::size_t service) {
  for (auto it = outages_.rbegin(); it != outages_.rend(); ++it)
    if (it->service == service) return &*it;
  return nullptr;
}

/// Adds a phase to the timeline if a node's reachability or its number of leaderships has changed.
void outage_log::extend_timeline(std::int64_t now_ms) {
  timeline_phase next{now_ms};
  for (const auto& [id, node] : nodes_)
    next.tracks.push_back(node.is_alive
                              ? timeline_phase::track{node.name, true, leads_[id], holds_[id]}
                              : timeline_phase::track{node.name});
  if (!timeline_.empty() && timeline_.back().tracks == next.tracks) return;

  // A failover changes the leaders of many partitions in quick succession. Show only the result.
  if (!timeline_.empty() && now_ms - timeline_.back().start_ms < phase_ms_min) {
    timeline_.back().tracks = std::move(next.tracks);
    return;
  }

  if (timeline_.size() == phases_max) timeline_.pop_front();
  timeline_.push_back(std::move(next));
}

}  // namespace understudy

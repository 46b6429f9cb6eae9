#pragma once
/// Judges one partition for assess_cluster(). Without a quorum, it names the most likely cause of
/// the outage. Nodes are identified by their position in cluster_health::nodes.

#include "actors/admin/status/cluster_health.hpp"
#include "runtime/node/findings/finding_code.hpp"

#include <algorithm>
#include <functional>
#include <set>

namespace understudy {

using layout_kind = service_layout::kind;
using replica_report = message::ServiceStatus::Reader;

/// The reports about one partition, in the order of the nodes.
using partition_reports = std::vector<std::optional<replica_report>>;

/// A replica counts as lagging if the oldest entry that the replica lacks has this age.
inline constexpr std::uint64_t lagging_ms = 5000;

/// Returns true if `name` is a node of `layout` that is neither draining nor leaving.
inline bool is_active_node(const cluster_layout& layout, const std::string& name) {
  const auto* known = layout.view->find(node_id_of(name));
  return known != nullptr ? known->membership == node_membership::active
                          : std::ranges::count(layout.nodes, name) > 0;
}

inline std::optional<std::size_t> position_of(const std::vector<node_health>& nodes,
                                              capnp::Text::Reader name) {
  const auto it = std::ranges::find(nodes, std::string_view{name.cStr()}, &node_health::name);
  if (it == nodes.end()) return std::nullopt;
  return static_cast<std::size_t>(it - nodes.begin());
}

/// The ids of the nodes, and the links that fail.
class node_links {
 public:
  explicit node_links(const std::vector<node_health>& nodes) {
    for (const auto& node : nodes) ids.push_back(node_id_of(node.name));

    // A link fails if a node does not hear another one, although that one is running.
    for (std::size_t i = 0; i < nodes.size(); ++i)
      for (const auto other : nodes[i].status.value_or(message::NodeStatus::Reader{}).getNodes()) {
        const auto at = position_of(nodes, other.getName());
        if (!at || other.getState() == "alive") continue;
        if (nodes[*at].presence != node_presence::unreachable) deaf_.emplace(ids[i], ids[*at]);
      }
  }

  bool are_intact() const { return deaf_.empty(); }
  bool hears(node_id listener, node_id speaker) const {
    return !deaf_.contains({listener, speaker});
  }

  std::vector<node_id> ids;  ///< In the order of the nodes.

 private:
  std::set<std::pair<node_id, node_id>> deaf_;  ///< Each a listener, and a node that it misses.
};

/// Assesses one partition in three steps: who is a member, on whom a quorum can count, and whether
/// an executor has its quorum.
class partition_assessor {
 public:
  partition_assessor(const cluster_layout& layout, const service_layout& service,
                     const std::vector<node_health>& nodes, const node_links& links,
                     const partition_reports& reports)
      : layout_(layout), service_(service), nodes_(nodes), links_(links), reports_(reports) {}

  partition_health assess(std::uint32_t partition) && {
    row_ = layout_.view->find_assignment(service_.name, partition);
    for (const auto& report : reports_)
      health_.replicas.push_back(report ? replica_health{report->getRole(), read_condition(*report)}
                                        : replica_health{});
    if (has_total_order() || service_.has_holder()) health_.leader = find_leader();

    // 1. A Raft group knows its own members. For any other group, the view says who they are.
    const bool has_raft_members = has_total_order() && add_raft_members();
    if (!has_raft_members) add_assigned_members();

    // 2. Count the votes.
    add_lag();
    for (std::size_t i = 0; i < nodes_.size(); ++i) judge_replica(i);

    // 3. Look for an outage. A backup freezes the partitions, and a restore blocks them too. Report
    // that only if there is a quorum, because without one, no command could end it.
    health_.needed = count_needed();
    if (health_.counting >= health_.needed) health_.outage = find_marker();
    if (!health_.outage && !is_available()) {
      health_.outage = explain_outage();
      health_.leader.reset();
    }
    if (health_.outage) health_.level = health_level::unavailable;
    return std::move(health_);
  }

 private:
  bool has_total_order() const { return service_.has_total_order(); }
  bool is_reachable(std::size_t node) const {
    return nodes_[node].presence != node_presence::unreachable;
  }
  const replica_condition& condition(std::size_t node) const {
    return health_.replicas[node].condition;
  }

  /// Returns the replica that executes the requests of `node`, or nullopt if there is none:
  /// - `node` itself, if it says that it serves or names itself as the leader.
  /// - The leader that `node` names, if that one is reachable and has sent no report. A leader with
  ///   a report is found only through its own report, because `node` may be out of date.
  std::optional<std::size_t> executor_of(std::size_t node) const {
    if (condition(node).service == service_state::SERVES) return node;
    const auto named =
        reports_[node] ? position_of(nodes_, reports_[node]->getLeader()) : std::nullopt;
    if (!named || named == node) return named;
    if (is_reachable(*named) && condition(*named).service == service_state::UNKNOWN) return named;
    return std::nullopt;
  }

  /// Returns the leader or holder with the highest epoch.
  std::optional<std::size_t> find_leader() const {
    std::optional<std::size_t> leader;
    std::uint64_t epoch = 0;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      const auto named = executor_of(i);
      if (named && (!leader || reports_[i]->getEpoch() > epoch)) {
        leader = named;
        epoch = reports_[i]->getEpoch();
      }
    }
    return leader;
  }

  // -- 1. The members

  /// Takes the members from the leader, or else from the replica with the longest log. Returns
  /// false if no replica knows the members.
  bool add_raft_members() {
    std::optional<replica_report> source;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      if (!reports_[i] || reports_[i]->getMembers().size() == 0) continue;
      if (!source || health_.leader == i || reports_[i]->getLastIndex() > source->getLastIndex())
        source = reports_[i];
      if (health_.leader == i) break;
    }
    if (!source) return false;

    // A voter whose node has left the cluster still adds to the size of a quorum.
    for (auto member : source->getMembers()) {
      const bool votes = !member.getKind().startsWith("learner");
      const auto at = position_of(nodes_, member.getName());
      if (votes) ++health_.voters;
      if (at) {
        health_.replicas[*at].is_member = true;
        health_.replicas[*at].is_voter = votes;
      } else if (votes) {
        ++health_.departed;
      }
    }
    return true;
  }

  /// Without an assignment, all active nodes are members. A replica whose node has left the cluster
  /// still adds to the size of a quorum, until a move replaces it.
  void add_assigned_members() {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      auto& replica = health_.replicas[i];
      replica.is_member =
          row_ ? row_->has_replica(links_.ids[i]) : is_active_node(layout_, nodes_[i].name);
      replica.is_voter = replica.is_member;
      if (replica.is_voter) ++health_.voters;
    }
    if (row_ == nullptr) return;
    health_.departed = row_->replicas.size() - std::min(row_->replicas.size(), health_.voters);
    health_.voters += health_.departed;
  }

  // -- 2. The votes

  /// Records how far each replica lags. In a Raft group, only the leader knows that. With several
  /// writers, each writer reports how much of its own writes the others lack.
  void add_lag() {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      if (!reports_[i] || (has_total_order() && health_.leader != i)) continue;
      for (auto follower : reports_[i]->getReplicas()) {
        const auto at = position_of(nodes_, follower.getNode());
        if (!at) continue;
        auto& replica = health_.replicas[*at];
        replica.lag_entries = std::max(replica.lag_entries, follower.getLagEntries());
        replica.is_behind |= follower.getLagMillis() >= lagging_ms;
        // A replica that has lost its disk may not know that it is a voter.
        if (follower.getRecovering() && replica.is_voter && !has_vote(*at))
          replica.condition.vote = vote_state::LOST;
      }
    }
  }

  bool has_vote(std::size_t node) const {
    return condition(node).vote == vote_state::CURRENT ||
           condition(node).vote == vote_state::BEHIND;
  }

  /// Returns true if the replica at `node` is being added or removed, so that its lag is expected.
  ///
  /// The view says so, but a report may be from another moment than the view. A node with a newer
  /// view may already take part in the next move. A node with an older view may not have started
  /// its new replica yet. Both count as moving too.
  bool is_moving(std::size_t node) const {
    const auto id = links_.ids[node];
    if (row_ == nullptr) return false;
    const bool is_settled = is_settled_replica(*row_, id);
    if (row_->involves(id) && !is_settled) return true;

    const auto version = nodes_[node].status ? nodes_[node].status->getViewVersion() : 0;
    const bool is_ahead = version > layout_.view->version &&
                          (!is_settled || condition(node).vote != vote_state::CURRENT);
    const bool predates_replica = version >= first_view_version(1) && version < row_->since(id);
    return health_.replicas[node].is_member && (is_ahead || predates_replica);
  }

  /// Decides whether the replica at `node` is behind, and whether a quorum can count on it.
  void judge_replica(std::size_t node) {
    auto& replica = health_.replicas[node];
    replica.is_moving = is_moving(node);

    // The view may assign a replica that is no voter of the Raft group. It then stores nothing,
    // whatever it reports, and counts as behind. The voters come from the leader's report, so this
    // holds only if the leader has the same view.
    const auto& judge = nodes_[health_.leader.value_or(node)].status;
    const bool is_assigned = row_ && is_settled_replica(*row_, links_.ids[node]);
    const bool has_same_view = judge && judge->getViewVersion() == layout_.view->version;
    if (is_assigned && !replica.is_voter && has_same_view) {
      replica.is_member = true;
      replica.is_behind = true;
    }

    // A voter is lost if it runs, but cannot vote. Outside Raft, that is normal during a move.
    const auto vote = replica.condition.vote;
    const bool is_running_voter = replica.is_voter && is_reachable(node);
    const bool cannot_vote = vote == vote_state::LOST || vote == vote_state::ABSTAINS;
    const bool is_lost =
        is_running_voter && cannot_vote && (has_total_order() || !replica.is_moving);

    // A moving replica is expected to lag, so it degrades the partition only if it is lost.
    const bool should_be_current = replica.is_member && !replica.is_moving && nodes_[node].status;
    const bool is_current = !replica.is_behind && vote == vote_state::CURRENT;
    replica.is_behind = is_lost || (should_be_current && !is_current);
    if (replica.is_member && (replica.is_behind || !is_reachable(node)))
      health_.level = health_level::degraded;

    // A replica without a report is presumed to work while its node sends heartbeats.
    const bool may_work =
        has_vote(node) || replica.is_moving || replica.condition.service == service_state::UNKNOWN;
    if (is_running_voter && !is_lost && may_work) {
      counting_.push_back(links_.ids[node]);
      if (nodes_[node].has_stalled_disk) stalled_.push_back(links_.ids[node]);
    }
    health_.counting = counting_.size();
  }

  // -- 3. The quorum

  /// Returns the size of the quorum that a request needs. The replicas' reports take precedence
  /// over the configuration, because a changed level takes effect only when a replica restarts.
  std::size_t count_needed() const {
    std::size_t least = SIZE_MAX;
    for (const auto& each : health_.replicas)
      if (each.condition.write_quorum > 0)
        least = std::min(least, std::max(each.condition.read_quorum, each.condition.write_quorum));
    return least == SIZE_MAX ? service_.quorum_of(health_.voters) : least;
  }

  bool is_available() const {
    // Without a quorum, a holder still serves until its lease expires.
    if (service_.has_holder()) return health_.leader.has_value();

    // Otherwise, it suffices that the requests of one replica reach an executor with a quorum.
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      auto at = has_total_order() ? health_.leader : executor_of(i);
      // During a move, a replica that forwards its own requests may still execute those of others.
      if (!at && !has_total_order() && reports_[i])
        at = position_of(nodes_, reports_[i]->getLeader());
      const bool can_execute =
          at && is_reachable(*at) && condition(*at).service != service_state::REFUSES;
      if (can_execute && has_quorum(*at, condition(i))) return true;
    }
    return false;
  }

  bool has_quorum(std::size_t executor, replica_condition needs) const {
    // Without a report of the replica's own quorums, use those of the partition.
    if (needs.write_quorum == 0) {
      needs.read_quorum = health_.needed;
      needs.write_quorum = health_.needed;
    }
    // A node with an older view may still count the replicas from before a move, and so ask for
    // more than there are.
    needs.read_quorum = std::min(needs.read_quorum, health_.voters);
    needs.write_quorum = std::min(needs.write_quorum, health_.voters);

    // With intact links, counting suffices. A replica with a stalled disk counts only for reads.
    if (links_.are_intact())
      return counting_.size() >= std::max(needs.read_quorum, needs.write_quorum + stalled_.size());
    return is_linked_to_quorum(
        links_.ids[executor], needs, counting_, std::bind_front(&node_links::hears, &links_),
        [this](node_id each) { return std::ranges::count(stalled_, each) == 0; });
  }

  /// Returns the first member whose condition has the cause `wanted`.
  std::optional<std::size_t> find_cause(condition_cause wanted) const {
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (health_.replicas[i].is_member && condition(i).cause == wanted) return i;
    return std::nullopt;
  }

  /// Returns the outage if a backup has frozen the partition, or a restore is running. If there is
  /// a leader's report, only that counts, because a follower may not have learned of the end yet.
  std::optional<partition_outage> find_marker() const {
    const bool has_leader_report = health_.leader && reports_[*health_.leader];
    for (const auto& [cause, code] : {std::pair{condition_cause::FROZEN, finding_code::frozen},
                                      {condition_cause::RESTORING, finding_code::restoring}}) {
      const bool is_marked = has_leader_report ? condition(*health_.leader).cause == cause
                                               : find_cause(cause).has_value();
      if (is_marked) return partition_outage{code};
    }
    return std::nullopt;
  }

  /// Returns a damaged multi-writer replica that no other one can repair, because each of them is
  /// damaged too, or waits for data itself.
  std::optional<std::size_t> find_irreparable_replica() const {
    std::optional<std::size_t> damaged;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      if (row_ == nullptr || !row_->involves(links_.ids[i])) continue;
      if (!reports_[i]) return std::nullopt;
      if (reports_[i]->getRole() == message::Role::DAMAGED)
        damaged = i;
      else if (!reports_[i]->getIncomplete())
        return std::nullopt;
    }
    return damaged;
  }

  /// Returns the first case that applies. Those that need an operator come first.
  partition_outage explain_outage() const {
    // Collect the voters that do not count, and an explanation, preferably the leader's.
    std::vector<std::string> missing, lost;
    std::string detail;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      if (!health_.replicas[i].is_voter) continue;
      if (!is_reachable(i))
        missing.push_back(nodes_[i].name);
      else if (condition(i).vote == vote_state::LOST)
        lost.push_back(nodes_[i].name);

      // Skip the reasons that would not help. That of a lease group only describes the node's role,
      // and a Raft group's missing quorum is explained by the findings about nodes and links.
      if (!reports_[i] || service_.has_holder()) continue;
      if (has_total_order() && condition(i).cause == condition_cause::NO_QUORUM) continue;
      if (detail.empty() || health_.leader == i) detail = reports_[i]->getReason();
    }

    // These outages last until an operator acts.
    const bool is_recovering = row_ && (row_->step == move_phase::frozen ||
                                        (row_->surviving_disk != 0 && !health_.leader));
    if (has_total_order() && is_recovering) return {finding_code::recovery_unfinished};
    if (find_cause(condition_cause::ONLY_COPY_LOST))
      return {finding_code::only_copy_lost, lost, detail};
    if (const auto at = find_irreparable_replica())
      return {finding_code::only_copy_lost, lost,
              nodes_[*at].name + " has damaged files: " + reports_[*at]->getReason().cStr()};
    if (find_cause(condition_cause::QUORUM_LOST) && !lost.empty())
      return {finding_code::quorum_lost, lost};

    // This one ends when enough of the missing nodes return. If only voters that have lost their
    // data are running, and they are as many as a quorum, all missing nodes are needed.
    if (!missing.empty() && health_.counting < health_.needed) {
      const bool needs_all = health_.counting == 0 && lost.size() >= health_.needed;
      return {service_.has_holder() ? finding_code::no_lease_quorum : finding_code::no_quorum,
              missing, lost.empty() ? "" : detail,
              needs_all ? missing.size() : health_.needed - health_.counting, needs_all};
    }

    // No missing node explains the outage, so report the symptom.
    if (service_.has_holder()) return {finding_code::no_holder};
    if (has_total_order())
      return {health_.leader ? finding_code::cannot_commit : finding_code::no_leader, {}, detail};
    return {health_.departed > 0 ? finding_code::awaits_rebuild : finding_code::too_few_replicas,
            {},
            detail};
  }

  const cluster_layout& layout_;
  const service_layout& service_;
  const std::vector<node_health>& nodes_;
  const node_links& links_;
  const partition_reports& reports_;
  const assignment* row_ = nullptr;
  std::vector<node_id> counting_;  ///< The voters on which a quorum can count.
  std::vector<node_id> stalled_;   ///< Those of them whose disks store nothing.
  partition_health health_;
};

}  // namespace understudy

// assess_cluster(), near the end of the file, works from the nodes up to the cluster:
// 1. assess_nodes() decides the *presence* of each node. A node is `silent` if it was asked and has
//    not reported, although its peers hear it. It is `unreachable` if nobody hears it.
// 2. node_links notes which running nodes do not hear each other.
// 3. partition_assessor judges each partition: it finds the members, counts their votes, and looks
//    for a quorum. Without one, it names the most likely cause of the outage.
// 4. add_recovery() finds out whether the command `recover` would help.
//
// advise_stop() uses the result to tell a stopping node whether the others can do without it.
//
// A *layout* is what the configuration and the cluster view say should exist. A *voter* is a
// replica that counts toward a quorum. An *executor* is a replica that runs requests: the leader,
// or with several writers, any of them. A *holder* is the node with the lease of a singleton or of
// virtual addresses. Nodes are identified by their position in cluster_health::nodes.

#include "actors/admin/status/cluster_health.hpp"

#include "actors/cluster/metadata/recovery_plan.hpp"
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/node/findings/finding_code.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <utility>

namespace understudy {

namespace {

using layout_kind = service_layout::kind;
using replica_report = message::ServiceStatus::Reader;

/// The reports about one partition, in the order of the nodes.
using partition_reports = std::vector<std::optional<replica_report>>;

/// A replica counts as lagging if the oldest entry that the replica lacks has this age.
constexpr std::uint64_t lagging_ms = 5000;

/// Returns how many of `voters` replicas form a quorum of the kind `level`.
std::size_t size_of(service_layout::quorum level, std::size_t voters) {
  using enum service_layout::quorum;
  if (level == one) return 1;
  return level == majority ? voters / 2 + 1 : voters;
}

/// Returns the replicas that a write with the service's default level needs. With leader-leader,
/// the level `all` waits only for the reachable nodes, and so counts as a majority.
service_layout::quorum default_write_quorum(const service_config& service) {
  using enum service_layout::quorum;
  if (service.acknowledge == acknowledgement::async) return one;
  const bool needs_all =
      service.acknowledge == acknowledgement::all && has_coordinator(service.replication);
  return needs_all ? all : majority;
}

service_layout::quorum default_read_quorum(const service_config& service) {
  using enum service_layout::quorum;
  using reads = read_policy::kind;
  // Without a read policy of its own, a service reads at the level at which it writes.
  const bool reads_locally =
      service.reads.mode == reads::local ||
      (service.reads.mode == reads::configured && service.acknowledge == acknowledgement::async);
  if (has_independent_replicas(service.replication) || reads_locally) return one;
  return service.reads.mode == reads::all ? all : majority;
}

service_layout layout_of_service(const service_config& service) {
  service_layout layout{
      .name = service.name, .pattern = service.replication, .partitions = service.partitions};
  if (has_several_writers(service.replication))
    layout.needs = std::max(default_read_quorum(service), default_write_quorum(service));
  return layout;
}

/// Returns true if `name` is a node of `layout` that is neither draining nor leaving.
bool is_active_node(const cluster_layout& layout, const std::string& name) {
  const auto* known = layout.view->find(node_id_of(name));
  return known != nullptr ? known->membership == node_membership::active
                          : std::ranges::count(layout.nodes, name) > 0;
}

std::optional<std::size_t> position_of(const std::vector<node_health>& nodes,
                                       capnp::Text::Reader name) {
  const auto it = std::ranges::find(nodes, std::string_view{name.cStr()}, &node_health::name);
  if (it == nodes.end()) return std::nullopt;
  return static_cast<std::size_t>(it - nodes.begin());
}

/// Lists the nodes and decides the presence of each.
std::vector<node_health> assess_nodes(const cluster_layout& layout,
                                      const std::vector<node_observation>& observations) {
  std::vector<node_health> nodes;
  const auto add = [&](const std::string& name) {
    if (nodes.size() < assessed_nodes_max && !position_of(nodes, name)) nodes.push_back({name});
  };

  // The nodes that were asked come first, followed by the other nodes of the layout.
  for (const auto& each : observations)
    nodes.push_back(
        {.name = each.name,
         .presence = each.status ? node_presence::up : node_presence::unreachable,
         .status = each.status,
         .has_stalled_disk = each.status && has_notice(*each.status, finding_code::disk_stalled),
         .error = each.error,
         .is_foreign = each.is_foreign});
  for (const auto& name : layout.nodes) add(name);

  // A node without a report still runs if a reporting node receives its heartbeats.
  for (const auto& each : observations) {
    if (!each.status) continue;
    for (auto other : each.status->getNodes()) {
      // Learn further nodes only from a newer view. An older one may still list a removed node.
      if (each.status->getViewVersion() > layout.view->version) add(other.getName());
      const auto at = position_of(nodes, other.getName());
      if (!at || nodes[*at].status || other.getState() != "alive") continue;
      const bool was_asked = *at < observations.size();
      nodes[*at].presence = was_asked ? node_presence::silent : node_presence::up;
    }
  }
  return nodes;
}

/// Returns true if the cluster has revoked the keys of `node`, and accepts no newer key of it.
bool is_revoked(const cluster_view& view, const peer& node) {
  const auto prefix = node_certificate_name("", node.name);
  const auto revoked = view.revoked_names.lower_bound(prefix);
  const bool has_revoked_name =
      revoked != view.revoked_names.end() && revoked->first.starts_with(prefix);
  if (!has_revoked_name || !node.file_keys.empty()) return false;
  return node.key_hash.empty() || !view.accepts_key(node.key_hash, false);
}

/// Explains why nodes are absent, by the errors with which their peers have failed to dial them,
/// and by what the view says about them. Such an error replaces that of the query for the report,
/// because it concerns the links between the nodes themselves.
void explain_absences(const cluster_view& view, std::vector<node_health>& nodes) {
  // In reverse order, the error of the first reporter is written last, and stays.
  for (auto reporter = nodes.rbegin(); reporter != nodes.rend(); ++reporter)
    for (const auto other : reporter->status.value_or(message::NodeStatus::Reader{}).getNodes()) {
      const auto at = other.hasDialError() ? position_of(nodes, other.getName()) : std::nullopt;
      if (!at) continue;
      auto& dialed = nodes[*at];
      if (dialed.presence == node_presence::unreachable && !dialed.is_foreign)
        dialed.error = other.getDialError();
    }

  // Only a view that the cluster has agreed on can show that a node is no member.
  for (auto& node : nodes) {
    const auto* known = view.find(node_id_of(node.name));
    node.is_in_cluster = known != nullptr || view.generation() == 0 || view.nodes.empty();
    node.is_revoked = known != nullptr && is_revoked(view, *known);
    if (node.is_revoked) node.error = "its keys are revoked";
  }
}

/// Returns the reports about each partition of `service`.
std::vector<partition_reports> reports_about(const service_layout& service,
                                             const std::vector<node_health>& nodes) {
  std::vector<partition_reports> reports(service.partitions, partition_reports(nodes.size()));
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].status) continue;
    for (auto summary : nodes[i].status->getServices()) {
      if (summary.getName() != service.name) continue;
      // The summary of a service with one partition is the report of that partition.
      if (service.partitions == 1) reports[0][i] = summary;
      for (auto each : summary.getPerPartition())
        if (each.getPartition() < service.partitions) reports[each.getPartition()][i] = each;
    }
  }
  return reports;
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
    const bool is_recovering =
        row_ && (row_->step == move_step::frozen || (row_->surviving_disk != 0 && !health_.leader));
    if (has_total_order() && is_recovering) return {finding_code::recovery_unfinished};
    if (find_cause(condition_cause::ONLY_COPY_LOST))
      return {finding_code::only_copy_lost, lost, detail};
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

/// Assesses the metadata group, and finds the controller.
metadata_health assess_metadata(const cluster_layout& layout, const std::vector<node_health>& nodes,
                                const node_links& links) {
  metadata_health health;
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  if (row == nullptr) return health;
  health.replicas = row->replicas.size();
  for (const auto& node : nodes) {
    if (node.presence == node_presence::unreachable && row->has_replica(node_id_of(node.name)))
      health.unreachable.push_back(node.name);
    // A node that names itself as the controller is believed over one that names another.
    const auto at = node.status ? position_of(nodes, node.status->getController()) : std::nullopt;
    if (!at || nodes[*at].presence == node_presence::unreachable) continue;
    if (health.controller.empty() || nodes[*at].name == node.name)
      health.controller = nodes[*at].name;
  }

  // The group is an ordinary Raft group with one partition, so the same rules apply.
  partition_reports reports;
  for (const auto& node : nodes)
    reports.push_back(node.status && node.status->hasMetadata()
                          ? std::optional{node.status->getMetadata()}
                          : std::nullopt);
  const service_layout group{std::string{metadata_group_name}};
  health.group = partition_assessor{layout, group, nodes, links, reports}.assess(0);
  return health;
}

/// Marks the nodes that store no partition of a service, and are members nevertheless.
void add_members_without_replicas(const cluster_layout& layout, std::vector<node_health>& nodes) {
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  for (auto& node : nodes)
    node.is_member |= is_active_node(layout, node.name) ||
                      (row != nullptr && row->has_replica(node_id_of(node.name)));
}

/// Returns true if `recover` may be the next step for `partition`. A Raft group whose replicas
/// still wait for an election, as at its first start, only looks as if it had lost its data.
bool is_stuck(const partition_health& partition) {
  if (!partition.outage) return partition.departed > 0;
  return partition.outage->code != finding_code::no_leader ||
         std::ranges::none_of(partition.replicas, [](const replica_health& each) {
           return each.condition.service == service_state::WAITS;
         });
}

/// Marks the partitions that `recover` would repair. The command loses data, so only its own
/// planner may decide that it is the next step.
void add_recovery(const cluster_view& view, cluster_health& health) {
  std::map<std::pair<std::string_view, std::uint32_t>, partition_health*> stuck;
  if (is_stuck(health.metadata.group)) stuck[{metadata_group_name, 0}] = &health.metadata.group;
  for (auto& [service, partitions] : health.services)
    for (std::uint32_t i = 0; i < partitions.size(); ++i)
      if (is_stuck(partitions[i])) stuck[{service->name, i}] = &partitions[i];
  if (stuck.empty()) return;

  // Some partition is stuck, so gather the planner's input.
  metadata::node_statuses statuses;
  std::set<std::string> heard;
  for (const auto& node : health.nodes) {
    if (!node.status) continue;
    statuses.emplace(node.name, *node.status);
    for (const auto name : node.status->getRecentlyHeard()) heard.insert(name);
  }

  // An unreachable node counts as lost, unless it was heard moments ago and may still return.
  std::vector<std::string> lost;
  for (const auto& node : health.nodes) {
    if (node.presence != node_presence::unreachable) continue;
    lost.push_back(node.name);
    if (heard.contains(node.name)) health.recently_heard.push_back(node.name);
  }
  if (!health.recently_heard.empty()) return;

  // Recommend the command only if the planner accepts it, and it would repair something.
  auto plan = metadata::plan_recovery(view, lost, statuses);
  if (!plan || plan->order.groups.empty()) return;
  health.recover_command =
      fmt::format("the command recover{}{}", lost.empty() ? "" : " --lost ", fmt::join(lost, ","));
  for (const auto& each : plan->order.groups)
    if (const auto found = stuck.find({each.name, each.partition}); found != stuck.end())
      found->second->needs_recovery = true;
}

/// Returns true if `node` runs, and has not reported that it is stopping.
bool is_staying(const node_health& node) {
  return node.presence != node_presence::unreachable &&
         (!node.status || node.status->getStoppingSinceMillis() == 0);
}

/// When a node goes away, compared with the stopping node that asks.
enum class stop_turn { earlier, together, later };

/// Returns the turn of each of `nodes`, compared with the stopping node `name`. The nodes of one
/// host share a turn. A host with a node that is already down goes first.
std::vector<stop_turn> stop_turns(const cluster_view& view, const std::vector<node_health>& nodes,
                                  const std::string& name) {
  const auto host_of = [&](const std::string& node) {
    const auto* known = view.find(node_id_of(node));
    return known == nullptr || known->host.empty() ? node : known->host;
  };

  // Each host takes its place by the time at which its first node began to stop. The name of the
  // host breaks a tie.
  std::map<std::string, std::set<std::int64_t>> times;
  for (const auto& each : nodes)
    if (!is_staying(each))
      times[host_of(each.name)].insert(each.status ? each.status->getStoppingSinceMillis() : 0);
  const auto place = [&](const std::string& node) {
    return std::pair{*times.at(host_of(node)).begin(), host_of(node)};
  };

  std::vector<stop_turn> turns;
  for (const auto& each : nodes) {
    if (is_staying(each) || place(each.name) > place(name))
      turns.push_back(stop_turn::later);
    else if (place(each.name) == place(name))
      turns.push_back(stop_turn::together);
    else
      turns.push_back(stop_turn::earlier);
  }
  return turns;
}

/// What it means for one group if the nodes whose turn is `together` stop now.
enum class stop_effect {
  harmless,      ///< The group keeps a quorum, or could never keep one without these nodes.
  already_down,  ///< Too few voters are reachable for a quorum, even with these nodes.
  loses_quorum   ///< The other nodes have no caught-up quorum yet.
};

stop_effect effect_of_stop(const partition_health& group, const std::vector<node_health>& nodes,
                           const std::vector<stop_turn>& turns, const node_links& links) {
  // Sort the voters into those that go now, and those that stay and are caught up.
  std::size_t running = 0;
  std::size_t going = 0;
  bool takes_vote = false;
  std::vector<node_id> rest;
  for (std::size_t i = 0; i < group.replicas.size(); ++i) {
    const auto& replica = group.replicas[i];
    if (!replica.is_voter) continue;
    if (nodes[i].presence != node_presence::unreachable) ++running;
    const auto vote = replica.condition.vote;
    if (turns[i] == stop_turn::together) {
      ++going;
      takes_vote |= vote == vote_state::CURRENT || vote == vote_state::BEHIND;
    }
    const bool is_caught_up =
        vote == vote_state::CURRENT && !replica.is_behind && !nodes[i].has_stalled_disk;
    if (turns[i] == stop_turn::later && is_caught_up) rest.push_back(links.ids[i]);
  }

  // Waiting is pointless if no vote goes, or if the other voters could never form a quorum. A voter
  // whose node has left the cluster never returns, so it counts only while a move replaces it.
  const bool is_rebuilding = std::ranges::any_of(group.replicas, &replica_health::is_moving);
  const auto possible_voters = group.voters - (is_rebuilding ? 0 : group.departed);
  if (!takes_vote || possible_voters < going + group.needed) return stop_effect::harmless;
  if (running < group.needed) return stop_effect::already_down;

  // One of the remaining voters must be able to collect a quorum over the links that work.
  const bool keeps_quorum = std::ranges::any_of(rest, [&](node_id executor) {
    return is_linked_to_quorum(executor, {.read_quorum = group.needed}, rest,
                               std::bind_front(&node_links::hears, &links),
                               [](node_id) { return true; });
  });
  return keeps_quorum ? stop_effect::harmless : stop_effect::loses_quorum;
}

/// The background work of one partition.
struct outbox_figures {
  std::uint64_t messages = 0;
  std::uint64_t bytes = 0;
  std::uint64_t timers = 0;
  std::uint64_t dead_letters = 0;
  std::uint64_t replies = 0;
  std::uint64_t reply_bytes = 0;
};

}  // namespace

std::size_t service_layout::quorum_of(std::size_t voters) const {
  const bool is_elected = has_total_order() || (has_holder() && uses_lease);
  return size_of(is_elected ? quorum::majority : needs, voters);
}

bool is_linked_to_quorum(node_id executor, const replica_condition& needs,
                         const std::vector<node_id>& voters,
                         const std::function<bool(node_id, node_id)>& hears,
                         const std::function<bool(node_id)>& can_store) {
  // Find the voters that a write reaches, directly or relayed, over links that work both ways.
  std::vector reached{executor};
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (const auto each : voters)
      if (std::ranges::count(reached, each) == 0 && hears(each, reached[i]) &&
          hears(reached[i], each))
        reached.push_back(each);

  // A voter counts only if the executor hears its answer.
  std::size_t readers = 0;
  std::size_t writers = 0;
  for (const auto each : voters) {
    if (each != executor && !hears(executor, each)) continue;
    if (each == executor || hears(each, executor)) ++readers;
    if (std::ranges::count(reached, each) > 0 && can_store(each)) ++writers;
  }
  return readers >= needs.read_quorum && writers >= needs.write_quorum;
}

bool has_notice(message::NodeStatus::Reader status, finding_code code) {
  for (const auto each : status.getNotices())
    if (each.getCode() == name_of(code)) return true;
  return false;
}

void cluster_layout::adopt(view_ptr next) {
  if (next->nodes.empty()) return;
  view = std::move(next);
  nodes.clear();
  for (const auto& each : view->nodes) nodes.push_back(each.name);
}

bool is_settled_replica(const assignment& row, node_id node) {
  return row.has_replica(node) && std::ranges::count(row.joining, node) == 0;
}

bool is_elastic(const cluster_view& view) {
  return view.placements.contains(metadata_group_name);
}

std::size_t count_moves(const cluster_view& view) {
  std::size_t count = 0;
  for (const auto& [name, group] : view.placements)
    if (!view.is_dropped(name))
      count +=
          static_cast<std::size_t>(std::ranges::count_if(group.partitions, &assignment::is_moving));
  return count;
}

cluster_layout layout_of(const cluster_config& config) {
  cluster_layout layout;
  for (const auto& each : config.nodes) layout.nodes.push_back(each.name);
  std::ranges::sort(layout.nodes);
  for (const auto& each : config.services) layout.services.push_back(layout_of_service(each));
  for (const auto& each : config.singletons)
    layout.services.push_back(
        {.name = each.name, .type = layout_kind::singleton, .uses_lease = each.uses_lease});
  for (const auto& each : config.services)
    if (each.addresses)
      layout.services.push_back({.name = leader_address_name(each.name),
                                 .type = layout_kind::address,
                                 .uses_lease = each.addresses->uses_lease});
  return layout;
}

const char* name_of(node_presence presence) {
  constexpr const char* names[] = {"up", "silent", "unreachable"};
  return names[static_cast<std::size_t>(presence)];
}

bool sum_outboxes(const std::vector<message::NodeStatus::Reader>& statuses,
                  std::string_view service, message::NodeStatus::Outbox::Builder out) {
  // Each replica of a partition reports the same backlog, apart from its lag. So take the highest
  // figures of each partition, which hide no backlog, and then add up the partitions.
  std::map<std::uint32_t, outbox_figures> partitions;
  for (const auto& node : statuses)
    for (const auto outbox : node.getOutboxes()) {
      if (outbox.getService().cStr() != service) continue;
      out.setService(outbox.getService());

      // The node with the largest backlog speaks for the cluster.
      const auto types = outbox.getTypes();
      const bool has_largest_backlog =
          types.size() > 0 &&
          (out.getTypes().size() == 0 || types[0].getCount() > out.getTypes()[0].getCount());
      if (has_largest_backlog) out.setTypes(types);
      if (outbox.hasBlocked() && !out.hasBlocked()) out.setBlocked(outbox.getBlocked());
      out.setOldestMillis(std::max(out.getOldestMillis(), outbox.getOldestMillis()));

      for (const auto each : outbox.getPerPartition()) {
        auto& most = partitions[each.getPartition()];
        most.messages = std::max(most.messages, each.getMessages());
        most.bytes = std::max(most.bytes, each.getBytes());
        most.timers = std::max(most.timers, each.getTimers());
        most.dead_letters = std::max(most.dead_letters, each.getDeadLetters());
        most.replies = std::max(most.replies, each.getKeptReplies());
        most.reply_bytes = std::max(most.reply_bytes, each.getKeptReplyBytes());
      }
    }

  for (const auto& [partition, figures] : partitions) {
    out.setMessages(out.getMessages() + figures.messages);
    out.setBytes(out.getBytes() + figures.bytes);
    out.setTimers(out.getTimers() + figures.timers);
    out.setDeadLetters(out.getDeadLetters() + figures.dead_letters);
    out.setKeptReplies(out.getKeptReplies() + figures.replies);
    out.setKeptReplyBytes(out.getKeptReplyBytes() + figures.reply_bytes);
  }
  return out.hasService();
}

cluster_health assess_cluster(const cluster_layout& layout,
                              const std::vector<node_observation>& observations) {
  // The nodes and their links come first, because every partition depends on them.
  cluster_health health{assess_nodes(layout, observations)};
  explain_absences(*layout.view, health.nodes);
  const node_links links{health.nodes};

  // Assess each partition. A node with a replica of any partition is a member.
  for (const auto& service : layout.services) {
    auto& partitions = health.services.emplace_back(service_health{&service}).partitions;
    const auto reports = reports_about(service, health.nodes);
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      partitions.push_back(
          partition_assessor{layout, service, health.nodes, links, reports[i]}.assess(i));
      for (std::size_t node = 0; node < health.nodes.size(); ++node)
        health.nodes[node].is_member |= partitions.back().replicas[node].is_member;
    }
  }
  add_members_without_replicas(layout, health.nodes);

  // A recovery covers the services and the metadata group, so both must be assessed before it.
  health.metadata = assess_metadata(layout, health.nodes, links);
  add_recovery(*layout.view, health);
  health.moves = count_moves(*layout.view);

  // If several nodes share a host, note the number of processes for the warning about idle ones.
  auto storing = layout.view->nodes;
  std::erase_if(storing, [](const peer& each) {
    return each.is_witness || each.membership != node_membership::active;
  });
  if (const auto count = count_failure_domains(storing); count.hosts < count.nodes)
    health.processes = count.nodes;
  return health;
}

stop_advice advise_stop(const cluster_view& view, const cluster_health& health,
                        const std::string& name) {
  const auto& nodes = health.nodes;
  const auto self = position_of(nodes, name);

  // Other stopping nodes decide by the reports, too. Until this node's own report shows that it is
  // stopping, they may be counting on it to stay.
  if (!self || !nodes[*self].status || is_staying(nodes[*self]))
    return {.obstacle = "its own report"};
  if (view.is_provisional || nodes.size() == 1) return {.is_worth_waiting = false};

  // If no node stays, the whole cluster is stopping, and there is no quorum to preserve. That is
  // certain only if some other node has reported its stop, and is not merely unreachable.
  if (std::ranges::none_of(nodes, is_staying)) {
    const auto silent =
        std::ranges::count(nodes, node_presence::unreachable, &node_health::presence);
    stop_advice advice{.rests_on_silence = silent > 0};
    if (silent + 1 < std::ssize(nodes)) advice.is_needed = false;
    return advice;
  }

  // Otherwise, wait for the first group that would lose its quorum.
  const auto wait_for_quorum = [&](const std::string& group) {
    stop_advice advice{.obstacle = "a caught-up quorum of " + group + " on the other nodes"};
    const auto says_that_it_stays = [](const auto& each) {
      return each.status && is_staying(each);
    };
    if (std::ranges::any_of(nodes, says_that_it_stays)) advice.is_needed = true;
    return advice;
  };
  bool lacks_quorum = false;
  const auto turns = stop_turns(view, nodes, name);
  const node_links links{nodes};
  const auto needs_node = [&](const partition_health& group) {
    const auto effect = effect_of_stop(group, nodes, turns, links);
    if (effect == stop_effect::already_down) lacks_quorum = true;
    return effect == stop_effect::loses_quorum;
  };
  for (const auto& [service, partitions] : health.services)
    if (!view.is_missing_somewhere(service->name) && std::ranges::any_of(partitions, needs_node))
      return wait_for_quorum(service->name);
  if (needs_node(health.metadata.group)) return wait_for_quorum("the metadata group");

  // The node may stop. If a group is down, though, its silent nodes may still return and need it.
  if (lacks_quorum) return {.rests_on_silence = true};
  return {.is_needed = false};
}

}  // namespace understudy

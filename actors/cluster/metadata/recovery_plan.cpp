// recovery_planner::run() takes three steps:
//
// 1. resolve_names() turns the operator's `--lost` into the list of *lost* nodes. All other nodes
//    of the view are *survivors*.
// 2. check_survivors() makes sure that no lost node runs, and that each survivor has reported.
// 3. Each partition is added to the plan if it cannot go on without the lost nodes. plan_by_logs()
//    decides that for a Raft group, and plan_by_assignment() for the other groups.
//
// During a move, `row.previous` has the replicas from before the move. A replica is *incomplete*
// while it still waits for its group's data.

#include "actors/cluster/metadata/recovery_plan.hpp"

#include "actors/replication/replica/condition.hpp"
#include "runtime/core/records/partition.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

namespace understudy::metadata {

namespace {

/// The free space that the small files of a recovery need.
constexpr std::uint64_t recovery_bytes_min = 1u << 20;

using replica_status = message::ServiceStatus::Reader;
/// The replicas of one partition on the surviving nodes, by the name of the node.
using surviving_replicas = std::map<std::string, replica_status>;
using replicas_by_partition = std::map<std::pair<std::string, std::uint32_t>, surviving_replicas>;

/// Sorts the reported replicas by partition. Skips those that the view does not assign.
replicas_by_partition collect_replicas(const cluster_view& view, const node_statuses& statuses) {
  replicas_by_partition all;
  for (const auto& [node, reported] : statuses) {
    const auto add = [&, &name = node](replica_status replica) {
      const auto* row = view.find_assignment(replica.getName().cStr(), replica.getPartition());
      if (row != nullptr && row->involves(node_id_of(name)) &&
          replica.getRole() != message::Role::UNKNOWN)
        all[{replica.getName(), replica.getPartition()}][name] = replica;
    };
    if (reported.hasMetadata()) add(reported.getMetadata());
    for (const auto each : reported.getServices()) {
      if (each.getPartitions() <= 1) add(each);
      for (const auto partition : each.getPerPartition()) add(partition);
    }
  }
  return all;
}

/// Returns a value by which logs compare as in a Raft election: by epoch, and then by length.
std::pair<std::uint64_t, std::uint64_t> log_end_of(replica_status replica) {
  return {replica.getLastEpoch(), replica.getLastIndex()};
}

/// Returns true if `replica` may vote. One that lags may, but one that has lost its data may not.
bool counts_for_majority(replica_status replica) {
  const auto vote = replica.getCondition().getVote();
  return vote == vote_state::CURRENT || vote == vote_state::BEHIND;
}

/// Returns true if the replica on `node` leads a majority of the survivors, or could be elected. A
/// majority is not enough for that: a witness with the longest log blocks every election.
bool can_lead(const std::string& node, const surviving_replicas& replicas, const assignment& row) {
  const auto own = replicas.at(node);
  const bool is_leader = own.getRole() == message::Role::LEADER;
  const bool is_candidate = counts_for_majority(own) && own.getRole() != message::Role::WITNESS &&
                            !own.getQuorumLost() && !own.getIncomplete();
  const bool awaits_earlier_recovery = row.surviving_disk != 0 && !is_leader;
  if (!is_candidate || awaits_earlier_recovery) return false;

  // Count the votes as an election would: a voter refuses a candidate with an older log.
  std::size_t voters = 0;
  std::size_t votes = 0;
  for (const auto member : own.getMembers()) {
    if (member.getKind().startsWith("learner")) continue;
    ++voters;
    const auto other = replicas.find(member.getName());
    if (other == replicas.end() || !counts_for_majority(other->second)) continue;
    if (is_leader || log_end_of(other->second) <= log_end_of(own)) ++votes;
  }
  return 2 * votes > voters;
}

bool has_leader_or_majority(const surviving_replicas& replicas, const assignment& row) {
  return std::ranges::any_of(replicas,
                             [&](const auto& each) { return can_lead(each.first, replicas, row); });
}

/// Returns true if a multi-writer replica has found that neither it nor any peer has data. It then
/// waits for the operator. A replica with damaged files does not count, because it is not
/// incomplete.
bool has_lost_all_copies(const surviving_replicas& replicas) {
  return std::ranges::any_of(replicas, [](const auto& each) {
    const auto& [node, replica] = each;
    return replica.getIncomplete() &&
           read_condition(replica).cause == condition_cause::ONLY_COPY_LOST;
  });
}

/// Returns true if the multi-writer replica on `node` has a new directory, and has received
/// nothing.
bool is_empty_replica(const std::string& node, const surviving_replicas& replicas) {
  const auto found = replicas.find(node);
  if (found == replicas.end()) return false;
  const auto replica = found->second;
  return replica.getIncomplete() && replica.getAppliedIndex() == 0 && replica.getRecords() == 0;
}

/// Returns a running node of `row` whose program lacks `service`, as after a rollback, or null.
///
/// The view also records which services a node lacks. But that may be out of date, because the view
/// cannot change while the metadata group has no majority. So the nodes' own reports decide.
const std::string* find_node_without(const std::string& service, const assignment& row,
                                     const node_statuses& statuses) {
  if (service == metadata_group_name) return nullptr;
  for (const auto& [node, reported] : statuses) {
    bool runs_service = false;
    for (const auto each : reported.getServices()) runs_service |= each.getName() == service;
    if (!runs_service && row.involves(node_id_of(node))) return &node;
  }
  return nullptr;
}

failure refused_recovery(const std::string& reason, errc code = errc::invalid_input) {
  return {code, "nothing was changed: " + reason};
}

failure not_loaded(const std::string& node, const std::string& group) {
  return refused_recovery(
      fmt::format("{0} has not loaded its replica of \"{1}\"; wait, or read the events of {0}",
                  node, group),
      errc::unreachable);
}

/// The state of one plan_recovery().
class recovery_planner {
 public:
  recovery_planner(const cluster_view& view, const node_statuses& statuses)
      : view_(view), statuses_(statuses), replicas_(collect_replicas(view, statuses)) {}

  result<recovery_plan> run(const std::vector<std::string>& lost) && {
    if (view_.generation() == 0)
      return refused_recovery(
          "no cluster view was found; start the nodes that still have their disks, or "
          "restore a backup");
    if (const auto resolved = resolve_names(lost); !resolved) return resolved.error();
    if (const auto present = check_survivors(); !present) return present.error();
    if (const auto spacious = check_disks(); !spacious) return spacious.error();
    plan_.order.view_version = view_.version;

    // Raft groups are judged by their logs, and all other groups by their assignments.
    for (const auto& [name, group] : view_.placements) {
      if (view_.is_dropped(name)) continue;
      for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
        const auto planned =
            group.has_total_order() ? plan_by_logs(name, i) : plan_by_assignment(name, i);
        if (!planned) return planned.error();
      }
    }

    // Without a controller, the recovered view is built on this one, so all survivors must have it.
    for (const auto& [name, reported] : statuses_)
      if (plan_.order.includes_metadata_group() && reported.getViewVersion() != view_.version)
        return refused_recovery(
            name + " has another cluster view than the plan; check the network between the nodes",
            errc::unreachable);
    return std::move(plan_);
  }

 private:
  bool is_lost(const std::string& name) const {
    return std::ranges::count(plan_.order.lost, name) > 0;
  }
  bool survives(node_id node) const {
    const auto* known = view_.find(node);
    return known != nullptr && !is_lost(known->name);
  }

  /// Fills the plan's list of lost nodes from the names that the operator has given.
  status resolve_names(const std::vector<std::string>& lost) {
    // Each name is a node, a host, or a node that has been removed already.
    std::set<std::string> hosts;
    for (const auto& name : lost) {
      const auto* node = view_.find(node_id_of(name));
      if (node == nullptr && std::ranges::count(view_.nodes, name, &peer::host) == 0 &&
          std::ranges::count(view_.removed_nodes, name) == 0)
        return refused_recovery("the cluster has no node \"" + name +
                                "\"; `status` shows the names");
      hosts.insert(node != nullptr && !node->host.empty() ? node->host : name);
    }

    // The silent nodes on the host of a lost node are lost with it.
    for (const auto& each : view_.nodes)
      if (std::ranges::count(lost, each.name) > 0 ||
          (hosts.contains(each.host) && !statuses_.contains(each.name)))
        plan_.order.lost.push_back(each.name);
    return done{};
  }

  /// Checks that the plan rests on complete knowledge: no lost node runs, and no survivor is
  /// silent.
  status check_survivors() const {
    // A node runs if it has responded, or if any survivor hears it.
    std::set<std::string> heard;
    for (const auto& [name, reported] : statuses_) {
      heard.insert(name);
      for (const auto other : reported.getNodes())
        if (other.getState() == "alive") heard.insert(other.getName());
    }

    // Every node must be either lost and silent, or a survivor that has responded.
    std::vector<std::string> silent;
    for (const auto& each : view_.nodes) {
      if (is_lost(each.name) && heard.contains(each.name))
        return refused_recovery(each.name + " is running; stop the node, or omit it from --lost");
      if (!is_lost(each.name) && !statuses_.contains(each.name)) silent.push_back(each.name);
    }
    if (silent.empty()) return done{};
    return refused_recovery(
        fmt::format("no status from {}, which may have newer data than the other nodes; start each "
                    "such node, or add it to --lost if its disk will not return",
                    fmt::join(silent, ", ")));
  }

  /// Fails if a survivor has a full disk, because a replica that cannot record the recovery ends
  /// its node.
  status check_disks() const {
    for (const auto& [name, reported] : statuses_) {
      const auto disk = reported.getDisk();
      if (disk.getLimit() > 0 && disk.getUsed() + recovery_bytes_min > disk.getLimit())
        return refused_recovery("the disk of " + name + " is full; free at least 1 MiB on it, " +
                                "outside its data directory, and repeat the command");
    }
    return done{};
  }

  /// Adds a partition to the plan. `outcome` tells the operator what becomes of it.
  void add_group(const std::string& name, std::uint32_t index, bool starts_empty,
                 const std::string& outcome) {
    const auto& rows = view_.placements.at(name).partitions;
    plan_.order.groups.push_back({name, index, rows[index].version, starts_empty});
    const auto subject = name == metadata_group_name
                             ? "The metadata group"
                             : group_name(name, {index, static_cast<std::uint32_t>(rows.size())});
    plan_.description.push_back(subject + " " + outcome);
  }

  /// Returns true if the group cannot begin to serve without a lost node, although a majority may
  /// have survived.
  ///
  /// The first start of a group needs all its nodes, and an empty replica needs half of the others.
  /// So the group is stuck if it has lost a node, and fewer than half of its replicas are survivors
  /// that have begun.
  bool waits_for_lost_node(const assignment& row, const surviving_replicas& replicas) const {
    const auto& sources = row.previous.empty() ? row.replicas : row.previous;
    const auto has_begun = [&](node_id node) {
      if (!survives(node)) return false;
      const auto found = replicas.find(view_.find(node)->name);
      return found == replicas.end() || !found->second.getIncomplete();
    };
    return !std::ranges::all_of(sources, [this](node_id each) { return survives(each); }) &&
           2 * std::ranges::count_if(sources, has_begun) < std::ssize(sources);
  }

  /// Fails if the group has lost a node, and a survivor does not know yet whether it is empty.
  status check_loaded(const std::string& name, const assignment& row,
                      const surviving_replicas& replicas) const {
    const auto& sources = row.previous.empty() ? row.replicas : row.previous;
    if (std::ranges::all_of(sources, [this](node_id each) { return survives(each); }) ||
        find_node_without(name, row, statuses_))
      return done{};
    for (const auto id : sources) {
      if (!survives(id)) continue;
      const auto& node = view_.find(id)->name;
      const auto found = replicas.find(node);
      if (row.involves(id) &&
          (found == replicas.end() || found->second.getRole() == message::Role::OPENING))
        return not_loaded(node, name);
    }
    return done{};
  }

  /// Adds a multi-writer partition or a lease group to the plan, if it needs a recovery.
  ///
  /// During a move, both the old and the new replicas need a surviving majority. If d is replacing
  /// a among a, b and c, and a and b are lost, then c and d are a majority of the new replicas, but
  /// d may have no data yet.
  status plan_by_assignment(const std::string& name, std::uint32_t index) {
    const auto& row = *view_.find_assignment(name, index);
    const auto lacks_majority = [this](const std::vector<node_id>& nodes) {
      const auto count =
          std::ranges::count_if(nodes, [this](node_id each) { return survives(each); });
      return !nodes.empty() && 2 * count <= std::ssize(nodes);
    };
    const auto& replicas = replicas_[{name, index}];
    if (!has_lost_all_copies(replicas) && !lacks_majority(row.replicas) &&
        !lacks_majority(row.previous) && !waits_for_lost_node(row, replicas))
      return check_loaded(name, row, replicas);

    // The group needs a recovery. Tell the operator what it keeps.
    std::vector<std::string> names;
    for (const auto each : row.involved_nodes()) {
      if (!survives(each)) continue;
      const auto& node = view_.find(each)->name;
      if (!is_empty_replica(node, replicas)) names.push_back(node);
    }
    std::string outcome;
    if (view_.placements.at(name).is_lease())
      outcome =
          "continues on the surviving nodes. The lost nodes must stay off, or two nodes may hold "
          "the lease.";
    else if (names.empty())
      outcome = "has no surviving replica. ALL RECORDS ARE LOST.";
    else
      outcome = fmt::format(
          "continues with the records of {}. ALL WRITES THAT HAVE NOT ARRIVED THERE ARE LOST, even "
          "if they were acknowledged.",
          fmt::join(names, ", "));
    add_group(name, index, names.empty(), outcome);
    return done{};
  }

  /// Adds a Raft group to the plan, unless its survivors can elect a leader by themselves.
  status plan_by_logs(const std::string& name, std::uint32_t index) {
    const auto& row = *view_.find_assignment(name, index);
    const auto& replicas = replicas_[{name, index}];
    if (has_leader_or_majority(replicas, row)) return done{};

    // A survivor whose program lacks the service cannot report its log, which may be the best one.
    if (const auto* node = find_node_without(name, row, statuses_)) {
      plan_.postponed.emplace(name, *node);
      return done{};
    }

    // Find the survivor with the newest log. A witness has the records only of the metadata group.
    const bool is_metadata = name == metadata_group_name;
    const surviving_replicas::value_type* best = nullptr;
    bool has_lost_node = false;
    for (const auto id : row.involved_nodes()) {
      if (!survives(id)) {
        has_lost_node = true;
        continue;
      }
      const auto& node = *view_.find(id);
      const auto found = replicas.find(node.name);
      if (found == replicas.end() || found->second.getRole() == message::Role::PROXY)
        return not_loaded(node.name, name);
      if ((node.is_witness && !is_metadata) || found->second.getIncomplete()) continue;
      if (best == nullptr || log_end_of(found->second) > log_end_of(best->second)) best = &*found;
    }

    // An earlier recovery has frozen the group, and will finish by itself.
    if (row.step == move_phase::frozen && !has_lost_node && best != nullptr) return done{};
    add_group(name, index, best == nullptr, describe_kept_log(is_metadata, best));
    return done{};
  }

  /// Tells the operator what a Raft group loses if it continues from `best`, which may be null.
  static std::string describe_kept_log(bool is_metadata,
                                       const surviving_replicas::value_type* best) {
    const bool has_log = best != nullptr && best->second.getLastIndex() > 0;
    if (is_metadata)
      return fmt::format(
          "continues from the survivors' cluster view. Later joins, drains, settings and users are "
          "undone{}.",
          has_log ? "" : ", and the cluster's certificate authority is lost");
    if (!has_log) return "has no surviving replica. ALL RECORDS ARE LOST.";

    const auto& [node, replica] = *best;
    auto text = fmt::format(
        "continues with the log of {} up to entry {}. ALL LATER WRITES ARE LOST, even if they were "
        "acknowledged.",
        node, replica.getLastIndex());
    if (replica.getCommitIndex() < replica.getLastIndex())
      text += fmt::format(" The entries after {} take effect, even if they were not acknowledged.",
                          replica.getCommitIndex());
    return text;
  }

  const cluster_view& view_;
  const node_statuses& statuses_;
  replicas_by_partition replicas_;
  recovery_plan plan_;
};

}  // namespace

std::string recovery_plan::id() const {
  auto text = fmt::format("{}", fmt::join(order.lost, ","));
  for (const auto& each : order.groups)
    text += fmt::format(" {}/{}/{}/{}", each.name, each.partition, each.assignment_version,
                        each.starts_empty);
  return fmt::format("{:016x}", actor_key_of(text).value);
}

result<recovery_plan> plan_recovery(const cluster_view& view, const std::vector<std::string>& lost,
                                    const node_statuses& statuses) {
  return recovery_planner{view, statuses}.run(lost);
}

bool is_recovery_pending(const cluster_view& view, const node_statuses& statuses) {
  auto replicas = collect_replicas(view, statuses);
  for (const auto& [name, group] : view.placements) {
    if (view.is_dropped(name)) continue;
    for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
      const auto& row = group.partitions[i];
      const bool is_frozen = row.step == move_phase::frozen;
      const bool awaits_leader =
          row.surviving_disk != 0 && !has_leader_or_majority(replicas[{name, i}], row);
      // A group whose service a survivor lacks cannot finish, so nobody should wait for it.
      if ((is_frozen || awaits_leader) && !find_node_without(name, row, statuses)) return true;
    }
  }
  return false;
}

}  // namespace understudy::metadata

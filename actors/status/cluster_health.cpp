#include "actors/status/cluster_health.hpp"

#include "actors/active_passive/address_follows_leader.hpp"
#include "runtime/config/failure_domains.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

namespace understudy {

namespace {

using layout_kind = service_layout::kind;
using replica_report = message::ServiceStatus::Reader;

/// The reports about one partition, in the order of the nodes.
using partition_reports = std::vector<std::optional<replica_report>>;

/// A replica counts as lagging if the oldest entry that the replica lacks has this age.
constexpr std::uint64_t lagging_ms = 5000;

std::size_t size_of(service_layout::quorum level, std::size_t voters) {
  using enum service_layout::quorum;
  return level == one ? 1 : level == majority ? voters / 2 + 1 : voters;
}

/// With leader-leader, `all` waits only for the reachable nodes.
service_layout::quorum default_write_quorum(const service_config& service) {
  using enum service_layout::quorum;
  if (service.acknowledge == acknowledgement::async) return one;
  return service.acknowledge == acknowledgement::all &&
                 service.replication == replication_pattern::leaderless
             ? all
             : majority;
}

service_layout::quorum default_read_quorum(const service_config& service) {
  using enum service_layout::quorum;
  using reads = read_policy::kind;
  if (service.replication == replication_pattern::leader_leader ||
      service.reads.mode == reads::local ||
      (service.reads.mode == reads::configured && service.acknowledge == acknowledgement::async))
    return one;
  return service.reads.mode == reads::all ? all : majority;
}

service_layout layout_of_service(const service_config& service) {
  service_layout layout{.name = service.name, .partitions = service.partitions};
  switch (service.replication) {
    case replication_pattern::leader_follower: return layout;
    case replication_pattern::none: layout.type = layout_kind::stateless; return layout;
    case replication_pattern::leader_leader: layout.type = layout_kind::leader_leader; break;
    case replication_pattern::leaderless: layout.type = layout_kind::leaderless;
  }
  layout.reads_need = default_read_quorum(service);
  layout.needs = std::max(layout.reads_need, default_write_quorum(service));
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

std::vector<node_health> assess_nodes(const cluster_layout& layout,
                                      const std::vector<node_observation>& observations) {
  std::vector<node_health> nodes;
  const auto add = [&](const std::string& name) {
    if (nodes.size() < assessed_nodes_max && !position_of(nodes, name)) nodes.push_back({name});
  };
  for (const auto& each : observations)
    nodes.push_back(
        {each.name, each.status ? node_presence::up : node_presence::unreachable, each.status});
  for (const auto& name : layout.nodes) add(name);
  for (const auto& each : observations) {
    if (!each.status) continue;
    for (auto other : each.status->getNodes()) {
      // A node with an older view may still list a removed node.
      if (each.status->getViewVersion() > layout.view->version) add(other.getName());
      const auto at = position_of(nodes, other.getName());
      if (at && !nodes[*at].status && other.getState() == "alive")
        nodes[*at].presence = *at < observations.size() ? node_presence::silent : node_presence::up;
    }
  }
  return nodes;
}

/// Returns the reports about each partition of `service`.
std::vector<partition_reports> reports_about(const service_layout& service,
                                             const std::vector<node_health>& nodes) {
  std::vector<partition_reports> reports(service.partitions, partition_reports(nodes.size()));
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (!nodes[i].status) continue;
    for (auto summary : nodes[i].status->getServices()) {
      if (summary.getName() != service.name) continue;
      if (service.partitions == 1) reports[0][i] = summary;
      for (auto each : summary.getPerPartition())
        if (each.getPartition() < service.partitions) reports[each.getPartition()][i] = each;
    }
  }
  return reports;
}

/// Returns `service` with the lowest levels that a node still runs with, because `acknowledge` and
/// `reads` change only at a restart. A replica reports its write level. Its read level is unknown,
/// but a replica without a read quorum names no executor.
service_layout with_running_levels(service_layout service, const std::vector<node_health>& nodes) {
  using enum service_layout::quorum;
  const bool is_leaderless = service.type == layout_kind::leaderless;
  if (!is_leaderless && service.type != layout_kind::leader_leader) return service;
  const auto prefix = "service." + service.name;
  bool awaits_restart = false;
  auto lowest = is_leaderless ? all : majority;
  for (const auto& node : nodes) {
    if (!node.status) continue;
    for (const auto key : node.status->getRestartKeys())
      awaits_restart |= key == prefix + ".acknowledge" || key == prefix + ".reads";
    for (const auto report : node.status->getServices()) {
      if (report.getName() != service.name) continue;
      if (report.getAcknowledge() == "async") lowest = one;
      if (report.getAcknowledge() == "quorum") lowest = std::min(lowest, majority);
    }
  }
  if (!awaits_restart) return service;
  service.needs = lowest;
  service.reads_need = one;
  return service;
}

bool is_working_role(message::Role role) {
  using message::Role;
  constexpr Role working[] = {Role::LEADER,  Role::FOLLOWER, Role::CANDIDATE,
                              Role::WITNESS, Role::REPLICA,  Role::REJECTING,
                              Role::ACTIVE,  Role::PASSIVE,  Role::INELIGIBLE};
  return std::ranges::count(working, role) > 0;
}

/// Applies the rules of one service's pattern to the reports about one partition.
class partition_assessor {
 public:
  partition_assessor(const cluster_layout& layout, const service_layout& service,
                     const std::vector<node_health>& nodes, const partition_reports& reports)
      : layout_(layout),
        service_(service),
        nodes_(nodes),
        reports_(reports),
        is_voter_(nodes.size()) {
    health_.replicas.resize(nodes.size());
    for (std::size_t i = 0; i < nodes.size(); ++i)
      if (reports[i]) health_.replicas[i].role = reports[i]->getRole();
  }

  partition_health assess(std::uint32_t partition) {
    const auto* row = layout_.view->find_assignment(service_.name, partition);
    const bool is_raft = service_.type == layout_kind::leader_follower;
    if (is_raft || service_.has_holder()) health_.leader = find_leader();
    if (!is_raft || !add_raft_members()) add_assigned_members(row);
    if (row != nullptr) mark_moving_replicas(*row);
    add_lag();
    if (is_raft && row != nullptr) add_absent_voters(*row);
    if (service_.type == layout_kind::stateless) add_last_resort();
    count_replicas();
    health_.needed = service_.quorum_of(health_.voters);
    health_.is_frozen = is_raft && row != nullptr && awaits_recovery(*row);
    health_.cannot_commit =
        health_.leader && reports_[*health_.leader] && reports_[*health_.leader]->getCannotCommit();
    const bool is_split = !is_raft && !service_.has_holder() && !has_linked_quorum();
    // Without a quorum, a holder still serves until its lease expires.
    if ((health_.serving < health_.needed && !service_.has_holder()) || !has_executor() ||
        health_.cannot_commit || is_split) {
      health_.level = health_level::unavailable;
      find_reason();
      if (is_split && health_.serving >= health_.needed)
        health_.reason = "the replicas cannot reach each other";
      if (is_raft && !health_.leader && !health_.is_frozen) find_blocking_voter();
      health_.leader.reset();
    }
    return std::move(health_);
  }

 private:
  bool is_reachable(std::size_t node) const {
    return nodes_[node].presence != node_presence::unreachable;
  }

  /// A group whose first start waits for a node that has left the cluster needs a recovery too.
  bool awaits_recovery(const assignment& row) const {
    if (row.step == move_step::frozen) return true;
    if (health_.leader) return false;
    const auto has_left = [this](node_id node) { return layout_.view->find(node) == nullptr; };
    return row.surviving_disk != 0 ||
           (std::ranges::count(health_.replicas, message::Role::BOOTSTRAP, &replica_health::role) >
                0 &&
            std::ranges::any_of(row.involved_nodes(), has_left));
  }

  /// Returns the leader or holder with the highest epoch. Another replica's word counts only for a
  /// reachable node whose own role is unknown.
  std::optional<std::size_t> find_leader() const {
    std::optional<std::size_t> leader;
    std::uint64_t leader_epoch = 0;
    for (const auto& report : reports_) {
      if (!report || report->getRole() == message::Role::PROXY) continue;
      const auto named = position_of(nodes_, report->getLeader());
      if (!named || !is_reachable(*named) || (leader && report->getEpoch() <= leader_epoch))
        continue;
      const auto role = health_.replicas[*named].role;
      if (role != message::Role::LEADER && role != message::Role::ACTIVE &&
          role != message::Role::UNKNOWN)
        continue;
      leader = named;
      leader_epoch = report->getEpoch();
    }
    return leader;
  }

  /// Takes the members from the leader, or else from the replica with the longest log. Returns
  /// false if no replica knows the members.
  bool add_raft_members() {
    std::optional<replica_report> source;
    for (const auto& report : reports_)
      if (report && report->getRole() != message::Role::PROXY && report->getMembers().size() > 0 &&
          (!source || report->getLastIndex() > source->getLastIndex()))
        source = report;
    if (health_.leader)
      if (const auto& own = reports_[*health_.leader]; own && own->getMembers().size() > 0)
        source = own;
    if (!source) return false;
    for (auto member : source->getMembers()) {
      const bool votes = !member.getKind().startsWith("learner");
      health_.voters += votes ? 1 : 0;
      if (const auto at = position_of(nodes_, member.getName())) {
        health_.replicas[*at].is_member = true;
        is_voter_[*at] = votes;
      }
    }
    return true;
  }

  /// Takes the members from `row`. Without an assignment, all active nodes are members. A replica
  /// whose node has left the cluster still adds to the size of a quorum, until a move replaces it.
  void add_assigned_members(const assignment* row) {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      const auto& name = nodes_[i].name;
      if (row ? !row->has_replica(node_id_of(name)) : !is_active_node(layout_, name)) continue;
      is_voter_[i] = health_.replicas[i].is_member = true;
      ++health_.voters;
    }
    if (row == nullptr) return;
    health_.has_departed_replica = std::ranges::any_of(row->involved_nodes(), [this](node_id each) {
      return layout_.view->find(each) == nullptr;
    });
    if (service_.type == layout_kind::leader_follower) return;
    health_.departed = std::ranges::count_if(row->replicas, [this](node_id id) {
      return std::ranges::none_of(nodes_, [id](auto& each) { return node_id_of(each.name) == id; });
    });
    health_.voters += health_.departed;
  }

  /// The reports are not simultaneous with the view. A node with a newer view may already take part
  /// in the next move, and a node with an older view may not have started its new replica yet.
  void mark_moving_replicas(const assignment& row) {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      auto& replica = health_.replicas[i];
      if (!replica.is_member && !row.is_moving() && row.retiring.empty()) continue;
      const auto id = node_id_of(nodes_[i].name);
      const auto version = nodes_[i].status ? nodes_[i].status->getViewVersion() : 0;
      // A replica whose node has only its provisional view has lost its disk, which no move
      // excuses.
      if (version > 0 && version >> 48 == 0 && layout_.view->generation() > 0 &&
          std::ranges::count(row.joining, id) == 0)
        continue;
      const bool is_settled = is_settled_replica(row, id);
      const bool is_ahead =
          version > layout_.view->version && (!is_settled || !is_working_role(replica.role));
      const bool lags = version > 0 && version < row.since(id);
      replica.is_moving =
          (row.involves(id) && !is_settled) || (replica.is_member && (is_ahead || lags));
    }
  }

  /// With several writers, each writer reports how far the other replicas lag behind the writer.
  void add_lag() {
    for (std::size_t i = 0; i < reports_.size(); ++i) {
      if (!reports_[i] || (service_.type == layout_kind::leader_follower && health_.leader != i))
        continue;
      for (auto follower : reports_[i]->getReplicas()) {
        const auto at = position_of(nodes_, follower.getNode());
        if (!at) continue;
        auto& replica = health_.replicas[*at];
        replica.lag_entries = std::max(replica.lag_entries, follower.getLagEntries());
        replica.is_behind |= follower.getLagMillis() >= lagging_ms;
        // The follower's own report is more current.
        replica.is_recovering |= follower.getRecovering() && !is_working_role(replica.role);
      }
    }
  }

  /// A replica that the view assigns and the Raft group lacks stores nothing, whatever it reports.
  void add_absent_voters(const assignment& row) {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      const auto& status = nodes_[health_.leader.value_or(i)].status;
      const bool is_row_current = status && status->getViewVersion() == layout_.view->version;
      if (is_row_current && !is_voter_[i] && is_settled_replica(row, node_id_of(nodes_[i].name)))
        health_.replicas[i].is_member = health_.replicas[i].is_behind = true;
    }
  }

  /// Finds the voter that cannot lead and keeps the others from an election, if all voters have
  /// reported.
  void find_blocking_voter() {
    struct voter {
      std::uint64_t last_epoch = 0, last_index = 0;
      bool may_lead = true;
      std::size_t node = 0;
      auto operator<=>(const voter&) const = default;
    };
    std::optional<voter> best;
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      if (!is_voter_[i]) continue;
      if (!reports_[i] || reports_[i]->getRole() == message::Role::UNKNOWN) return;
      voter next{reports_[i]->getLastEpoch(), reports_[i]->getLastIndex(), true, i};
      for (const auto member : reports_[i]->getMembers())
        if (member.getName() == nodes_[i].name)
          next.may_lead = member.getKind() != "witness" && !reports_[i]->getIncomplete();
      best = std::max(best, std::optional{next});
    }
    if (best && !best->may_lead) health_.blocking_voter = best->node;
  }

  bool is_serving(std::size_t node) const {
    const auto& replica = health_.replicas[node];
    return is_voter_[node] && is_reachable(node) && !replica.is_recovering &&
           (is_working_role(replica.role) || replica.is_moving ||
            replica.role == message::Role::UNKNOWN);
  }

  /// Counts the draining nodes if no active node serves, because the routers then use them.
  void add_last_resort() {
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (is_serving(i)) return;
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (!is_voter_[i] && is_working_role(health_.replicas[i].role)) {
        is_voter_[i] = health_.replicas[i].is_member = true;
        ++health_.voters;
      }
  }

  void count_replicas() {
    for (std::size_t i = 0; i < nodes_.size(); ++i) {
      auto& replica = health_.replicas[i];
      const bool works = is_working_role(replica.role);
      const bool lacks_grant = service_.has_holder() && !replica.is_moving && reports_[i] &&
                               reports_[i]->getIncomplete();
      const bool has_lost_data = lacks_grant || replica.role == message::Role::RECOVERING ||
                                 replica.role == message::Role::BOOTSTRAP;
      replica.is_recovering =
          is_voter_[i] && is_reachable(i) && (replica.is_recovering || has_lost_data);
      replica.is_behind =
          replica.is_recovering || (replica.is_member && !replica.is_moving && nodes_[i].status &&
                                    (replica.is_behind || !works));
      if (is_serving(i)) ++health_.serving;
      if (replica.is_member && (replica.is_behind || !is_reachable(i)))
        health_.level = health_level::degraded;
    }
  }

  /// Returns false if the node at `listener` reports that it does not hear the node at `speaker`.
  bool hears(std::size_t listener, std::size_t speaker) const {
    if (!nodes_[listener].status) return true;
    for (const auto other : nodes_[listener].status->getNodes())
      if (other.getName() == nodes_[speaker].name) return other.getState() == "alive";
    return true;
  }

  /// Returns true if some voter has the links that requests need. Unlike a Raft leader, a replica
  /// with several writers keeps its role without them.
  bool has_linked_quorum() const {
    std::vector<node_id> voters;
    std::map<node_id, std::size_t> positions;
    for (std::size_t i = 0; i < nodes_.size(); ++i)
      if (is_voter_[i]) positions[voters.emplace_back(node_id_of(nodes_[i].name))] = i;
    voters.resize(health_.voters);  // The departed voters have no position.
    const auto serves = [&](node_id id) { return !id.is_none() && is_serving(positions[id]); };
    return std::ranges::any_of(voters, [&](node_id executor) {
      return serves(executor) &&
             service_.is_linked_to_quorum(executor, voters, [&](node_id x, node_id y) {
               return !x.is_none() && serves(y) && hears(positions[x], positions[y]);
             });
    });
  }

  /// Returns true if some reachable node executes the partition's requests. A node that forwards
  /// its requests names an executor even if that executor rejects them.
  bool has_executor() const {
    if (service_.type == layout_kind::leader_follower || service_.has_holder())
      return health_.leader.has_value();
    return std::ranges::any_of(reports_, [this](const auto& report) {
      if (!report) return false;
      const auto executor = position_of(nodes_, report->getLeader());
      return report->getRole() == message::Role::ACTIVE ||
             (executor && is_reachable(*executor) &&
              health_.replicas[*executor].role != message::Role::REJECTING);
    });
  }

  /// Prefers the report of a lost quorum, and then the leader's explanation.
  void find_reason() {
    if (service_.has_holder()) return;  // These reasons explain the last change of a role.
    int best_rank = 0;
    for (std::size_t i = 0; i < reports_.size(); ++i) {
      if (!reports_[i] || !health_.replicas[i].is_member || reports_[i]->getReason().size() == 0)
        continue;
      const int rank = reports_[i]->getQuorumLost() ? 3 : health_.leader == i ? 2 : 1;
      if (rank > std::exchange(best_rank, std::max(rank, best_rank)))
        health_.reason = reports_[i]->getReason();
    }
    health_.is_quorum_lost = best_rank == 3;
  }

  const cluster_layout& layout_;
  const service_layout& service_;
  const std::vector<node_health>& nodes_;
  const partition_reports& reports_;
  std::vector<bool> is_voter_;
  partition_health health_;
};

metadata_health assess_metadata(const cluster_layout& layout,
                                const std::vector<node_health>& nodes) {
  metadata_health health;
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  if (row == nullptr) return health;
  health.replicas = row->replicas.size();
  for (const auto& node : nodes) {
    if (node.presence == node_presence::unreachable && row->has_replica(node_id_of(node.name)))
      health.unreachable.push_back(node.name);
    const auto at = node.status ? position_of(nodes, node.status->getController()) : std::nullopt;
    if (!at || nodes[*at].presence == node_presence::unreachable) continue;
    if (health.controller.empty() || nodes[*at].name == node.name)
      health.controller = nodes[*at].name;
  }
  partition_reports reports;
  for (const auto& node : nodes)
    reports.push_back(node.status && node.status->hasMetadata()
                          ? std::optional{node.status->getMetadata()}
                          : std::nullopt);
  const service_layout group{std::string{metadata_group_name}};
  health.group = partition_assessor{layout, group, nodes, reports}.assess(0);
  return health;
}

/// Marks the nodes that store no partition of a service, and are members nevertheless.
void add_members_without_replicas(const cluster_layout& layout, std::vector<node_health>& nodes) {
  const auto* row = layout.view->find_assignment(metadata_group_name, 0);
  for (auto& node : nodes)
    node.is_member |= is_active_node(layout, node.name) ||
                      (row != nullptr && row->has_replica(node_id_of(node.name)));
}

}  // namespace

std::size_t service_layout::quorum_of(std::size_t voters) const {
  const bool is_elected = type == kind::leader_follower || (has_holder() && uses_lease);
  return size_of(is_elected ? quorum::majority : needs, voters);
}

bool service_layout::is_linked_to_quorum(node_id executor, const std::vector<node_id>& voters,
                                         const std::function<bool(node_id, node_id)>& hears) const {
  std::vector reached{executor};
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (const auto each : voters)
      if (std::ranges::count(reached, each) == 0 && hears(each, reached[i]) &&
          hears(reached[i], each))
        reached.push_back(each);
  std::size_t readers = 0, writers = 0;
  for (const auto each : voters) {
    if (each != executor && !hears(executor, each)) continue;
    readers += each == executor || hears(each, executor);
    writers += std::ranges::count(reached, each) > 0;
  }
  return readers >= size_of(reads_need, voters.size()) && writers >= quorum_of(voters.size());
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

const char* name_of(health_level level) {
  constexpr const char* names[] = {"healthy", "degraded", "unavailable"};
  return names[static_cast<std::size_t>(level)];
}

const char* name_of(node_presence presence) {
  constexpr const char* names[] = {"up", "silent", "unreachable"};
  return names[static_cast<std::size_t>(presence)];
}

/// The replicas of a partition differ only by their lag. The highest figures hide no backlog.
bool sum_outboxes(const std::vector<message::NodeStatus::Reader>& statuses,
                  std::string_view service, message::NodeStatus::Outbox::Builder out) {
  std::map<std::uint32_t, std::array<std::uint64_t, 6>> partitions;
  for (const auto& node : statuses)
    for (const auto outbox : node.getOutboxes()) {
      if (outbox.getService().cStr() != service) continue;
      out.setService(outbox.getService());
      if (const auto types = outbox.getTypes();
          types.size() > 0 &&
          (out.getTypes().size() == 0 || types[0].getCount() > out.getTypes()[0].getCount()))
        out.setTypes(types);  // The node with the largest backlog speaks for the cluster.
      if (outbox.hasBlocked() && !out.hasBlocked()) out.setBlocked(outbox.getBlocked());
      out.setOldestMillis(std::max(out.getOldestMillis(), outbox.getOldestMillis()));
      for (const auto each : outbox.getPerPartition()) {
        auto& [messages, bytes, timers, dead_letters, replies, reply_bytes] =
            partitions[each.getPartition()];
        messages = std::max(messages, each.getMessages());
        bytes = std::max(bytes, each.getBytes());
        timers = std::max(timers, each.getTimers());
        dead_letters = std::max(dead_letters, each.getDeadLetters());
        replies = std::max(replies, each.getKeptReplies());
        reply_bytes = std::max(reply_bytes, each.getKeptReplyBytes());
      }
    }
  for (const auto& [partition, figures] : partitions) {
    const auto& [messages, bytes, timers, dead_letters, replies, reply_bytes] = figures;
    out.setMessages(out.getMessages() + messages);
    out.setBytes(out.getBytes() + bytes);
    out.setTimers(out.getTimers() + timers);
    out.setDeadLetters(out.getDeadLetters() + dead_letters);
    out.setKeptReplies(out.getKeptReplies() + replies);
    out.setKeptReplyBytes(out.getKeptReplyBytes() + reply_bytes);
  }
  return out.hasService();
}

cluster_health assess_cluster(const cluster_layout& layout,
                              const std::vector<node_observation>& observations) {
  cluster_health health{assess_nodes(layout, observations)};
  for (const auto& service : layout.services) {
    auto& partitions = health.services.emplace_back(service_health{&service}).partitions;
    const auto reports = reports_about(service, health.nodes);
    const auto running = with_running_levels(service, health.nodes);
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      partitions.push_back(partition_assessor{layout, running, health.nodes, reports[i]}.assess(i));
      for (std::size_t node = 0; node < health.nodes.size(); ++node)
        health.nodes[node].is_member |= partitions.back().replicas[node].is_member;
    }
  }
  add_members_without_replicas(layout, health.nodes);
  health.metadata = assess_metadata(layout, health.nodes);
  health.moves = count_moves(*layout.view);
  auto storing = layout.view->nodes;
  std::erase_if(storing, [](const peer& each) {
    return each.is_witness || each.membership != node_membership::active;
  });
  if (const auto count = count_failure_domains(storing); count.hosts < count.nodes)
    health.processes = count.nodes;
  return health;
}

}  // namespace understudy

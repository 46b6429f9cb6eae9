#pragma once
/// Derives the health of every partition from the status reports of the nodes. The dashboard and
/// the `status` command share these rules. The module performs no I/O.
///
/// A partition is available if some replica reports that it executes requests, and that replica is
/// linked to a quorum of replicas that can store them. The rules read only the replicas' conditions
/// (actors/replication/replica/condition.hpp), and so are the same for every pattern.
///
/// Only current reports count. A role that an unreachable node once reported, or that another node
/// still attributes to an unreachable node, is ignored. The reports may be inconsistent or hostile:
/// unknown services and partitions are skipped, and the number of nodes is bounded.

#include <understudy/config.hpp>

#include "actors/replication/replica/condition.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/findings/finding.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// The maximum number of nodes that an assessment lists.
inline constexpr std::size_t assessed_nodes_max = 256;

/// The configured properties of a service that determine when the service is available.
struct service_layout {
  enum class kind { replicated, singleton, address };
  enum class quorum { one, majority, all };

  std::string name;
  kind type = kind::replicated;
  /// Only for a replicated service.
  replication_pattern pattern = replication_pattern::leader_follower;
  std::uint32_t partitions = 1;
  /// With several writers: the replicas that a request with the default levels needs.
  quorum needs = quorum::one;
  /// Singletons and virtual addresses: true if the holder needs a lease from a majority.
  bool uses_lease = true;

  /// Returns true for a singleton or a group of virtual addresses, which one node holds at a time.
  bool has_holder() const { return type == kind::singleton || type == kind::address; }
  /// Returns true for a replicated service in which one elected leader serves each partition.
  bool has_total_order() const { return !has_holder() && understudy::has_total_order(pattern); }
  /// Returns the number of the `voters` of a partition that must work for lasting service.
  std::size_t quorum_of(std::size_t voters) const;
};

/// Returns true if the links let `executor` collect a read quorum of `needs` from the `voters`, and
/// a write quorum from those that `can_store`. `hears(x, y)` says whether the frames of y arrive at
/// x. A read quorum needs direct links. Other replicas relay a write, so only its acknowledgement
/// needs a direct link.
bool is_linked_to_quorum(node_id executor, const replica_condition& needs,
                         const std::vector<node_id>& voters,
                         const std::function<bool(node_id, node_id)>& hears,
                         const std::function<bool(node_id)>& can_store);

/// The nodes and services of a cluster.
struct cluster_layout {
  std::vector<std::string> nodes = {};
  std::vector<service_layout> services = {};
  /// The assignments of the partitions. A service without assignments runs on all nodes.
  view_ptr view = std::make_shared<const cluster_view>();

  /// Takes the nodes and the assignments from `next`, unless `next` has no nodes.
  void adopt(view_ptr next);
};

/// Returns the nodes, services, singletons and groups of virtual addresses of `config`.
cluster_layout layout_of(const cluster_config& config);

/// Returns true if `node` is a replica of `row`, and no move is still adding the node.
bool is_settled_replica(const assignment& row, node_id node);
/// Returns true if the cluster of `view` has a metadata group, so that nodes can join and leave.
/// The nodes of `guard` are fixed.
bool is_elastic(const cluster_view& view);
/// Returns a view's version without the generation, which is the number that operators see.
constexpr std::uint64_t version_in_generation(std::uint64_t version) {
  return version % (first_view_version(1) - 1);
}
/// Returns the number of moves in progress in `view`.
std::size_t count_moves(const cluster_view& view);

/// The result of asking one node for its status.
struct node_observation {
  std::string name;
  /// The node's current status with `per_partition`, or nullopt if the node did not respond.
  std::optional<message::NodeStatus::Reader> status = {};
  std::string error = {};   ///< Why the query has failed, if that is known.
  bool is_foreign = false;  ///< True if the node has responded, but belongs to another cluster.
};

enum class node_presence {
  up,      ///< The node has reported, or was not asked and sends heartbeats to a reporting node.
  silent,  ///< The node has not reported, but sends heartbeats to a reporting node.
  unreachable  ///< No reporting node receives the node's heartbeats.
};
/// Returns "up", "silent" or "unreachable".
const char* name_of(node_presence presence);

struct node_health {
  std::string name;
  node_presence presence = node_presence::unreachable;
  std::optional<message::NodeStatus::Reader> status = {};
  bool is_member = false;  ///< False if no service uses the node, for example after a drain.
  bool has_stalled_disk = false;
  std::string error = {};     ///< Why the node is silent or unreachable, if that is known.
  bool is_foreign = false;    ///< See node_observation.
  bool is_revoked = false;    ///< True if the cluster refuses the node's keys, so no restart helps.
  bool is_in_cluster = true;  ///< False if only the file of a command lists the node.
};

/// Returns true if the node of `status` has a notice with `code`.
bool has_notice(message::NodeStatus::Reader status, finding_code code);

struct replica_health {
  message::Role role = message::Role::UNKNOWN;  ///< Only for display.
  replica_condition condition = {};             ///< Unknown without a current report.
  std::uint64_t lag_entries = 0;
  bool is_member = false;
  bool is_voter = false;
  bool is_moving = false;  ///< True if a move adds or removes the replica.
  /// True if the replica's node has reported, and the replica is starting, recovering or lagging.
  /// A moving replica is behind only if it has lost data.
  bool is_behind = false;
};

/// Why a partition does not serve.
struct partition_outage {
  finding_code code;
  std::vector<std::string> nodes = {};  ///< The nodes that the finding names.
  std::string detail = {};              ///< A replica's own explanation, or empty.
  /// For a quorum that lacks unreachable nodes: how many of them must return.
  std::size_t lacking = 0;
  /// True if a quorum of the voters is reachable, but none of them has data, as at the first start.
  /// They wait for all other voters, any of which may have data (bootstrap_poll.hpp).
  bool needs_all = false;
};

struct partition_health {
  health_level level = health_level::healthy;
  /// The position in cluster_health::nodes of the Raft leader or of the holder, if there is one.
  std::optional<std::size_t> leader = {};
  std::size_t voters = 0;    ///< The replicas from which the size of a quorum follows.
  std::size_t departed = 0;  ///< The voters whose nodes have left the cluster.
  std::size_t counting = 0;  ///< The voters on which a quorum can count now.
  std::size_t needed = 1;    ///< The voters that a request needs.
  std::optional<partition_outage> outage = {};
  bool needs_recovery = false;  ///< True if cluster_health::recover_command would repair it.
  std::vector<replica_health> replicas = {};  ///< In the order of cluster_health::nodes.
};

struct service_health {
  const service_layout* layout = nullptr;
  std::vector<partition_health> partitions = {};
};

struct metadata_health {
  std::size_t replicas = 0;                   ///< 0 if the cluster has no metadata group.
  std::vector<std::string> unreachable = {};  ///< The names of the unreachable replicas.
  std::string controller = {};                ///< Empty if no reachable node leads the group.
  partition_health group = {};

  bool has_lost_majority() const { return replicas > 0 && 2 * unreachable.size() >= replicas; }
};

struct cluster_health {
  std::vector<node_health> nodes = {};
  std::vector<service_health> services = {};
  metadata_health metadata = {};
  std::size_t moves = 0;  ///< The number of moves in progress.
  /// The number of active nodes that may store records, if some of them share a host. Otherwise 0.
  std::size_t processes = 0;
  /// The command that continues without the unreachable nodes, as in "the command recover --lost
  /// b,c". Empty unless it would be accepted, and would repair some group.
  std::string recover_command = {};
  /// The unreachable nodes that were heard moments ago. A recovery would discard the writes that
  /// only such a node has, so `recover_command` is empty then.
  std::vector<std::string> recently_heard = {};
};

/// Adds up the background work of `service` in `out`, with each partition counted once. Returns
/// false if no node of `statuses` reports such work.
bool sum_outboxes(const std::vector<message::NodeStatus::Reader>& statuses,
                  std::string_view service, message::NodeStatus::Outbox::Builder out);

/// Assesses every partition of `layout`. The result lists the nodes of `observations` first and in
/// the same order, followed by the nodes that were not asked. The result refers to `layout` and to
/// the observed messages.
cluster_health assess_cluster(const cluster_layout& layout,
                              const std::vector<node_observation>& observations);

struct stop_advice {
  bool is_worth_waiting = true;  ///< False for the only node, or if nothing serves yet.
  std::string obstacle = {};     ///< What the node must wait for, or empty.
  /// True if the node may stop only because other nodes are unreachable. They may just be paused.
  bool rests_on_silence = false;
  /// Whether the other nodes need this one, by their own reports. Unset if they have not said.
  std::optional<bool> is_needed = {};
};

/// Decides whether each group of the stopping node `name` keeps a caught-up quorum without it.
/// Ignores a group that has no quorum anyway, or that can never do without the node.
///
/// Suppose that nodes a and b get SIGTERM together, while node c stays. If each counted on the
/// other, both would stop, and if neither did, both would wait. A node therefore counts on those
/// that began to stop later. It must not act until its own stop is known (node_departure).
///
/// The nodes of one host take their turn together, because `--processes` restarts them together.
/// Otherwise two hosts could each stop one process, and wait for the other's to return.
stop_advice advise_stop(const cluster_view& view, const cluster_health& health,
                        const std::string& name);

}  // namespace understudy

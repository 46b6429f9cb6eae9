#pragma once
/// Decides which nodes store each partition. Pure: no actor, no clock, no I/O.
///
/// The cluster view has one *assignment* for each partition, which lists the partition's replicas
/// in the order of preference. The *placement* of a group, such as a service, holds the assignments
/// of all its partitions. The planner proposes *moves*, each of which adds one node to an
/// assignment, removes one node, or both. The controller carries out the moves (move_steps.hpp).
///
/// A partition has one move at a time, so the planner looks for the most urgent changes first:
/// 1. Cancel moves whose joining node stays *absent*, which means that the controller does not hear
///    the node. Also cancel moves to a node that is draining, or that has run out of room.
/// 2. Repair: replace the replicas on *lost* nodes. A node is lost if it has been absent for
///    cluster_view::rebuild_after_ms, or if it is absent and an operator has removed it.
/// 3. Drain: move the replicas off the nodes that an operator drains or removes.
/// 4. Grow or shrink each partition to the wanted number of replicas.
/// 5. Spread the replicas of each partition over hosts and zones (group_layout.hpp).
/// 6. Relieve the nodes that are nearly full.
/// 7. Balance the number of replicas per node, in proportion to the nodes' weights. The planner
///    never uses measured load.
/// 8. Balance the first replicas of the assignments, which lead or execute forwarded requests.
///
/// No move starts unless the replica fits into the memory and the disk of its new node
/// (room_table.hpp). docs/internals/elastic.md has the reasons for these rules.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/node_room.hpp"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace understudy::metadata {

/// The nodes that the controller does not hear, each with the length of its absence in
/// milliseconds. A new controller starts these clocks again.
using absences = std::map<node_id, std::uint64_t>;

/// What the controller has measured besides the absences.
struct cluster_room {
  /// The latest report of each node. A node without a report receives no replica. nullopt stands
  /// for nodes without limits.
  std::optional<std::map<node_id, node_room>> nodes = {};
  std::set<actor_key> stuck_moves = {};  ///< By replica_key(); see move_watchdog.hpp.
};

/// The number of moves of user data in which one node joins or leaves at the same time.
inline constexpr std::size_t moves_per_node_max = 2;

/// One change of an assignment.
struct planned_move {
  enum class action : std::uint8_t {
    move,      ///< Adds the node `add`, removes the node `remove`, or both.
    cancel,    ///< Gives up the move in progress.
    drop,      ///< Lets the move in progress end without its joining node `remove`.
    retarget,  ///< Lets the move in progress remove the replica `remove` instead.
    prefer,    ///< Makes the replica `add` the first in the order of preference. Copies no data.
  };
  action what = action::move;
  std::string group;
  std::uint32_t partition = 0;
  node_id add = {};
  node_id remove = {};
  std::uint64_t memory = 0;  ///< The bytes of memory that the replica takes on `add`.
};

struct plan {
  std::vector<planned_move> moves = {};  ///< At most one for each assignment.
  std::string pause_reason = {};  ///< Why necessary moves do not start, for the operator, or empty.
  /// The numbers of the necessary moves that do not fit, for the operator, or empty.
  std::string shortage = {};
};

/// Returns the number of replicas that the group `name` should have in a cluster of `hosts` hosts.
std::size_t group_size(std::string_view name, const cluster_view::placement& group,
                       std::size_t hosts);

/// Returns the replicas of `service` whose nodes can hold virtual addresses.
std::vector<node_id> address_holders(const cluster_view& view, std::string_view service);

/// Returns the first assignments of the group `name`, which has `partitions` partitions and the
/// kind and replication factor of `group`. `view` provides the nodes and the other placements.
/// Among nodes without zones, hosts and weights, partition i starts at node i.
std::vector<assignment> initial_assignments(const cluster_view& view, std::string_view name,
                                            const cluster_view::placement& group,
                                            std::uint32_t partitions);

/// Returns the changes that the controller should start now.
plan plan_moves(const cluster_view& view, const absences& absent, const cluster_room& room = {});

}  // namespace understudy::metadata

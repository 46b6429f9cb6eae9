#pragma once
/// The immutable settings of an active-passive group on one node. A group is the set of nodes that
/// share a set of virtual IPs.

#include "actors/failover/active_passive/roles.hpp"
#include "messages/ids.hpp"
#include "runtime/core/config/group_config.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <caf/actor.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace understudy::active_passive {

/// The mechanism that keeps two nodes from being active at the same time.
enum class safety : unsigned char {
  /// Heartbeat mode. Two nodes suffice, but a network partition can produce two active nodes.
  heartbeat,
  lease,  ///< Lease mode. A node is active only while a majority of granters grants a lease.
};

struct group_timing {
  duration heartbeat = std::chrono::milliseconds{20};
  /// The number of missed heartbeats after which the active node is presumed dead.
  unsigned missed_heartbeats = 3;
  duration lease = std::chrono::milliseconds{100};
  /// The assumed maximum drift of any clock, in parts per million.
  std::int64_t drift_ppm = 10'000;
  /// How long a node must outrank the active node without interruption before it preempts.
  duration preempt_delay = std::chrono::seconds{1};
  duration announce_interval = std::chrono::seconds{60};
  duration flap_window = std::chrono::seconds{60};
  unsigned flap_max = 5;
  /// How long a node listens after its start, or after its link has come up, before it takes over.
  /// The wait ends early once the node hears the active node or all peers.
  duration startup_listen{0};
  /// The first backoff of a node whose workload kept failing (rules::give_way_backoff).
  duration give_way_backoff = std::chrono::seconds{10};
  /// The interval at which the lease file is rewritten, to notice a bad disk before a takeover
  /// needs it. 0 disables these writes.
  duration disk_probe_interval{0};
  /// A write of the lease file that takes longer counts as failing.
  duration write_time_max = std::chrono::seconds{10};
  /// How long a hook may run on any node. 0 if the group has no hooks.
  duration hook_timeout{0};

  duration heartbeat_timeout() const { return heartbeat * missed_heartbeats; }
};

/// A request to fence a node that may be active, for example by powering the host off. A candidate
/// issues the request before taking the virtual IPs (takeover_rules.hpp).
struct fence_request {
  std::string group;
  std::string victim;       ///< The name of the node to fence.
  understudy::epoch epoch;  ///< The epoch of the node that takes over.
  std::string reason;
};
using fence_callback = std::function<void(const status& fenced)>;
using fence_function =
    std::function<void(const fence_request&, caf::actor receiver, fence_callback callback)>;

/// The last node that became active (took the virtual IPs), as far as the local node knows.
struct previous_active {
  node_id node;  ///< The node that last became active, or a null id if no such node is known.
  understudy::epoch epoch;
  /// True if the previously active node released the virtual IPs voluntarily and without a local
  /// fault.
  bool graceful = false;

  /// Replaces this value with `other` if `other` has a higher epoch. For the same activation,
  /// combines the `graceful` flags.
  void merge(const previous_active& other);
};

/// The argument of group::on_activation: the new epoch and the previously active node.
struct activation {
  understudy::epoch epoch;
  previous_active previous;
  /// True if the previous node has handed over because of a local fault, such as a failing
  /// workload.
  bool has_previous_given_way = false;
};

struct group {
  std::string name;
  active_passive::safety safety = safety::heartbeat;
  group_timing timing;
  unsigned priority = 100;  ///< The takeover priority of this node, from 1 to 254.
  /// If true, the node's priority in the current cluster view replaces `priority`.
  bool follows_node_priority = false;
  bool is_singleton = false;  ///< If true, the group obeys cluster_view::hold.
  /// If true, a passive node with a higher priority requests a handover from the active node.
  bool preempt = false;
  bool witness = false;            ///< If true, this node grants leases but never becomes active.
  std::vector<node_id> witnesses;  ///< The peers that never become active, and are never fenced.
  /// If not empty, the node is ineligible for this reason until the first health_changed.
  std::string pending_checks;
  /// If true, the node's status says why the node could not take over.
  bool reports_obstacles = false;
  /// True if the process runs only this group, as `guard` does, so that an exit ends no service.
  bool is_standalone = false;
  /// The display name of a component outside the group that selects the active node, such as "the
  /// leader of kv". The component sends selection_changed to the role supervisor, and this node
  /// tries to become active only while selected. If the name is empty, the group elects the active
  /// node by priority.
  std::string selector_name;
  /// Applies if `selector_name` is empty. The owner of the group can keep this node out of the
  /// elections at first, and admit the node later with selection_changed.
  active_passive::selection initial_selection;
  /// If true, the active node releases the addresses before handing over, even in heartbeat mode.
  /// No node holds the addresses during the handover.
  bool release_before_handover = false;
  /// Adds and removes the virtual IPs. Null on a witness, which never becomes active.
  std::shared_ptr<vip_manager> vip;
  fence_function fence;  ///< Null if fencing is not configured.
  /// Called when this node becomes active, before the addresses are added. May be null.
  std::function<void(const activation&)> on_activation;
  /// Called with the outcome of each attempt to add the addresses. May be null.
  std::function<void(const status&)> on_acquire;
  /// The table in which the group publishes which peers are alive. May be null.
  std::shared_ptr<node_status_table> node_table;
  caf::actor listener;  ///< The actor that receives role_changed and peer_ran_hook. May be null.
  /// The directory of the lease file, relative to the node's data directory.
  std::string directory;
  actor_key supervisor_key;
};
using group_ptr = std::shared_ptr<const group>;

/// Creates a group with the safety mode and the timing from `config`.
inline group make_group(std::string name, const group_config& config) {
  group result;
  result.name = std::move(name);
  result.safety = config.uses_lease ? safety::lease : safety::heartbeat;
  result.timing.heartbeat = config.heartbeat;
  result.timing.missed_heartbeats = config.missed_heartbeats;
  result.timing.lease = config.lease_duration;
  result.timing.drift_ppm = config.drift_ppm;
  return result;
}

}  // namespace understudy::active_passive

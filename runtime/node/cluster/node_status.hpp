#pragma once
/// The interface of the heartbeat monitor, which is the failure detector for the nodes of the
/// cluster.
///
/// An actor subscribes with post(monitor, watch_nodes{self}). The monitor immediately sends one
/// node_status_changed per other node, and another message on every change. Readers such as the
/// status page can instead query the node_status_table that the monitor maintains. Applications
/// and frontends subscribe through a node_watcher (runtime/node/node_watcher.hpp).
///
/// The monitor increments a version number whenever the state of any node changes. Versions order
/// the messages of one monitor and are not comparable between nodes.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <caf/actor.hpp>

#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The failure detector's opinion of another node.
enum class node_state : unsigned char {
  /// No heartbeat from the other node has arrived since this node started. Subscribers that set
  /// watch_nodes::early also receive this state when a previously alive node may have failed.
  unknown,
  alive,  ///< The node's heartbeats arrive.
  /// The node is presumed failed: its heartbeats have stopped, its process has exited, it has
  /// announced its shutdown with a Leave message, or it was removed from the cluster.
  suspected,
};
/// Returns the name of `state` for status output and log messages.
std::string to_string(node_state state);

/// The evidence on which the failure detector has changed its opinion of a node.
enum class status_cause : unsigned char {
  none,        ///< The message only reports the present state.
  heartbeat,   ///< A heartbeat has arrived, from the known process or from the first.
  restart,     ///< A heartbeat has arrived from a new process.
  silence,     ///< The heartbeats have stopped.
  shutdown,    ///< The node has announced its shutdown.
  connection,  ///< The node has closed its connection, or its port refuses connections.
  removal,     ///< The node was removed from the cluster, or replaced under its name.
};

/// @internal Twice the longest interval at which a node dials a peer that has just started.
inline constexpr duration first_contact_time = std::chrono::seconds{2};

/// Sent by the heartbeat monitor to each watcher when the state of a node changes.
struct node_status_changed {
  /// The node whose state has changed.
  node_id node;
  /// The failure detector's new opinion of `node`.
  node_state state = node_state::unknown;
  /// Orders the node state changes that one heartbeat monitor reports. A later change has a higher
  /// version.
  std::uint64_t version = 0;
  /// A human-readable explanation of the node's state change, phrased to follow the node's name in
  /// a sentence.
  std::string reason = {};
  /// Why the state has changed. Decide by this member, never by `reason`.
  status_cause cause = status_cause::none;
  /// The name of `node`.
  std::string name = {};
  /// Identifies the process of `node` that was last heard, or is 0.
  std::uint64_t incarnation = 0;

  /// Returns true if the node's previously known process appears to have exited.
  bool process_ended() const {
    return cause == status_cause::restart || cause == status_cause::connection;
  }
};

/// Subscribes `watcher` to the heartbeat monitor. The subscription ends when the watcher
/// terminates.
struct watch_nodes {
  /// The local actor that receives the node_status_changed messages.
  caf::actor watcher;
  /// If true, the subscriber is warned before a node is suspected of failure. The warning is the
  /// state `unknown`, sent when the connection to the node closes or when heartbeats are unusually
  /// late (at least 100 ms of silence and a phi accrual value of at least 3). Such warnings are
  /// wrong more often, so they suit subscribers for which a false alarm is cheap.
  bool early = false;
  /// @internal For node_watcher. If set, runs in `watcher` in place of each message, and also when
  ///   a node joins, or is replaced under its name.
  std::function<void(const node_status_changed&)> on_change = {};
};

/// Sent by the link broker to the heartbeat monitor when the connection to `node` is closed.
/// @internal
struct link_down {
  node_id node;
  /// True if reconnecting failed with "connection refused", so no process listens at the address.
  bool refused = false;
};

/// Sent by the link broker to the heartbeat monitor when a connection to `node` is established.
/// @internal
struct link_up {
  node_id node;
};

/// Returns the key of the heartbeat monitor in the actor registry of every node.
actor_key monitor_key();

/// The heartbeat monitor's view of one other node.
/// @internal
struct node_status {
  node_id node;
  std::string name;
  node_state state = node_state::unknown;
  std::uint64_t version = 0;
  std::string reason;
  /// When this node last heard from `node`, measured by this node's clock.
  std::optional<time_point> last_contact;
  status_cause cause = status_cause::none;
};

/// Holds the current status of every other node. Thread-safe.
/// @internal
class node_status_table {
 public:
  std::vector<node_status> snapshot() const;  ///< Returns a copy of all entries in insertion order.
  void put(const node_status& info);          ///< Inserts or replaces the entry for `info.node`.
  void record_contact(node_id node, time_point time);
  void erase(node_id node);

 private:
  mutable std::mutex mutex_;
  std::vector<node_status> nodes_;
};

}  // namespace understudy

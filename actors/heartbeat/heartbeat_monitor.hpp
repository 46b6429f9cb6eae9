#pragma once
/// The actor that detects failures of other nodes from missing heartbeats. The actor combines the
/// phi accrual failure detector with a fixed timeout.
///
/// Each node runs one heartbeat monitor, registered under monitor_key(). The monitor sends
/// message::Heartbeat to the monitor of every other node once per timing.heartbeat. The monitor
/// receives Heartbeat and Leave frames, and the local messages watch_nodes, link_up, link_down and
/// node_discovered. State changes are logged and sent to the watchers as node_status_changed.
///
/// The monitor follows the cluster view, which the monitor reads with each heartbeat. A node that
/// leaves the view is reported as suspected once, and then disappears from the status table, the
/// wall clocks, the memory reports and the metrics.
///
/// Heartbeats also carry the sender's room in memory and on disk, and the nodes that it does not
/// hear, from which the monitor derives the cut links (link_table.hpp). They measure the round
/// trips too (speed_monitor.hpp), and report the virtual addresses that the sender cannot hold
/// (address_table.hpp).
///
/// A late heartbeat timer means that the local process was paused and may have missed heartbeats.
/// After such a pause, the monitor suspects no node until timing.heartbeat_timeout has passed.
/// Only a limited number of pauses can excuse the same silence of a peer.
///
/// A node whose event loop is stuck in one long task sends "busy heartbeats" from another thread
/// (see runtime/ports/busy_heartbeat.hpp). The monitor does not suspect such a node.
///
/// A Leave message or a refused connection always takes effect, because that evidence does not
/// depend on local timing.
///
/// On user_shutdown, the monitor sends Leave to all nodes and exits. All times use the node's
/// monotonic clock.

#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <memory>

namespace understudy {

/// Spawns the heartbeat monitor, which publishes the node states to `table` unless `table` is null.
caf::actor spawn_heartbeat_monitor(caf::actor_system& system, node_ptr node,
                                   std::shared_ptr<node_status_table> table);

}  // namespace understudy

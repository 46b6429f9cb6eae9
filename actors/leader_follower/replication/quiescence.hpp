#pragma once
/// Quiescence of idle Raft groups, as in CockroachDB: the leader of an idle group stops sending
/// heartbeats, and the followers rely on the node-level heartbeat monitor to detect a leader
/// failure.
///
/// Without quiescence, 1,000 idle partitions would send 100,000 heartbeats per second
/// (leader_heartbeat_ms = 20). A group quiesces only if the service has several partitions and the
/// node has a heartbeat monitor.
///
/// After several idle heartbeat intervals, the leader sets the `quiesce` flag in heartbeats. A
/// follower agrees if the follower has committed the whole log and the monitor reports the leader's
/// node as alive. The leader stops heartbeats once all followers have agreed.
///
/// The leader unquiesces on any request except a status request, when a periodic task changes
/// records, and when the monitor reports a status change of a member's node. Heartbeats and check
/// quorum then resume as usual, so reads still need a newly confirmed heartbeat round.
///
/// A follower unquiesces on a heartbeat without the `quiesce` flag and when the status of the
/// leader's node changes. A follower also unquiesces after forwarding a client request, which is
/// the only way to detect a leader actor that has exited on a live node.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/cluster/node_status.hpp"

#include <functional>
#include <vector>

namespace understudy {

/// The leader's progress toward quiescing an idle group.
struct quiescence_state {
  unsigned idle_heartbeats = 0;  ///< Number of consecutive idle heartbeat intervals.
  /// The number of the first heartbeat that proposed to stop heartbeats because the group is idle,
  /// or 0 if the leader is not proposing this.
  std::uint64_t request_round = 0;
  bool quiescent = false;  ///< True if all followers have agreed and heartbeats have stopped.
};

namespace quiescence {

/// Subscribes the leader to the heartbeat monitor if the group can quiesce. Call when the leader
/// role starts.
void subscribe(leader_actor* self);

/// Advances the protocol by which an idle group agrees to stop heartbeats. Call before sending each
/// periodic heartbeat. Returns true if all followers have agreed, in which case the caller must
/// stop sending heartbeats.
bool try_quiesce(leader_actor* self);

/// Records whether the follower `from`, replying to heartbeat number `round`, agreed that the idle
/// group may stop heartbeats.
void on_append_reply(leader_actor* self, node_id from, bool agreed, std::uint64_t round);

/// Marks the group as active by resetting the count of idle heartbeat intervals. If heartbeats had
/// stopped, resumes them immediately.
void unquiesce(leader_actor* self);

/// Handles a node status change from the heartbeat monitor. If the node hosts a follower, marks the
/// group as active, which resumes stopped heartbeats.
void on_node_status(leader_actor* self, const node_status_changed& change);

/// Wraps every message handler of the leader, except the AppendReply handler, to first call
/// unquiesce(), which resumes the heartbeats of an idle group.
dispatch_table unquiescing_handlers(leader_actor* self, std::vector<typed_handler> handlers);

}  // namespace quiescence
}  // namespace understudy

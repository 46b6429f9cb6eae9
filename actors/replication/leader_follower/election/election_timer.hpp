#pragma once
/// The follower's election timer, which decides when a Raft follower becomes a candidate (Raft
/// thesis, 3.4). The functions operate on follower_state.
///
/// A follower starts an election when the election timeout passes without a message from the
/// leader. The follower starts earlier if the heartbeat monitor, the failure detector between
/// nodes, suspects the leader's node. A leader whose node is busy with one long task still counts
/// as alive (runtime/ports/busy_heartbeat.hpp).
///
/// The leader of an idle group stops sending heartbeats (quiescence.hpp). Its followers then rely
/// only on the heartbeat monitor to detect a leader failure.

#include "actors/replication/leader_follower/follower.hpp"

namespace understudy::raft::election_timer {

/// Starts the election timer and subscribes to the heartbeat monitor. Call when the follower role
/// starts.
void start(follower_actor* self);

/// Restarts the election timeout after granting a vote, to give the candidate time to win.
void reset(follower_actor* self);

/// Records that a message from the leader arrived, and restarts the election timeout.
void on_leader_contact(follower_actor* self);

/// Returns true if the current leader appears alive, in which case the follower rejects the
/// pre-vote from `requester` (Raft thesis, 9.6). In an idle group without leader heartbeats, a
/// pre-vote request from the leader itself shows that the leader has stepped down.
bool is_leader_alive(follower_actor* self, node_id requester);

/// Returns true if this replica is allowed to become a candidate.
bool can_campaign(follower_actor* self);

/// Handles a node status change from the heartbeat monitor. Schedules an early election if the
/// leader's node is suspected.
void on_node_status(follower_actor* self, const node_status_changed& change);

/// Returns true if the heartbeat monitor reports the leader's node as alive, so that the follower
/// can do without leader heartbeats.
bool can_quiesce(follower_actor* self);
/// Makes a follower of an idle group expect leader heartbeats again, and restarts the election
/// timer. Does nothing if the follower already expects heartbeats.
void unquiesce(follower_actor* self);

}  // namespace understudy::raft::election_timer

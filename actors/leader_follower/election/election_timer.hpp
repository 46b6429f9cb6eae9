#pragma once
/// How a follower listens to its leader, and when it stands: after the leader's silence, or when
/// the heartbeat monitor suspects the leader's node. A leader whose node is at one long piece of
/// work is not silent (runtime/ports/busy_heartbeat.hpp). Works on the follower's state.
///
/// A follower that rests (see quiescence.hpp) hears no beats: then the monitor alone speaks for the
/// leader.

#include "actors/leader_follower/follower.hpp"

namespace understudy::election_timer {

/// Begins to listen; for the beginning of the role.
void start(follower_actor* self);

/// Another one may win: it gets the time for that.
void reset(follower_actor* self);

/// The leader has spoken.
void on_leader_contact(follower_actor* self);

/// Whether another one had better not stand: `asker` is the one that asks. A leader that asks
/// whether it would be elected leads no more.
bool is_leader_alive(follower_actor* self, node_id requester);

bool can_campaign(follower_actor* self);

/// What the monitor says of a node.
void on_node_status(follower_actor* self, const node_status_changed& change);

/// Whether the leader's node is held for alive, so that its beats may end.
bool can_quiesce(follower_actor* self);
/// Beats are listened for again.
void unquiesce(follower_actor* self);

}  // namespace understudy::election_timer

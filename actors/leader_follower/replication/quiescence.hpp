#pragma once
/// Quiet groups: a leader with nothing to do ends its beats, and its followers rely on their node's
/// heartbeat monitor for its life.
///
/// The leaders of a thousand idle partitions would send 100,000 beats a second (leader_beat_ms =
/// 20); like this their nodes' heartbeats suffice. Only groups of a service with several partitions
/// become quiet, and none without a monitor.
///
/// To rest: after some beats in which nothing was under way, the leader's beat asks for it. Each
/// follower agrees that has everything, committed, and whose monitor holds the leader's node for
/// alive. Once all have agreed to the same beat, there are no more.
/// The leader wakes when anything comes to it (but a question for its status), when its upkeep
/// changes something, and when the monitor says anything new of a member's node. Then it beats and
/// counts silence as ever: a round of its own confirms what it answers, and without a majority it
/// retires.
/// A follower wakes with the next beat that does not ask, and when its monitor says anything new of
/// the leader's node. After it has passed on a client's request it listens for a beat, too: nothing
/// else notices a leader whose actor alone has ended.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/cluster/node_status.hpp"

#include <functional>
#include <vector>

namespace understudy {

/// Of a group in which nothing is under way.
struct quiescence_state {
  unsigned idle_heartbeats = 0;  ///< in a row
  std::uint64_t request_round =
      0;                   ///< the first round that asks the followers to rest; 0: none does
  bool quiescent = false;  ///< all have agreed: there are no beats
};

namespace quiescence {

/// To be called at the beginning.
void subscribe(leader_actor* self);

/// To be called at each beat, before it is sent: looks whether it should ask. True: all have
/// agreed, and there is no further beat.
bool try_quiesce(leader_actor* self);

/// A follower has answered.
void on_append_reply(leader_actor* self, node_id from, bool agreed, std::uint64_t round);

/// Something is to be done: beats go on, at once if there were none.
void unquiesce(leader_actor* self);

/// What the monitor says of a node.
void on_node_status(leader_actor* self, const node_status_changed& change);

/// Handlers that wake the leader first, but for those that need not.
dispatch_table unquiescing_handlers(leader_actor* self, std::vector<typed_handler> handlers);

}  // namespace quiescence
}  // namespace understudy

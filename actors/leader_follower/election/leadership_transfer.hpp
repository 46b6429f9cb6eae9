#pragma once
/// The leader lets another lead: when its node stops, when its disk is full, or when an operator
/// asks.
///
/// New requests are refused, certainly not executed, until one follower that has every entry was
/// told to stand at once. When nobody has taken over in time, a leader that stops or whose disk is
/// full retires; one that was asked to hand over to a certain node goes on leading.
/// Source: Ongaro's thesis 3.10.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"

#include <string>

namespace understudy {

struct transfer_attempt {
  node_id target;  ///< none: anyone
  time_point deadline;
  node_id successor;    ///< that was asked to lead
  bool pinned = false;  ///< by an operator
};

/// What the leader's own disk does.
struct disk_progress {
  log_index durable_index;  ///< durable by
  time_point advanced_at;   ///< then, and nothing since
};

/// `why`: the leadership is not handed over; empty: it is begun.
void send_transfer_reply(role_base* self, std::uint64_t nonce, const std::string& reason,
                         const sender& to);
/// For every role but the leader.
typed_handler transfer_rejection_handler(role_base* self);

namespace leadership_transfer {

/// To whoever has everything; it retires if nobody takes over.
void start_to_any(leader_actor* self);
/// Why that node cannot be handed over to; empty: it is begun. `chosen`: by an operator.
std::string start_to(leader_actor* self, node_id target, bool pinned);
/// To be called when a follower has answered.
void resume(leader_actor* self);
/// To be called at each beat. False: the leader has retired.
bool tick(leader_actor* self);

}  // namespace leadership_transfer
}  // namespace understudy

#pragma once
/// A follower's side of replication: takes entries into its log, and tells the leader how far it
/// is. Entries after a gap, or after one that differs from the leader's, are refused with a hint
/// where the leader should go on, see rules::match_previous(). Works on the follower's state.

#include "actors/leader_follower/follower.hpp"

#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::log_appender {

struct append_request {
  log_index previous;
  understudy::epoch previous_epoch;
  log_index commit;
  std::uint64_t round;
  bool quiesce;  ///< no beats come after this one, if all agree
  std::vector<log_entry> entries;
};

/// Everything is read before anything is done. `from`: the frame that has the request. nullopt: the
/// entries are no run of the log.
std::optional<append_request> read_request(message::AppendRequest::Reader request,
                                           const frame& from);
/// In the log.
std::size_t log_bytes_of(const std::vector<log_entry>& entries);
/// Appends what is new; cuts what conflicts. Returns the last index known to equal the leader's, or
/// nothing while what has to be cut is being noted.
std::optional<log_index> append_entries(follower_actor* self, const append_request& request);
/// What is durable here, and known to equal the leader's log.
log_index durable_match(follower_actor* self);

void send_ack(follower_actor* self, node_id to, log_index match, std::uint64_t round);
/// `hint`: where the leader had better go on.
void send_rejection(follower_actor* self, node_id to, log_index hint, std::uint64_t round,
                    bool disk_full);

}  // namespace understudy::log_appender

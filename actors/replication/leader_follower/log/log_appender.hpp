#pragma once
/// The follower's side of Raft log replication (Raft thesis, 3.5): decodes append requests, appends
/// the entries, truncates conflicting entries and sends AppendReply. The functions operate on
/// follower_state.
///
/// If an append fails the consistency check (rules::match_previous()), the follower sends a
/// rejection with a hint for the index at which the leader should retry.

#include "actors/replication/leader_follower/follower.hpp"

#include <optional>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft::log_appender {

/// A decoded AppendRequest.
struct append_request {
  log_index previous;
  understudy::epoch previous_epoch;
  log_index commit;
  std::uint64_t round;
  bool quiesce;  ///< True if the leader proposes to stop heartbeats because the group is idle.
  std::vector<log_entry> entries;
};

/// Decodes and validates the whole request before the follower changes any state. `from` is the
/// frame that contains the request. Returns nullopt if an entry is malformed, the indexes are not
/// consecutive or the epochs decrease.
std::optional<append_request> read_request(message::AppendRequest::Reader request,
                                           const frame& from);
/// Returns an estimate of the disk space in bytes that `entries` need in the log.
std::size_t log_bytes_of(const std::vector<log_entry>& entries);
/// Appends the new entries of `request`, truncating any conflicting suffix of the log first.
/// Returns the last index known to match the leader's log. Returns nullopt if the conflicting
/// entries are committed, or must first be copied to the loss journal (the on-disk record of
/// discarded writes).
std::optional<log_index> append_entries(follower_actor* self, const append_request& request);
/// Returns the highest index that is locally durable and known to match the leader's log.
log_index durable_match(follower_actor* self);

void send_ack(follower_actor* self, node_id to, log_index match, std::uint64_t round);
/// Rejects an append request. `hint` is the index from which the leader should resend entries.
void send_rejection(follower_actor* self, node_id to, log_index hint, std::uint64_t round,
                    bool disk_full);

}  // namespace understudy::raft::log_appender

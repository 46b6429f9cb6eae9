#pragma once
/// The leader's side of Raft log replication (Raft thesis, 3.5). This module sends entries and
/// heartbeats, and processes the followers' AppendReply messages. From the replies, it computes the
/// commit index, the newest heartbeat that a majority has acknowledged, and the read lease.
///
/// A follower that has lost data does not count toward quorums. This module lets such a follower
/// count again after it has caught up. The module has no state of its own: the functions
/// drive the leader's followers (tracked_follower.hpp) and heartbeat rounds (lease.hpp).

#include "actors/replication/leader_follower/leader.hpp"

#include "messages/leader_follower.capnp.h"

namespace understudy::raft::replicator {

/// Sends each follower the log entries that the follower lacks, up to the limit on unacknowledged
/// bytes. Skips entries that are held back for batching (commit_pipeline.hpp). Starts a snapshot
/// transfer to a follower whose missing entries were compacted.
void send_missing_entries(leader_actor* self);

/// Returns the mark of the entries that the leader could send. Entries that wait for an
/// acknowledgement, a snapshot, room or the budget for moves do not count.
progress_mark send_progress(leader_actor* self);

/// Starts a new heartbeat round by sending an empty append request to every follower. If much data
/// is in flight to a follower, the heartbeat overtakes that data. With `probe_inflight`, the leader
/// also sends such a follower an in-order heartbeat, which the follower rejects if the in-flight
/// entries were lost. Skips the followers that have not acknowledged `round_min`.
void broadcast_heartbeat(leader_actor* self, bool probe_inflight = false,
                         std::uint64_t round_min = 0);

enum class reply_effect { none, newer_epoch, advanced };
/// Updates a follower's replication progress from `reply`. Returns:
/// - `advanced` if the commit index or the newest heartbeat acknowledged by a majority may have
///   changed.
/// - `newer_epoch` if the leader must step down.
/// - `none` if the reply was ignored.
reply_effect handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                                 const sender& from);

/// Returns the index that the leader can commit now, or nullopt if the commit index cannot advance.
std::optional<log_index> committable_index(leader_actor* self);
/// Returns the newest heartbeat round that a majority has acknowledged.
std::uint64_t confirmed_round(leader_actor* self);
/// Returns true if the leader holds unexpired lease grants from a majority, so no other leader can
/// exist. Always returns false if read leases are disabled.
bool holds_lease(leader_actor* self);
/// Returns true if a majority, including the leader, has acknowledged a heartbeat sent within
/// `timeout` (check quorum; Raft thesis, 6.2). A follower also counts if its node has signaled that
/// it is alive but busy with one long task (runtime/ports/busy_heartbeat.hpp).
bool has_quorum_contact(leader_actor* self, duration timeout);

/// Returns the time since the follower's last reply. Time in which the follower's node was known to
/// be busy, or receiving a large frame, counts as contact.
duration time_since_contact(leader_actor* self, const tracked_follower& follower);

/// Returns true if `follower` has left the heartbeats of two election timeouts unanswered.
bool is_silent(leader_actor* self, const tracked_follower& follower);

/// Adds the replication progress of each follower to `status`.
void fill_status(leader_actor* self, message::ServiceStatus::Builder status);

}  // namespace understudy::raft::replicator

#pragma once
/// The leader's side of replication: keeps every follower supplied from the log, counts what is
/// durable where, and confirms rounds. Works on the leader's state.

#include "actors/leader_follower/leader.hpp"

#include "messages/leader_follower.capnp.h"

namespace understudy::replicator {

/// Sends each follower what it lacks of what is released (commit_pipeline.hpp), as far as its
/// window allows.
void send_missing_entries(leader_actor* self);

/// Sends an append request to every follower even if it has all entries: a sign of life, and the
/// carrier of a new round. It does not wait behind a large entry. With `probes` one more does: it
/// is refused if that entry was lost.
void broadcast_heartbeat(leader_actor* self, bool probe_inflight = false);

enum class reply_effect { none, newer_epoch, advanced };
/// Takes a follower's answer into account; `advanced`: commit or confirmed round may have moved.
reply_effect handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                                 const sender& from);

/// The index that may be committed now, if it is beyond the present commit.
std::optional<log_index> committable_index(leader_actor* self);
/// The newest round that a majority has confirmed.
std::uint64_t confirmed_round(leader_actor* self);
/// True when it sent no beat for longer than followers wait: it may have been replaced.
bool was_paused(leader_actor* self);
/// True while no other leader can have been elected; never without a read lease.
bool holds_lease(leader_actor* self);
/// True while a majority (the leader included) has answered what was sent within `within`, or was
/// at a long piece of work then (runtime/ports/busy_heartbeat.hpp).
bool has_quorum_contact(leader_actor* self, duration timeout);

/// How long a follower has not answered; while its node is at work, or receives something large, it
/// is not silent.
duration time_since_contact(leader_actor* self, const follower_progress& follower);

/// What the status tells of the followers.
void fill_status(leader_actor* self, message::ServiceStatus::Builder status);

}  // namespace understudy::replicator

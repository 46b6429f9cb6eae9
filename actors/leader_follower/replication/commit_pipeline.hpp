#pragma once
/// From what a leader has executed to its answers: what goes into the log, when it is sent to the
/// followers, what is committed, who is answered.
///
/// A turn is everything that is executed before the actor has nothing more to handle; its changes
/// make one entry, or a few when they are many. Each entry costs every node the same, however
/// little is in it. So a turn stays open, and its entry grows,
/// - while two entries wait for the disk,
/// - and where clients wait for others' disks, until the entries before it are committed, but no
///   longer than 2 ms.
/// Followers get entries that no client waits for (async) every 2 ms, the last ones of a burst
/// after 4 ms. Measured: 8 to 16 % more writes for 11 to 19 % less processor time; the table "What
/// made writes faster" in docs/internals/measurements.md has it.

#include "actors/leader_follower/replication/commit_rules.hpp"
#include "actors/leader_follower/requests/request_batch.hpp"
#include "actors/leader_follower/roles.hpp"

namespace understudy {

namespace commit_pipeline {

/// Goes to our disk while it goes to those of the followers.
void append(leader_actor* self, const entry_content& content);
/// The same, and it is sent at once.
void propose(leader_actor* self, const entry_content& content);

/// Commits what a majority has, and lets go the answers that waited for it.
void advance_commit(leader_actor* self);
void release_replies(leader_actor* self);

void flush_batch(leader_actor* self);
void schedule_flush(leader_actor* self);

/// Answers once it may; see commit_rules.hpp.
void enqueue_reply(leader_actor* self, pending_reply reply);

batch_limits current_limits(leader_actor* self);

}  // namespace commit_pipeline

/// When the present turn ends.
struct flush_state {
  bool scheduled = false;     ///< with what the actor has to handle now
  bool timer_armed = false;   ///< one that ends it runs
  time_point last_append_at;  ///< when the last turn's entry was
};

struct commit_backlog {
  std::deque<std::pair<log_index, std::size_t>> entries;  ///< with their bytes
  std::size_t bytes = 0;
};

/// Which entries the followers are not sent yet.
struct linger_state {
  log_index released_index;  ///< they are sent what there is up to here
  std::size_t bytes = 0;     ///< after it
  time_point last_sent_at;   ///< when everything was sent the last time
  bool timer_armed = false;  ///< one runs
};

/// When followers are sent new entries: at once where a client waits until they have them, else
/// several together.
namespace append_linger {

/// Sends everything that there is.
void flush(leader_actor* self);
/// To be called at the end of a turn.
void flush_if_due(leader_actor* self);

}  // namespace append_linger
}  // namespace understudy

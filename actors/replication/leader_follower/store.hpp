#pragma once
/// The data of one Raft replica: the change log, the state machine (records and client sessions)
/// built from committed entries, and the entries that are not applied yet. Exactly one role actor
/// owns the store at a time. The role supervisor passes the store from one role to the next.
///
/// Invariants:
/// - applied <= commit <= log->last_index().
/// - `unapplied` holds exactly the entries in (applied, log->last_index()].
/// - A state loaded from a snapshot is consistent once applied >= consistent_index. Before that,
///   the state may be inconsistent, because snapshots are written while the records keep changing
///   (runtime/storage/snapshot/snapshot_format.hpp).

#include "actors/replication/leader_follower/log/entry.hpp"
#include "actors/replication/leader_follower/reads/staleness_bound.hpp"
#include "actors/replication/leader_follower/recovery/epoch_history.hpp"
#include "actors/replication/leader_follower/recovery/quarantine_release.hpp"
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "actors/replication/leader_follower/requests/client_sessions.hpp"
#include "actors/replication/leader_follower/requests/group_clock.hpp"
#include "actors/replication/leader_follower/requests/rejected_requests.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_manager.hpp"
#include "actors/replication/losses/loss_journal.hpp"
#include "actors/replication/replica/catch_up_tracker.hpp"
#include "actors/replication/replica/change_feed.hpp"
#include "actors/replication/replica/log_backlog.hpp"
#include "runtime/node/context.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

namespace understudy::raft {

struct loaded_snapshot;

struct replica_store {
  std::unique_ptr<change_log> log;
  std::unique_ptr<understudy::state> state;
  client_sessions sessions;
  rejected_requests rejected;  ///< Recently rejected requests. Not replicated.
  staleness_bound staleness;   ///< How recent the local state is known to be. Not replicated.
  /// Whether the replica has caught up with a leader since the store was opened.
  catch_up_tracker<log_index> catch_up;
  /// The Raft group's replicated clock, which advances locally between timestamps from the leader.
  group_clock clock;
  epoch_history history;
  /// Group configurations in the log, including uncommitted configurations.
  configuration_history configurations;
  /// For each node, the newest mark in the log of what that node had made durable. Used to detect a
  /// disk that was reverted to older contents.
  durable_marks marks;
  std::uint64_t incarnation = 0;     ///< Random id that changes each time the store is opened.
  std::uint64_t epochs_to_skip = 0;  ///< Number of epochs to skip in this replica's next election.
  /// The on-disk record of writes that were discarded from the log. Null in unit tests.
  std::unique_ptr<loss_journal> losses;
  log_index commit;
  log_index applied;
  std::deque<log_entry> unapplied;
  time_point opened_at{};
  /// The last epoch (Raft term) in which this replica knew a leader. Each later epoch counts as a
  /// failed election and lengthens the election timeout.
  understudy::epoch last_leader_epoch;
  std::optional<time_point> leaderless_since;  ///< Unset while the replica knows a leader.
  /// Whether the leader counts this replica as a voter, if the leader has said so during a move.
  std::optional<bool> is_named_voter;
  bool leader_cannot_commit = false;  ///< See quorum_loss_detector::cannot_commit().
  /// Time taken to persist the latest vote. Reset when a leader becomes known.
  duration vote_sync_latency{};
  /// The epoch in which an operator chose this node as leader. Disables leader balancing for that
  /// epoch.
  understudy::epoch pinned_epoch;
  /// The time before which this replica must not vote, because it has granted the leader a read
  /// lease (lease.hpp).
  time_point lease_granted_until{};
  /// The latest epoch in which this replica won an election although the voters with intact logs
  /// were no majority. Such an election may lose committed entries.
  understudy::epoch lossy_election_epoch;
  /// The log index up to which entries must be applied before the state loaded from a snapshot is
  /// consistent. Snapshots are written while the records keep changing.
  log_index consistent_index;
  std::uint64_t bytes_since_snapshot = 0;  ///< Bytes of entries applied since the last snapshot.
  std::unique_ptr<raft::snapshot_manager> snapshots;  ///< Null in unit tests of the rules.
  std::optional<change_feed> feed;                    ///< Empty until the first role starts.
  std::unique_ptr<log_backlog> backlog;               ///< Null until the first role starts.
  std::shared_ptr<memory_account> memory;             ///< Null until the first role starts.
  raft::recovery_state recovery;
  /// The files that repairs have set aside, and that the peers have not replaced.
  std::vector<held_quarantine> quarantines;
  /// The Raft vote rescued from a log that was set aside because it had diverged from the leader's
  /// log. The follower writes the vote into its new log before replying to a leader. Otherwise the
  /// replica could vote twice in one epoch.
  struct salvaged_vote {
    understudy::vote last_vote;
    bool votes_intact;
    bool rolled_back;
  };
  std::optional<salvaged_vote> salvaged;
  /// True once `salvaged`, the vote rescued from a diverged log, is stored in the new log.
  bool last_vote_intact = false;
  /// Path of the recovery state file. Empty in unit tests of the rules.
  std::string recovery_path;
  /// True if a received snapshot on disk replaces this store, which must therefore be reopened.
  bool is_superseded = false;

  understudy::epoch epoch() const { return log->vote().epoch; }
  /// Returns the epoch that this replica will use for its next election.
  understudy::epoch next_epoch() const { return {epoch().value + 1 + epochs_to_skip}; }

  /// Creates the feed of committed changes, unless the feed exists.
  void open_feed(const node_ptr& node, const group& spec);
  /// Appends `entry` to the log and to `unapplied`.
  void append(const log_entry& entry);
  /// Removes the entries after `last`, none of which may be committed. Returns true if the
  /// truncation reverted a membership change.
  bool truncate_after(log_index last);
  /// Advances the commit index to `index` and applies committed entries to the records and
  /// sessions, as far as the storage engine can accept entries. Calls on_applied(entry) for each
  /// applied entry.
  template <class OnApplied>
  void commit_up_to(log_index index, OnApplied&& on_applied) {
    commit = std::max(commit, index);
    while (!unapplied.empty() && unapplied.front().index <= commit &&
           state->prepare_apply(log->synced_index()) && try_apply(unapplied.front())) {
      on_applied(unapplied.front());
      unapplied.pop_front();
    }
  }
  void commit_up_to(log_index index) {
    commit_up_to(index, [](const log_entry&) {});
  }
  void apply(const log_entry& entry);
  /// Records the membership change in `entry`, if any, and the marks in `entry` that serve to
  /// detect a disk reverted to older contents. `entry` must already be in the log.
  void track_metadata(const log_entry& entry);
  /// Replaces the state with a snapshot received from the leader and resets the log to start after
  /// the snapshot.
  void install(loaded_snapshot& snapshot);
  /// Re-evaluates the discarded writes in the loss journal whose fate is still undecided. Call
  /// after a snapshot from the leader has replaced the replica's state.
  void resolve_losses_from_snapshot();
  void check_invariants() const;

 private:
  /// Applies `entry`. Returns false without changing the state if the storage engine's disk is
  /// full.
  bool try_apply(const log_entry& entry);

  void announce_changes();
  void publish_changes();
  void resume_feed();
  /// Scratch buffer for the changes of the entry being applied.
  std::vector<state_change> changes_;
};

}  // namespace understudy::raft

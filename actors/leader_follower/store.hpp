#pragma once
/// What one replica keeps: its change log, the state and sessions made of the committed entries,
/// and the entries not yet committed. Owned by exactly one role at a time; moves from role to role
/// through the seat.
///
/// Invariants: applied <= commit <= log.last_index(); `waiting` holds exactly the entries in
/// (applied, log.last_index()]; the state is exact once applied >= complete (see
/// runtime/storage/snapshot/snapshot_format.hpp).

#include "actors/leader_follower/reads/staleness_bound.hpp"
#include "actors/leader_follower/recovery/epoch_history.hpp"
#include "actors/leader_follower/recovery/recovery_state.hpp"
#include "actors/leader_follower/replication/entry.hpp"
#include "actors/leader_follower/requests/client_sessions.hpp"
#include "actors/leader_follower/requests/group_clock.hpp"
#include "actors/leader_follower/requests/rejected_requests.hpp"
#include "actors/leader_follower/snapshots/snapshot_manager.hpp"
#include "runtime/node/context.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/loss_journal/loss_journal.hpp"
#include "runtime/storage/state/state.hpp"

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

namespace understudy {

struct loaded_snapshot;

struct replica_store {
  std::unique_ptr<change_log> log;
  std::unique_ptr<understudy::state> state;
  client_sessions sessions;
  rejected_requests rejected;  ///< not replicated
  staleness_bound staleness;   ///< not replicated
  group_clock clock;           ///< counts on between what entries and leaders tell
  epoch_history history;
  configuration_history configurations;  ///< by the log, down to its newest entry
  durable_marks marks;                   ///< the same
  std::uint64_t incarnation = 0;         ///< another one each time that the store is opened
  std::uint64_t epochs_to_skip = 0;      ///< epochs left out before the next that it stands for
  std::unique_ptr<loss_journal> losses;  ///< null in tests of rules
  log_index commit;
  log_index applied;
  std::deque<log_entry> unapplied;
  time_point opened_at{};
  understudy::epoch last_leader_epoch;     ///< from here on elections in vain are counted
  duration vote_sync_latency{};            ///< to be durable, the last one since it knew a leader
  understudy::epoch pinned_epoch;          ///< own epoch that an operator asked for
  time_point lease_granted_until{};        ///< until then no vote for anybody: see lease.hpp
  understudy::epoch lossy_election_epoch;  ///< newest own epoch that too few sure voters gave
  log_index consistent_index;              ///< of the snapshot that the state was loaded from
  std::uint64_t bytes_since_snapshot = 0;  ///< of applied entries
  std::unique_ptr<understudy::snapshot_manager> snapshots;  ///< null in tests of rules
  understudy::recovery_state recovery;
  /// What the log that was set aside said of votes. The follower writes it into the new log before
  /// it answers anything. Otherwise the replica could vote twice in one epoch.
  struct salvaged_vote {
    understudy::vote last_vote;
    bool votes_intact;
    bool rolled_back;
  };
  std::optional<salvaged_vote> salvaged;
  bool last_vote_intact = false;  ///< the vote of the log set aside is in this one
  std::string recovery_path;      ///< empty in tests of rules

  understudy::epoch epoch() const { return log->vote().epoch; }
  /// That this replica stands for next.
  understudy::epoch next_epoch() const { return {epoch().value + 1 + epochs_to_skip}; }

  /// Appends to the log and to `waiting`.
  void append(const log_entry& entry);
  /// Removes entries after `last` (never committed ones). True: a change of members is undone.
  bool truncate_after(log_index last);
  /// Applies committed entries to state and sessions, as far as the state is ready for them; calls
  /// each(entry) before it is dropped.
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
  /// Members and marks of an entry that is in the log already, when the store is opened.
  void track_metadata(const log_entry& entry);
  /// Goes on from a snapshot that a leader sent; the log begins anew after it.
  void install(loaded_snapshot& snapshot);
  /// Says of losses what the snapshot tells that the state was replaced by.
  void resolve_losses_from_snapshot();
  void check_invariants() const;

 private:
  /// False: the disk of the records has just become full, and nothing has changed.
  bool try_apply(const log_entry& entry);

  std::vector<state_change> changes_;  ///< of the entry being applied
};

}  // namespace understudy

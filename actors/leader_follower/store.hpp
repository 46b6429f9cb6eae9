#pragma once
/// What one replica keeps: its change log, the state and sessions made of the committed entries,
/// and the entries not yet committed. Owned by exactly one role at a time; moves from role to role
/// through the seat.
///
/// Invariants: applied <= commit <= log.last_index(); `waiting` holds exactly the entries in
/// (applied, log.last_index()]; the state is exact once applied >= complete (see
/// runtime/state/snapshot_format.hpp).

#include "actors/leader_follower/disk/epoch_history.hpp"
#include "actors/leader_follower/disk/standing.hpp"
#include "actors/leader_follower/replication/entry.hpp"
#include "actors/leader_follower/requests/freshness.hpp"
#include "actors/leader_follower/requests/group_time.hpp"
#include "actors/leader_follower/requests/rejected_requests.hpp"
#include "actors/leader_follower/requests/session_table.hpp"
#include "actors/leader_follower/snapshots/snapshots.hpp"
#include "runtime/log/change_log.hpp"
#include "runtime/loss/loss_journal.hpp"
#include "runtime/node/context.hpp"
#include "runtime/state/state.hpp"

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

namespace us {

struct loaded_snapshot;

struct replica_store {
  std::unique_ptr<change_log> log;
  std::unique_ptr<us::state> state;
  session_table sessions;
  rejected_requests rejected;  ///< not replicated
  freshness fresh;   ///< not replicated
  group_time time;   ///< counts on between what entries and leaders tell
  epoch_history history;
  membership configurations;                    ///< by the log, down to its newest entry
  disk_marks marks;                      ///< the same
  std::uint64_t run = 0;                 ///< another one each time that the store is opened
  std::uint64_t skips = 0;               ///< epochs left out before the next that it stands for
  std::unique_ptr<loss_journal> losses;  ///< null in tests of rules
  log_index commit;
  log_index applied;
  std::deque<log_entry> waiting;
  time_point opened{};
  us::epoch led;                             ///< from here on elections in vain are counted
  duration vote_took{};                      ///< to be durable, the last one since it knew a leader
  us::epoch chosen;                          ///< own epoch that an operator asked for
  time_point promised_until{};               ///< until then no vote for anybody: see lease.hpp
  us::epoch elected_after_loss;              ///< newest own epoch that too few sure voters gave
  log_index complete;                        ///< of the snapshot that the state was loaded from
  std::uint64_t bytes_since_snapshot = 0;    ///< of applied entries
  std::unique_ptr<us::snapshots> snapshots;  ///< null in tests of rules
  us::standing standing;
  /// What the log that was set aside said of votes. The follower writes it into the new log before
  /// it answers anything. Otherwise the replica could vote twice in one epoch.
  struct former_votes {
    us::vote newest;
    bool keeps_votes;
    bool went_back;
  };
  std::optional<former_votes> carried_over;
  bool keeps_newest_vote = false;  ///< the vote of the log set aside is in this one
  std::string standing_path;       ///< empty in tests of rules

  us::epoch epoch() const { return log->vote().epoch; }
  /// That this replica stands for next.
  us::epoch next_epoch() const { return {epoch().value + 1 + skips}; }

  /// Appends to the log and to `waiting`.
  void append(const log_entry& entry);
  /// Removes entries after `last` (never committed ones). True: a change of members is undone.
  bool truncate_after(log_index last);
  /// Applies committed entries to state and sessions, as far as the state is ready for them; calls
  /// each(entry) before it is dropped.
  template <class Each>
  void commit_up_to(log_index index, Each&& each) {
    commit = std::max(commit, index);
    while (!waiting.empty() && waiting.front().index <= commit &&
           state->ready(log->synced_index()) && applies(waiting.front())) {
      each(waiting.front());
      waiting.pop_front();
    }
  }
  void commit_up_to(log_index index) {
    commit_up_to(index, [](const log_entry&) {});
  }
  void apply(const log_entry& entry);
  /// Members and marks of an entry that is in the log already, when the store is opened.
  void note(const log_entry& entry);
  /// Goes on from a snapshot that a leader sent; the log begins anew after it.
  void install(loaded_snapshot& snapshot);
  /// Says of losses what the snapshot tells that the state was replaced by.
  void settle_losses_by_snapshot();
  void check_invariants() const;

 private:
  /// False: the disk of the records has just become full, and nothing has changed.
  bool applies(const log_entry& entry);

  std::vector<state_change> changes_;  ///< of the entry being applied
};

}  // namespace us

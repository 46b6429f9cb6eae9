#pragma once
/// The rules of Raft elections as pure functions: when a replica grants a vote, and how many votes
/// elect a leader.
///
/// membership/configuration.hpp defines which nodes are voters. recovery/recovery_state.hpp defines
/// when a replica must not vote because of possible data loss.
///
/// Source: Raft thesis (Ongaro 2014), 3.4, 3.6.1 and 9.6.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "messages/ids.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace understudy::raft::rules {

/// The epoch and index of a log entry. Comparing the positions of two last entries shows which log
/// is more up to date (election restriction, Raft thesis, 3.6.1).
struct log_position {
  understudy::epoch epoch;
  log_index index;
  friend constexpr auto operator<=>(const log_position&, const log_position&) = default;
};

/// The contents of a vote or pre-vote request.
struct ballot {
  understudy::epoch epoch;  ///< The epoch that the candidate wants to lead.
  node_id candidate;
  log_position last_log;
  std::uint64_t disk_id = 0;  ///< The id of the candidate's data directory.
};

/// Returns true if the replica may vote for `request`. A replica votes for at most one candidate
/// per epoch, and only if the candidate's log is at least as up to date as `last_log`.
/// `current_vote` is the replica's stored vote, which does not restrict a ballot of a newer epoch.
bool should_grant_vote(const vote& current_vote, const log_position& last_log,
                       const ballot& request);

/// Returns true if the replica may grant a pre-vote. A pre-vote changes no state and is rejected
/// while the current leader is alive (Raft thesis, 9.6).
bool should_grant_pre_vote(understudy::epoch current_epoch, const log_position& last_log,
                           bool leader_alive, const ballot& request);

/// Returns the multiplier for the election timeout. The multiplier starts at 1 and doubles with
/// each further consecutive epoch without a leader, up to 8. When many groups hold elections at
/// once, writing a vote to disk takes longer, and with a fixed timeout every such election could
/// fail.
unsigned election_backoff(understudy::epoch current_epoch, understudy::epoch last_leader_epoch);

/// Counts the votes of one election.
///
/// An "uncertain" voter may have lost entries that were committed with that voter's
/// acknowledgement, for example in a power failure. A candidate therefore wins in one of two ways:
/// - The certain voters alone form a majority. That majority intersects every other majority,
///   including the majorities of the previous and the next configuration.
/// - All voters grant their vote. The winner's log is then at least as up to date as every
///   surviving log.
class vote_tally {
 public:
  explicit vote_tally(std::vector<node_id> voters) : voters_(std::move(voters)) {}
  /// Records a vote, ignoring duplicates and non-voters. Returns true if the candidate has won.
  bool grant(node_id from, bool certain = true) {
    if (std::find(voters_.begin(), voters_.end(), from) != voters_.end()) {
      granted_.insert(from);
      if (!certain) uncertain_.insert(from);
    }
    if (granted_.size() < majority(voters_.size())) return false;
    return has_certain_majority() || granted_.size() == voters_.size();
  }
  bool has_certain_majority() const {
    return granted_.size() - uncertain_.size() >= majority(voters_.size());
  }

 private:
  std::vector<node_id> voters_;
  std::set<node_id> granted_;
  std::set<node_id> uncertain_;
};

}  // namespace understudy::raft::rules

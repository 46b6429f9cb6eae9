#pragma once
/// Who gets a vote, and how many votes elect. Pure. Source: Ongaro's thesis 3.4, 3.6.1, 9.6.
///
/// Which nodes are voters: membership/membership.hpp. Which replica must not vote for now, as its
/// disk may have forgotten something: disk/standing.hpp.

#include "actors/leader_follower/membership/configuration.hpp"
#include "messages/ids.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace understudy::rules {

/// Where a log ends; the one that is behind never leads the one that is ahead (3.6.1).
struct log_position {
  understudy::epoch epoch;
  log_index index;
  friend constexpr auto operator<=>(const log_position&, const log_position&) = default;
};

struct ballot {
  understudy::epoch epoch;  ///< that the candidate stands for
  node_id candidate;
  log_position last_log;
  std::uint64_t disk_id = 0;  ///< the candidate's
};

/// A real vote: one per epoch, only for a log at least as new as one's own. `own` is the
/// durable vote; a ballot of a newer epoch is judged as if no vote was cast in it yet.
bool should_grant_vote(const vote& current_vote, const log_position& last_log,
                       const ballot& request);

/// A pre-vote: changes nothing; refused while a leader is heard (9.6).
bool should_grant_pre_vote(understudy::epoch current_epoch, const log_position& last_log,
                           bool leader_alive, const ballot& request);

/// How many times longer than usual a replica waits before it asks for votes (again): 1, and twice
/// as many with each epoch in a row in which it saw nobody lead, up to 8. Votes count for a bounded
/// time, and take longer the more groups vote at once: all at the same pace, none would ever win.
unsigned election_backoff(understudy::epoch current_epoch, understudy::epoch last_leader_epoch);

/// Votes of one election. A voter that is unsure may have forgotten entries that were committed
/// with its acknowledgement. So the sure ones must be a majority by themselves, which has a member
/// of every other majority, also of one in the configuration before or after this one; or all
/// members vote, and the winner has whatever any of them still has.
class vote_tally {
 public:
  explicit vote_tally(std::vector<node_id> voters) : voters_(std::move(voters)) {}
  /// Counts each voter once, and nobody else; true once that is enough.
  bool grant(node_id from, bool certain = true) {
    if (std::find(voters_.begin(), voters_.end(), from) != voters_.end()) {
      granted_.insert(from);
      if (!certain) uncertain_.insert(from);
    }
    if (granted_.size() < majority(voters_.size())) return false;
    return has_certain_majority() || granted_.size() == voters_.size();
  }
  std::size_t granted_count() const { return granted_.size(); }
  std::size_t uncertain_count() const { return uncertain_.size(); }
  bool has_certain_majority() const {
    return granted_.size() - uncertain_.size() >= majority(voters_.size());
  }

 private:
  std::vector<node_id> voters_;
  std::set<node_id> granted_;
  std::set<node_id> uncertain_;
};

}  // namespace understudy::rules

#include "actors/replication/leader_follower/election/voting_rules.hpp"

#include "runtime/core/coverage.hpp"
#include "runtime/core/mutants.hpp"

#include <algorithm>

namespace understudy::raft::rules {

bool should_grant_vote(const vote& current_vote, const log_position& last_log,
                       const ballot& request) {
  if (request.epoch < current_vote.epoch) return false;
  const bool can_vote = request.epoch > current_vote.epoch || current_vote.candidate.is_none() ||
                        mutant(bug::vote_granted_twice);
  if (mutant(bug::vote_for_any_log)) return can_vote;
  if (!can_vote && current_vote.candidate != request.candidate)
    coverage_mark(coverage_point::vote_rejected_already_cast);
  if (request.last_log < last_log) coverage_mark(coverage_point::vote_rejected_log_behind);
  return (can_vote || current_vote.candidate == request.candidate) && request.last_log >= last_log;
}

bool should_grant_pre_vote(understudy::epoch current_epoch, const log_position& last_log,
                           bool leader_alive, const ballot& request) {
  if (mutant(bug::pre_vote_always)) return true;
  if (mutant(bug::pre_vote_despite_leader)) leader_alive = false;
  if (leader_alive) coverage_mark(coverage_point::pre_vote_rejected_leader_alive);
  if (request.last_log < last_log) coverage_mark(coverage_point::pre_vote_rejected_log_behind);
  return !leader_alive && request.epoch > current_epoch && request.last_log >= last_log;
}

unsigned election_backoff(understudy::epoch current_epoch, understudy::epoch last_leader_epoch) {
  const auto failed_elections =
      current_epoch.value - std::min(current_epoch.value, last_leader_epoch.value);
  return 1u << (std::clamp<std::uint64_t>(failed_elections, 1, 4) - 1);
}

}  // namespace understudy::raft::rules

#include "actors/replication/leader_follower/election/voting_rules.hpp"

#include <algorithm>

namespace understudy::raft::rules {

bool should_grant_vote(const vote& current_vote, const log_position& last_log,
                       const ballot& request) {
  if (request.epoch < current_vote.epoch) return false;

  // The same candidate may get the vote again, because the first reply may have been lost.
  const bool can_vote = request.epoch > current_vote.epoch || current_vote.candidate.is_none();
  return (can_vote || current_vote.candidate == request.candidate) && request.last_log >= last_log;
}

bool should_grant_pre_vote(understudy::epoch current_epoch, const log_position& last_log,
                           bool leader_alive, const ballot& request) {
  return !leader_alive && request.epoch > current_epoch && request.last_log >= last_log;
}

unsigned election_backoff(understudy::epoch current_epoch, understudy::epoch last_leader_epoch) {
  const auto failed_elections =
      current_epoch.value - std::min(current_epoch.value, last_leader_epoch.value);
  constexpr std::uint64_t doublings_max = 3;
  // The first election after a leader is no sign of trouble.
  const auto doublings = std::clamp<std::uint64_t>(failed_elections, 1, doublings_max + 1) - 1;
  return 1u << doublings;
}

}  // namespace understudy::raft::rules

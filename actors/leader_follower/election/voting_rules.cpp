#include "actors/leader_follower/election/voting_rules.hpp"

#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>

namespace us::rules {

bool grants_vote(const vote& own, const log_end& own_end, const ballot& asked) {
  if (asked.epoch < own.epoch) return false;
  const bool free =
      asked.epoch > own.epoch || own.candidate.none() || mutant(bug::vote_given_twice);
  if (mutant(bug::vote_for_any_log)) return free;
  if (!free && own.candidate != asked.candidate) probe(rare::vote_rejected_already_cast);
  if (asked.end < own_end) probe(rare::vote_rejected_log_behind);
  return (free || own.candidate == asked.candidate) && asked.end >= own_end;
}

bool grants_pre_vote(us::epoch own_epoch, const log_end& own_end, bool hears_leader,
                     const ballot& asked) {
  if (mutant(bug::pre_vote_always)) return true;
  if (mutant(bug::pre_vote_despite_leader)) hears_leader = false;
  if (hears_leader) probe(rare::pre_vote_rejected_leader_alive);
  if (asked.end < own_end) probe(rare::pre_vote_behind);
  return !hears_leader && asked.epoch > own_epoch && asked.end >= own_end;
}

unsigned election_backoff(us::epoch own, us::epoch last_led) {
  const auto in_vain = own.value - std::min(own.value, last_led.value);
  return 1u << (std::clamp<std::uint64_t>(in_vain, 1, 4) - 1);
}

}  // namespace us::rules

#pragma once
/// Derives the condition of a multi-writer replica from its state. Performs no I/O.

#include "actors/replication/multi_writer/moves/move_rules.hpp"
#include "actors/replication/replica/condition.hpp"

namespace understudy::multi_writer {

enum class replica_phase : unsigned char { opening, damaged, catching_up, serving, stopping };

/// What the owner of a replica knows about the requests of its node with the default levels.
struct routing_facts {
  node_id executor = {};  ///< The replica that executes these requests, or none.
  std::size_t read_quorum = 1;
  std::size_t write_quorum = 1;
  bool lacks_quorum = false;  ///< True if the local replica is the executor, and rejects them.
};

struct replica_facts {
  node_id node = {};
  replica_phase phase = replica_phase::opening;
  replica_role role = replica_role::replica;
  bool is_only_copy_lost = false;
  bool is_caught_up = false;
  /// True if the disk is full, while enough other replicas have room to go on without this one.
  bool is_left_behind = false;
  condition_cause marker = condition_cause::NONE;
  routing_facts routing = {};
};

inline vote_state vote_of(const replica_facts& replica) {
  if (replica.phase == replica_phase::opening) return vote_state::UNKNOWN;
  if (replica.role != replica_role::replica) return vote_state::NONE;
  if (replica.phase != replica_phase::serving) return vote_state::LOST;
  return replica.is_caught_up && !replica.is_left_behind ? vote_state::CURRENT : vote_state::BEHIND;
}

inline replica_condition condition_of(const replica_facts& replica) {
  using cause = condition_cause;
  const auto& routing = replica.routing;
  const auto vote = vote_of(replica);
  const auto make = [&](service_state service, cause why) {
    return replica_condition{service, vote, why, routing.read_quorum, routing.write_quorum};
  };
  if (replica.marker != cause::NONE) return make(service_state::REFUSES, replica.marker);
  if (replica.is_only_copy_lost) return make(service_state::REFUSES, cause::ONLY_COPY_LOST);
  if (routing.lacks_quorum) return make(service_state::REFUSES, cause::NO_QUORUM);
  auto why = cause::CATCHING_UP;
  if (vote == vote_state::UNKNOWN)
    why = cause::OPENING;
  else if (vote == vote_state::CURRENT || vote == vote_state::NONE)
    why = cause::NONE;
  else if (replica.is_left_behind)
    why = cause::DISK_FULL;

  if (routing.executor == replica.node) return make(service_state::SERVES, why);
  if (!routing.executor.is_none()) return make(service_state::FORWARDS, why);
  // A replica that a move has just started or ended has yet to hear from the others.
  if (replica.phase == replica_phase::opening || replica.role == replica_role::retiring)
    return make(service_state::WAITS, why);
  return make(service_state::REFUSES, why == cause::NONE ? cause::NO_LEADER : why);
}

}  // namespace understudy::multi_writer

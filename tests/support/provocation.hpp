#pragma once
/// Sends the requests of fragile.hpp in a simulation, as a client outside the cluster.

#include "runtime/simulation/sim_node.hpp"
#include "tests/support/fragile.hpp"

namespace understudy::fragile {

enum class receiver { entity, record, singleton, caf_actor };

struct provocation {
  /// Sends the request through `entry`.
  call_result<Runs> send(sim::node& entry) const;
  /// Like send(), and waits for the outcome, which is unknown after `timeout`.
  call_outcome run(sim::node& entry, duration timeout = std::chrono::minutes{1}) const;

  receiver to = receiver::entity;
  std::string key = "x";
  Bug bug = Bug::NONE;
  Place place = Place::HANDLER;
  std::string user = "ann";
  std::uint64_t idempotency_key = 0;
};

/// Does what `dead-letters resume` does at `entry`.
void resume_parked(sim::node& entry);

}  // namespace understudy::fragile

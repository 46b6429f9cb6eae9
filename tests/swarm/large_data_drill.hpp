#pragma once
/// Changes a large state, a trimmed table and many records, and compares them with a model. Large
/// values take paths of their own, such as flat copies and the cache of merged records, which the
/// small values of the storm never reach. The drill runs in a cluster of its own.

#include <understudy/config.hpp>

#include "tests/swarm/choices.hpp"

namespace understudy::swarm {

struct large_data_plan {
  std::uint64_t seed = 1;
  replication_pattern replication = replication_pattern::leader_follower;
  bool restarts = false;  ///< True if nodes restart between the changes.
};

large_data_plan draw_large_data_plan(choices& draw);

/// Returns a violation of these promises, or an empty string:
///
/// - Each node shows the state that all changes together give, also if they were concurrent.
/// - A reader of a table gets each row once, or learns of the gap, or fails.
/// - A scan visits each record once, while its callback changes the records.
std::string find_wrong_large_data(const large_data_plan& plan);

}  // namespace understudy::swarm

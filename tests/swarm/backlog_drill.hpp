#pragma once
/// Lets sends pile up behind a database that is down, or behind one bad row. The drill runs in a
/// cluster of its own, whose nodes have so little memory that a short run fills their outboxes.

#include "tests/swarm/choices.hpp"

#include "tests/swarm/work.capnp.h"

namespace understudy::swarm {

struct backlog_plan {
  std::uint64_t seed = 1;
  std::uint32_t partitions = 1;
  Ship::Route route = Ship::Route::EFFECT;  ///< How a call causes a row.
  bool has_bad_row = false;                 ///< If true, only the rows of one entity fail.
  bool restarts = false;                    ///< True if all nodes restart with full outboxes.
  bool is_spread = false;  ///< If true, each partition that exports has only one replica.
};

backlog_plan draw_backlog_plan(choices& draw);
std::string to_string(const backlog_plan& plan);

/// Returns a violation of these promises, or an empty string:
///
/// - No node holds more rows than the share of its memory.
/// - Another service still exports, and beside a bad row so do the other entities.
/// - Once the database takes the rows, the backlog drains, and its senders are accepted again.
std::string find_spreading_backlog(const backlog_plan& plan);

}  // namespace understudy::swarm

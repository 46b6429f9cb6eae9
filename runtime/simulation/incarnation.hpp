#pragma once
/// One life of a simulated node, shared with its ports, which do nothing once it has ended.

#include "runtime/node/context.hpp"
#include "runtime/simulation/ports/sim_clock.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"

#include <caf/actor.hpp>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace understudy::sim {

class world;
class executor_port;

class incarnation {
 public:
  world* sim = nullptr;
  std::uint32_t node_index = 0;   ///< its index
  std::uint64_t start_count = 0;  ///< counts the node's starts, from 1
  std::string name;
  bool alive = true;
  time_point died_at{};
  clock_state* clock = nullptr;

  std::shared_ptr<disk_access> disk;
  std::shared_ptr<executor_port> executor;
  node_ptr context;
  caf::actor root;
  std::vector<caf::actor> extra_actors;
  /// Its actors that have not ended.
  std::int64_t live_actors = 0;
  /// The root ended by itself, and why.
  bool root_exited = false;
  bool graceful_exit = false;
  std::string exit_reason;
};

}  // namespace understudy::sim

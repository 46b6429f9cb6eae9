#pragma once
/// The state of one incarnation of a simulated node. An incarnation is one process, from a start to
/// the next crash or stop. The process's simulated clock, disk, network and other I/O interfaces
/// share this object, and do nothing once `alive` is false.

#include "runtime/caf/systems.hpp"
#include "runtime/node/context.hpp"
#include "runtime/simulation/machine/sim_clock.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <caf/actor.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy::sim {

class world;
class executor_port;
class observer_port;

class incarnation {
 public:
  world* sim = nullptr;
  std::uint32_t node_index = 0;  ///< The index of the node in world::nodes().
  /// The ordinal number of this incarnation (process) of the node: 1 for the first start, 2 for the
  /// first restart, and so on.
  std::uint64_t start_count = 0;
  std::string name;
  bool alive = true;
  time_point died_at{};
  clock_state* clock = nullptr;
  /// The timers that the actors of this incarnation have set on CAF's clock.
  stepped_timers caf_timers;
  /// The virtual time of the earliest `caf_timer` event that is scheduled for `caf_timers`.
  std::optional<duration> caf_wakeup;

  /// The virtual time until which the event loop is busy with handlers that have called
  /// simulate_work(). Events wait until then.
  duration busy_until{};
  /// The part of the busy time in which the process sends busy heartbeats ends at this time.
  std::optional<duration> busy_heartbeats_until;
  /// The virtual time at which the running handler has started, or nullopt if none runs.
  std::optional<duration> handler_started_at;
  /// A handler that busy heartbeats name. It runs ahead of the time that the peers have reached.
  struct slow_handler {
    running_work work;
    duration from;
    duration until;
  };
  std::vector<slow_handler> slow_handlers;
  duration handler_delay{};  ///< The time that the fault `slow_handlers` adds to each handler.
  /// While an effect or a job runs: receives the time that it takes. Null otherwise.
  duration* blocking_time = nullptr;

  std::shared_ptr<disk_access> disk;
  std::uint64_t disk_errors_at_start = 0;  ///< See disk_stats::errors.
  std::shared_ptr<executor_port> executor;
  std::shared_ptr<observer_port> observer;
  node_ptr context;
  caf::actor root;
  std::vector<caf::actor> extra_actors;
  /// The number of actors of this incarnation that have not terminated.
  std::int64_t live_actors = 0;
  /// True once the node's root actor has terminated. `graceful_exit` and `exit_reason` then tell
  /// why.
  bool root_exited = false;
  bool graceful_exit = false;
  std::string exit_reason;
};

}  // namespace understudy::sim

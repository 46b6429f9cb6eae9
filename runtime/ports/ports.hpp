#pragma once
/// The set of ports that a node runs on.

#include "runtime/caf/version.hpp"
#include "runtime/ports/application_observer.hpp"
#include "runtime/ports/busy_heartbeat.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/crash_recorder.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/ports/executor.hpp"
#include "runtime/ports/log_sink.hpp"
#include "runtime/ports/network.hpp"
#include "runtime/ports/random.hpp"
#include "runtime/ports/thread_clocks.hpp"

#include <memory>

namespace understudy {

class http_transport;
class replica_inspector;
class sockets;

/// The interfaces through which a node accesses time, randomness and I/O. A live node uses the
/// operating system. The simulator substitutes deterministic implementations that inject faults.
struct ports {
  /// Provides monotonic time, wall-clock time and timers.
  std::shared_ptr<understudy::clock> clock;
  /// Provides random numbers, which are not cryptographically secure.
  std::shared_ptr<random_source> random;
  /// Provides the files in the node's data directory. All calls block.
  std::shared_ptr<understudy::disk> disk;
  /// Runs blocking work items, such as disk I/O, outside the actors' thread.
  std::shared_ptr<understudy::executor> executor;
  /// Sends frames to other nodes.
  std::shared_ptr<understudy::network> network;
  /// Receives the node's log records and events.
  std::shared_ptr<log_sink> log;
  /// Keeps other nodes from suspecting this node during a long-running handler. The default
  /// implementation sends nothing.
  std::shared_ptr<understudy::busy_heartbeat> busy_heartbeat =
      std::make_shared<understudy::busy_heartbeat>();
  /// Records the work whose handler ends the process.
  std::shared_ptr<understudy::crash_recorder> crash_recorder =
      std::make_shared<understudy::crash_recorder>();
  /// Carries the HTTP requests of effects. If null, each such request fails.
  std::shared_ptr<http_transport> http = {};
  /// Measures the CPU time of the event loop and of the HTTP threads.
  std::shared_ptr<thread_clocks> threads = std::make_shared<thread_clocks>();
  /// Shows the application's actors, exceptions and calls to the simulator.
  std::shared_ptr<application_observer> observer = std::make_shared<application_observer>();
  /// Lets the simulator check the invariants of running replicas. Null in a live node.
  std::shared_ptr<replica_inspector> inspector = {};
  /// The event loop that runs the actors and serves the sockets, so that a request needs no thread
  /// switch. Null in a simulation, where CAF's scheduler runs the actors.
  actor_loop* loop = nullptr;
  /// Accepts the TCP connections of clients.
  std::shared_ptr<understudy::sockets> sockets = {};
};

}  // namespace understudy

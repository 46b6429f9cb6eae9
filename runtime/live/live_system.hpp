#pragma once
/// The process-wide runtime of live nodes: provides the event loop that runs the actors, and
/// configures the process. The destructor waits for the actors, so stop the nodes first.

#include "runtime/caf/systems.hpp"

namespace understudy {

class live_system : public loop_system {
 public:
  /// Starts the event loop, raises the limit of open files as far as permitted, and ignores
  /// SIGPIPE. Otherwise a handler that prints to a closed pipe would terminate the process.
  /// Without `owns_process`, only starts the event loop. See loop_system for the rest.
  explicit live_system(bool owns_process = true, unsigned workers = 0,
                       std::function<void(std::size_t actors)> on_abandoned = {});
};

}  // namespace understudy

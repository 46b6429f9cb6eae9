#pragma once
/// The machinery under the live nodes of one process: the loop that their actors run on, and a
/// process that may open as many files as they need. Destruction waits until every actor has ended:
/// end the nodes first.

#include "runtime/caf/systems.hpp"

namespace understudy {

class live_system : public loop_system {
 public:
  /// Also raises the limit of open files to what the machine allows, and ignores SIGPIPE: a handler
  /// that prints would end the process once nobody reads its output.
  live_system();
};

}  // namespace understudy

#include "apps/cli/commands/shutdown_coordinator.hpp"
#include "apps/guard/commands.hpp"
#include "apps/guard/guard_node.hpp"
#include "runtime/config/command_line.hpp"

#include <unistd.h>

namespace guard {

int run(const config& settings, const std::string& name, understudy::log_style style) {
  if (settings.cluster.find_node(name) == nullptr)
    return understudy::usage_error(understudy::unknown_node_message(settings.cluster, name));
  understudy::shutdown_coordinator shutdown;  // before any thread starts
  understudy::live_system system;
  style.node = name;
  auto guard = guard_node::open(system, settings, name, style);
  if (!guard) return understudy::report_failure("node " + name + ": " + guard.error().text);
  const auto node = (*guard)->node();
  shutdown.add(node, (*guard)->start());
  node->ports.log->write(understudy::severity::event,
                         name + " is up, process " + std::to_string(::getpid()));
  const auto code = shutdown.wait();
  (*guard)->stop();
  return code;
}

}  // namespace guard

#pragma once
/// Child actors for supervisor tests. The children fail on command and append their lifecycle
/// events to a shared trace: "+a" means that child a started, "!a" that the start failed, "~a" that
/// the child received a shutdown request, and "-a" that the child exited.

#include "runtime/supervision/supervisor.hpp"
#include "tests/support/manual_node.hpp"

#include <map>
#include <memory>
#include <string>

namespace understudy::test {

enum class shutdown_mode : unsigned char {
  exits,         ///< Exits immediately on a shutdown request.
  ignores_exit,  ///< Ignores every exit message except kill.
};

/// The state that the test shares with all children.
struct child_script {
  std::string trace;
  std::map<std::string, int> failing_starts;  ///< The number of starts that throw, by child name.
  std::map<std::string, shutdown_mode> shutdown_modes;
};
using child_script_ptr = std::shared_ptr<child_script>;

child_spec make_child(const node_ptr& node, const child_script_ptr& script, const std::string& name,
                      restart kind = restart::permanent);

/// Returns the spec of a supervisor with one permanent child for each character of `names`.
supervisor_spec make_spec(const node_ptr& node, const child_script_ptr& script,
                          const std::string& names, strategy kind = strategy::one_for_one);

/// Makes the child throw an exception with the given text.
void crash(const caf::actor& child, const std::string& text = "boom");
/// Makes the child exit normally.
void finish(const caf::actor& child);

}  // namespace understudy::test

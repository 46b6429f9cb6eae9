#pragma once
/// Runs the user's hooks as child processes, outside the event loop.

#include <understudy/error.hpp>

#include "actors/failover/active_passive/hooks/hook_runner.hpp"
#include "apps/guard/guard_config.hpp"
#include "runtime/live/live_executor.hpp"
#include "runtime/live/probes/live_command.hpp"

#include <set>
#include <string>

namespace guard {

/// Checks that `program`, a path or a name in PATH, could be started.
/// Blocks on the file system.
understudy::status check_program(const std::string& program);

/// Returns the files of the programs that the hooks and health checks run. Blocks on the file
/// system.
std::set<std::string> program_files_of(const config& settings);

class hook_commands final : public understudy::active_passive::hook_executor {
 public:
  /// Runs the hooks of `settings` for the node with the name `node`.
  hook_commands(const config& settings, std::string node);

  void run(const understudy::active_passive::hook_call& call, caf::actor receiver,
           callback on_done) override;
  void find_program(understudy::active_passive::hook_kind kind, caf::actor receiver,
                    callback on_done) override;
  /// Returns the hooks that have a command.
  std::set<understudy::active_passive::hook_kind> configured() const;
  /// Waits for the running hooks. No hook may be started afterwards.
  void finish() { executor_.finish(); }

 private:
  const std::vector<std::string>& arguments_of(understudy::active_passive::hook_kind kind) const;

  hook_settings hooks_;
  std::string node_;
  std::string addresses_;  ///< The virtual IPs, separated by spaces.
  /// The last results of the fence and of the other hooks. Each is used only by its lane's thread.
  understudy::command_result last_fence_;
  understudy::command_result last_hook_;
  /// Separate from the node's executor, so that no hook delays a write of the lease file.
  understudy::live_executor executor_;
};

}  // namespace guard

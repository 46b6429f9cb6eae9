#include "apps/guard/hook_commands.hpp"

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <sstream>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace guard {

using understudy::active_passive::hook_call;
using understudy::active_passive::hook_kind;

namespace {

bool is_executable(const std::filesystem::path& file) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(file, ignored) && ::access(file.c_str(), X_OK) == 0;
}

/// Returns the file that `program` names, or an empty string if no directory of PATH has the name.
std::string file_of(const std::string& program) {
  if (program.find('/') != std::string::npos) return program;
  const char* variable = std::getenv("PATH");
  std::istringstream directories{variable != nullptr ? variable : "/bin:/usr/bin"};
  for (std::string each; std::getline(directories, each, ':');)
    if (const auto file = std::filesystem::path{each} / program; is_executable(file)) return file;
  return {};
}

}  // namespace

understudy::status check_program(const std::string& program) {
  const auto file = file_of(program);
  if (file.empty())
    return understudy::failure{understudy::errc::not_found,
                               "no directory of PATH has a program " + program};
  if (is_executable(file)) return understudy::done{};
  std::error_code ignored;
  return understudy::failure{
      understudy::errc::not_found,
      file + (std::filesystem::exists(file, ignored) ? " is not executable" : " does not exist")};
}

std::set<std::string> program_files_of(const config& settings) {
  std::set<std::string> files;
  const auto add = [&files](const std::vector<std::string>& command) {
    if (!command.empty()) files.insert(file_of(command.front()));
  };
  const auto& hooks = settings.hooks;
  for (const auto& command : {hooks.active, hooks.passive, hooks.fault, hooks.fence}) add(command);
  for (const auto& each : settings.checks) add(each.check.probe.command);
  files.erase("");
  return files;
}

hook_commands::hook_commands(const config& settings, std::string node)
    : hooks_(settings.hooks), node_(std::move(node)) {
  for (const auto& address : settings.addresses)
    addresses_ += (addresses_.empty() ? "" : " ") + understudy::address_text(address);
}

const std::vector<std::string>& hook_commands::arguments_of(hook_kind kind) const {
  switch (kind) {
    case hook_kind::active: return hooks_.active;
    case hook_kind::passive: return hooks_.passive;
    case hook_kind::fault: return hooks_.fault;
    case hook_kind::fence: break;
  }
  return hooks_.fence;
}

std::set<hook_kind> hook_commands::configured() const {
  std::set<hook_kind> kinds;
  for (const auto kind :
       {hook_kind::active, hook_kind::passive, hook_kind::fault, hook_kind::fence})
    if (!arguments_of(kind).empty()) kinds.insert(kind);
  return kinds;
}

// On a lane without hooks, so that a file system that hangs delays none of them.
void hook_commands::find_program(hook_kind kind, caf::actor receiver, callback on_done) {
  auto found = std::make_shared<understudy::status>(understudy::done{});
  executor_.run(
      understudy::lane::sync,
      [program = arguments_of(kind).front(), found] { *found = check_program(program); },
      std::move(receiver),
      understudy::task{[found, on_done = std::move(on_done)] { on_done(*found); }});
}

// The event, the epoch and the reason are appended as arguments. Environment variables provide the
// same values, plus the group, the node and the addresses.
void hook_commands::run(const hook_call& call, caf::actor receiver, callback on_done) {
  const bool is_fence = call.kind == hook_kind::fence;
  const auto event = to_string(call.kind);
  understudy::command_line command{
      .arguments = arguments_of(call.kind),
      .environment = {"UNDERSTUDY_EVENT=" + event, "UNDERSTUDY_GROUP=" + std::string{group_name},
                      "UNDERSTUDY_NODE=" + node_, "UNDERSTUDY_EPOCH=" + to_string(call.epoch),
                      "UNDERSTUDY_REASON=" + call.reason, "UNDERSTUDY_ADDRESSES=" + addresses_},
      .timeout = hooks_.timeout};
  if (is_fence) {
    command.arguments.push_back(call.victim);
    command.environment.push_back("UNDERSTUDY_VICTIM=" + call.victim);
  }
  command.arguments.insert(command.arguments.end(), {event, to_string(call.epoch), call.reason});
  auto result = std::make_shared<understudy::command_result>();
  // Fencing has a lane of its own, so that a slow hook cannot delay it.
  executor_.run(
      is_fence ? understudy::lane::bulk : understudy::lane::log,
      [command = std::move(command), result, &last = is_fence ? last_fence_ : last_hook_] {
        // While a hook cannot be killed, every further run fails, so that no processes pile up.
        if (last.survivor < 0 || ::waitpid(last.survivor, nullptr, WNOHANG) != 0)
          last = understudy::run_command(command);
        *result = last;
      },
      std::move(receiver),
      understudy::task{[result, on_done = std::move(on_done)] { on_done(result->outcome); }});
}

}  // namespace guard

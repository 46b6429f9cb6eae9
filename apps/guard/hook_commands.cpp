#include "apps/guard/hook_commands.hpp"

#include <memory>
#include <sys/wait.h>
#include <utility>

namespace guard {

using understudy::active_passive::hook_call;
using understudy::active_passive::hook_kind;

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
      std::move(receiver), understudy::task{[result, on_done = std::move(on_done)] {
        on_done(result->succeeded ? "" : result->reason);
      }});
}

}  // namespace guard

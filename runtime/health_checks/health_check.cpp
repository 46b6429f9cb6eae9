#include "runtime/health_checks/health_check.hpp"

namespace understudy {

std::string to_string(check_state state) {
  switch (state) {
    case check_state::unknown: return "unknown";
    case check_state::up: return "up";
    case check_state::down: return "down";
  }
  return "?";
}

bool check_history::record(bool healthy) {
  const auto observed = healthy ? check_state::up : check_state::down;
  // A result that confirms the state ends any run of contrary results.
  if (observed == state_) {
    contrary_results_ = 0;
    return false;
  }

  // Only a run of contrary results changes the state, so that one lost probe causes no flapping.
  // The very first result has no state to contradict, and decides at once.
  ++contrary_results_;
  const auto needed = healthy ? rise_ : fall_;
  if (state_ != check_state::unknown && contrary_results_ < needed) return false;

  state_ = observed;
  contrary_results_ = 0;
  return true;
}

}  // namespace understudy

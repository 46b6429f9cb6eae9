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
  if (observed == state_) {
    contrary_results_ = 0;
    return false;
  }
  ++contrary_results_;
  if (state_ != check_state::unknown && contrary_results_ < (healthy ? rise_ : fall_)) return false;
  state_ = observed;
  contrary_results_ = 0;
  return true;
}

}  // namespace understudy

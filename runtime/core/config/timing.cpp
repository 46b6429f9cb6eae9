#include "runtime/core/config/timing.hpp"

#include <algorithm>

namespace understudy {

using std::chrono::milliseconds;

milliseconds timing::handler_timeout() const {
  // Code may also assign the timeout directly, without setting the flag.
  if (is_stall_timeout_set || stall_timeout != timing{}.stall_timeout) return stall_timeout;
  return std::max(2 * request_timeout, milliseconds{10'000});
}

milliseconds timing::stop_timeout() const {
  return std::max(request_timeout, timing{}.request_timeout);
}

milliseconds timing::command_timeout() const {
  return std::max(request_timeout, timing{}.request_timeout);
}

std::optional<timing> timing::profile(std::string_view name) {
  // The defaults of the struct are the profile for one machine.
  if (name == "local") return timing{};
  if (name == "fast")
    return timing{.heartbeat = milliseconds{10},
                  .heartbeat_timeout = milliseconds{200},
                  .phi_threshold = 8,
                  .leader_heartbeat = milliseconds{10},
                  .election_timeout_min = milliseconds{60},
                  .request_timeout = milliseconds{5000}};
  if (name == "lan")
    return timing{.heartbeat = milliseconds{100},
                  .heartbeat_timeout = milliseconds{1500},
                  .phi_threshold = 8,
                  .leader_heartbeat = milliseconds{100},
                  .election_timeout_min = milliseconds{700},
                  .request_timeout = milliseconds{5000}};
  // The election timeout is five round trips of 300 ms. docs/operate/networks.md has measurements.
  if (name == "wan")
    return timing{.heartbeat = milliseconds{250},
                  .heartbeat_timeout = milliseconds{3000},
                  .phi_threshold = 10,
                  .leader_heartbeat = milliseconds{250},
                  .election_timeout_min = milliseconds{1500},
                  .request_timeout = milliseconds{15000}};
  return std::nullopt;
}

}  // namespace understudy

#include "runtime/live/posix/live_clock.hpp"

#include "runtime/caf/post.hpp"

#include <ctime>

namespace understudy {

time_point monotonic_now() {
  timespec since_boot{};
  ::clock_gettime(CLOCK_BOOTTIME, &since_boot);
  return time_point{std::chrono::seconds{since_boot.tv_sec} +
                    std::chrono::nanoseconds{since_boot.tv_nsec}};
}

time_point live_clock::now() const {
  return monotonic_now();
}

std::int64_t wall_clock_ms() {
  auto since_1970 = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(since_1970).count();
}

std::int64_t live_clock::wall_ms() const {
  return wall_clock_ms();
}

void live_clock::after(duration delay, caf::actor receiver, task work) {
  // A task that is already due needs no handoff to the clock's thread.
  if (delay <= duration::zero())
    post(receiver, std::move(work));
  else
    post_after(delay, system_, receiver, std::move(work));
}

}  // namespace understudy

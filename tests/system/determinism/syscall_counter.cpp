#include "tests/system/determinism/syscall_counter.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <ctime>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

namespace {

enum syscall_kind {
  call_clock_gettime,
  call_gettimeofday,
  call_time,
  call_getrandom,
  call_getentropy,
  call_getpid,
  count
};
constexpr std::array<const char*, count> names{"clock_gettime", "gettimeofday", "time",
                                               "getrandom",     "getentropy",   "getpid"};
std::atomic<bool> counting{false};
std::array<std::atomic<unsigned>, count> counts{};

void count_call(syscall_kind call) {
  if (counting.load(std::memory_order_relaxed)) ++counts[call];
}

}  // namespace

// These definitions interpose the C library's functions, because the dynamic linker prefers symbols
// of the executable.
extern "C" {

int clock_gettime(clockid_t which, timespec* into) noexcept {
  count_call(call_clock_gettime);
  return static_cast<int>(syscall(SYS_clock_gettime, which, into));
}

int gettimeofday(timeval* into, void* zone) noexcept {
  count_call(call_gettimeofday);
  return static_cast<int>(syscall(SYS_gettimeofday, into, zone));
}

time_t time(time_t* into) noexcept {
  count_call(call_time);
  timespec now{};
  syscall(SYS_clock_gettime, CLOCK_REALTIME, &now);
  if (into != nullptr) *into = now.tv_sec;
  return now.tv_sec;
}

ssize_t getrandom(void* into, std::size_t size, unsigned flags) {
  count_call(call_getrandom);
  return syscall(SYS_getrandom, into, size, flags);
}

int getentropy(void* into, std::size_t size) {
  count_call(call_getentropy);
  return syscall(SYS_getrandom, into, size, 0) == static_cast<long>(size) ? 0 : -1;
}

pid_t getpid() noexcept {
  count_call(call_getpid);
  return static_cast<pid_t>(syscall(SYS_getpid));
}

}  // extern "C"

namespace understudy::test {

syscall_counter::syscall_counter() {
  for (auto& each : counts) each = 0;
  counting = true;
}

syscall_counter::~syscall_counter() {
  counting = false;
}

std::string syscall_counter::summary() const {
  std::string text;
  for (std::size_t i = 0; i < count; ++i)
    if (counts[i] > 0)
      text += (text.empty() ? "" : " ") + std::string{names[i]} + " " + std::to_string(counts[i]);
  return text;
}

}  // namespace understudy::test

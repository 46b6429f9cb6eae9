// An LD_PRELOAD library that offsets the wall clock of a process.
//
// UNDERSTUDY_WRONG_CLOCK names an 8-byte file that holds the offset in milliseconds, as a signed
// integer in native byte order. Overwriting the file changes the clock of the running process.
// Monotonic clocks are unaffected.
#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace {

using shared_ms = const std::atomic<std::int64_t>;

shared_ms zero_offset{0};

shared_ms* map_offset_file() {
  const char* path = std::getenv("UNDERSTUDY_WRONG_CLOCK");
  const int fd = path == nullptr ? -1 : ::open(path, O_RDONLY | O_CLOEXEC);
  if (fd < 0) return &zero_offset;
  void* bytes = ::mmap(nullptr, sizeof(shared_ms), PROT_READ, MAP_SHARED, fd, 0);
  ::close(fd);
  return bytes == MAP_FAILED ? &zero_offset : static_cast<shared_ms*>(bytes);
}

}  // namespace

extern "C" int clock_gettime(clockid_t clock_id, timespec* to) noexcept {
  constexpr std::int64_t second_ns = 1'000'000'000;
  static shared_ms* const offset_ms = map_offset_file();
  const auto result = static_cast<int>(::syscall(SYS_clock_gettime, clock_id, to));
  if (result != 0 || clock_id != CLOCK_REALTIME) return result;
  const auto ns = to->tv_sec * second_ns + to->tv_nsec + *offset_ms * 1'000'000;
  to->tv_sec = ns / second_ns;
  to->tv_nsec = ns % second_ns;
  return 0;
}

// OpenSSL reads the time for certificates through time(), which does not call clock_gettime().
extern "C" time_t time(time_t* to) noexcept {
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  if (to != nullptr) *to = now.tv_sec;
  return now.tv_sec;
}

// An LD_PRELOAD library that injects faults into the file system calls of a process. A test or a
// developer changes the faults at run time through a control file.
//
// UNDERSTUDY_FAILING_FILES is the path of the control file. Only files under the directory
// UNDERSTUDY_FAILING_BELOW are affected. Each line of the control file is a rule, and the first
// rule that matches a call applies:
//
//     CALL FAULT PART [after=N] [times=N] [at=OFFSET]
//
//     CALL   sync (fsync, fdatasync), write (write, pwrite, pwritev), read (pread),
//            reserve (fallocate, posix_fallocate), truncate (ftruncate)
//     FAULT  EIO, ENOSPC  fails with this error and has no effect
//            EDQUOT       likewise
//            torn         writes half of the bytes, then fails with EIO
//            torn-kill    writes half of the bytes, then kills the process
//            flip         flips one bit of a read or write, in the middle or at OFFSET
//            slow         delays a sync by half a second
//            hang         blocks a sync until the rule is removed
//     PART   a substring of the file's path
//     after  the number of matching calls to skip first
//     times  the number of faults to inject (default: unlimited)
//     at     matches only calls whose range includes this file offset
//
// Replace the control file with an atomic rename, so that the library never reads a partial file.
// The library appends one line per injected fault to CONTROL.hits. Without rules, each call costs
// one stat() of the control file. Without UNDERSTUDY_FAILING_FILES, the library does nothing. The
// library is thread-safe.
#include <dlfcn.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <fcntl.h>
#include <fstream>
#include <mutex>
#include <optional>
#include <sstream>
#include <string>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>
#include <vector>

namespace {

struct rule {
  std::string call;
  std::string fault;
  std::string part;
  long after = 0;
  long times = -1;  ///< Remaining faults to inject. Negative means unlimited.
  long at = -1;     ///< File offset to match. Negative means any offset.
};

struct hit {
  std::string fault;
  long at = -1;
};

std::string environment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

void read_option(rule& into, const std::string& word) {
  const auto number = std::strtol(word.c_str() + word.find('=') + 1, nullptr, 10);
  if (word.starts_with("after=")) into.after = number;
  if (word.starts_with("times=")) into.times = number;
  if (word.starts_with("at=")) into.at = number;
}

std::vector<rule> read_rules(const std::string& file) {
  std::vector<rule> rules;
  std::ifstream in{file};
  for (std::string line; std::getline(in, line);) {
    std::istringstream words{line};
    rule next;
    if (!(words >> next.call >> next.fault >> next.part)) continue;
    for (std::string word; words >> word;) read_option(next, word);
    rules.push_back(std::move(next));
  }
  return rules;
}

class failing_layer {
 public:
  /// Returns the fault to inject into a call on `size` bytes at `offset`, or nullopt if no rule
  /// matches. A negative `offset` means the current file position.
  std::optional<hit> match_fault(const char* call, int fd, off_t offset, std::size_t size) {
    if (control_.empty()) return std::nullopt;
    std::lock_guard lock{mutex_};
    reload_rules();
    if (rules_.empty()) return std::nullopt;
    const auto path = path_of(fd);
    if (!path.starts_with(below_)) return std::nullopt;
    if (offset < 0) offset = ::lseek(fd, 0, SEEK_CUR);
    for (auto& each : rules_) {
      const bool reaches =
          each.at < 0 || (offset <= each.at && each.at - offset < static_cast<long>(size));
      if (each.call != call || !reaches || path.find(each.part) == std::string::npos) continue;
      if (each.times == 0 || each.after-- > 0) continue;
      if (each.times > 0) --each.times;
      record_hit(each.call + " " + each.fault + " " + path + "\n");
      return hit{each.fault, each.at < 0 ? -1 : each.at - offset};
    }
    return std::nullopt;
  }

 private:
  static std::string path_of(int fd) {
    std::array<char, 4096> path{};
    const auto link = "/proc/self/fd/" + std::to_string(fd);
    const auto length = ::readlink(link.c_str(), path.data(), path.size());
    return {path.data(), static_cast<std::size_t>(std::max<ssize_t>(length, 0))};
  }

  void reload_rules() {
    struct stat now {};
    if (::stat(control_.c_str(), &now) != 0) now = {};
    if (now.st_ino == seen_.st_ino && now.st_mtim.tv_sec == seen_.st_mtim.tv_sec &&
        now.st_mtim.tv_nsec == seen_.st_mtim.tv_nsec)
      return;
    seen_ = now;
    rules_ = read_rules(control_);
  }

  void record_hit(const std::string& line) const {
    const auto path = control_ + ".hits";
    const int fd = ::open(path.c_str(), O_CREAT | O_WRONLY | O_APPEND | O_CLOEXEC, 0600);
    static const auto real = reinterpret_cast<decltype(&::write)>(::dlsym(RTLD_NEXT, "write"));
    (void)!real(fd, line.data(), line.size());
    ::close(fd);
  }

  const std::string control_ = environment("UNDERSTUDY_FAILING_FILES");
  const std::string below_ = environment("UNDERSTUDY_FAILING_BELOW") + "/";
  std::mutex mutex_;
  struct stat seen_ {};
  std::vector<rule> rules_;
};

failing_layer& layer() {
  // Leaked on purpose, because intercepted calls continue during process exit.
  static auto* const one = new failing_layer;
  return *one;
}

/// Returns the original function that this library intercepts.
template <class Function>
Function next(const char* name) {
  return reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
}

int error_of(const hit& which) {
  if (which.fault == "EDQUOT") return EDQUOT;
  return which.fault == "ENOSPC" ? ENOSPC : EIO;
}

void flip(char* bytes, std::size_t size, const hit& which) {
  const auto place = which.at < 0 ? size / 2 : static_cast<std::size_t>(which.at);
  if (place < size) bytes[place] = static_cast<char>(bytes[place] ^ 4);
}

/// Injects the fault of a sync. Returns false if the sync must fail, and sets errno.
bool may_sync(int fd) {
  auto injected = layer().match_fault("sync", fd, 0, 0);
  for (; injected && injected->fault == "hang"; injected = layer().match_fault("sync", fd, 0, 0))
    ::usleep(100'000);
  if (!injected) return true;
  if (injected->fault == "slow") return ::usleep(500'000), true;
  return errno = error_of(*injected), false;
}

/// Performs a write with an injected fault. `write(from, size)` is the real system call.
template <class Write>
ssize_t write_with_fault(const hit& which, const void* from, std::size_t size, Write write) {
  if (which.fault == "flip") {
    std::string wrong{static_cast<const char*>(from), size};
    flip(wrong.data(), size, which);
    return write(wrong.data(), size);
  }
  if (which.fault.starts_with("torn")) (void)!write(from, size / 2);
  if (which.fault == "torn-kill") ::kill(::getpid(), SIGKILL);
  errno = error_of(which);
  return -1;
}

}  // namespace

extern "C" {

ssize_t write(int fd, const void* from, std::size_t size) {
  static const auto real = next<decltype(&write)>("write");
  const auto injected = layer().match_fault("write", fd, -1, size);
  if (!injected) return real(fd, from, size);
  return write_with_fault(*injected, from, size,
                          [fd](const void* part, std::size_t n) { return real(fd, part, n); });
}

ssize_t pwrite(int fd, const void* from, std::size_t size, off_t at) {
  static const auto real = next<decltype(&pwrite)>("pwrite");
  const auto injected = layer().match_fault("write", fd, at, size);
  if (!injected) return real(fd, from, size, at);
  return write_with_fault(*injected, from, size, [fd, at](const void* part, std::size_t n) {
    return real(fd, part, n, at);
  });
}

ssize_t pwritev(int fd, const iovec* parts, int count, off_t at) {
  std::string joined;
  for (int i = 0; i < count; ++i)
    joined.append(static_cast<const char*>(parts[i].iov_base), parts[i].iov_len);
  return pwrite(fd, joined.data(), joined.size(), at);
}

ssize_t pread(int fd, void* to, std::size_t size, off_t at) {
  static const auto real = next<decltype(&pread)>("pread");
  const auto injected = layer().match_fault("read", fd, at, size);
  if (injected && injected->fault != "flip") return errno = error_of(*injected), -1;
  const auto got = real(fd, to, size, at);
  if (injected && got > 0) flip(static_cast<char*>(to), static_cast<std::size_t>(got), *injected);
  return got;
}

int fsync(int fd) {
  static const auto real = next<decltype(&fsync)>("fsync");
  return may_sync(fd) ? real(fd) : -1;
}

int fdatasync(int fd) {
  static const auto real = next<decltype(&fdatasync)>("fdatasync");
  return may_sync(fd) ? real(fd) : -1;
}

int ftruncate(int fd, off_t size) noexcept {
  static const auto real = next<decltype(&ftruncate)>("ftruncate");
  if (const auto injected = layer().match_fault("truncate", fd, 0, 0))
    return errno = error_of(*injected), -1;
  return real(fd, size);
}

int fallocate(int fd, int mode, off_t at, off_t size) {
  static const auto real = next<decltype(&fallocate)>("fallocate");
  if (const auto injected = layer().match_fault("reserve", fd, 0, 0))
    return errno = error_of(*injected), -1;
  return real(fd, mode, at, size);
}

int posix_fallocate(int fd, off_t at, off_t size) {
  static const auto real = next<decltype(&posix_fallocate)>("posix_fallocate");
  if (const auto injected = layer().match_fault("reserve", fd, 0, 0)) return error_of(*injected);
  return real(fd, at, size);
}

}  // extern "C"

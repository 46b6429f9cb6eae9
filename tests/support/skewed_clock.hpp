#pragma once
/// Lets a test offset the wall clock of a running child process, using the library built from
/// preloaded_clock.cpp. The macro WRONG_CLOCK_PROGRAM is the path of that library.

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <fcntl.h>
#include <map>
#include <stdexcept>
#include <string>
#include <unistd.h>
#include <utility>

namespace understudy::test {

class skewed_clock {
 public:
  /// Creates `file` with offset 0. Every process started with environment() reads its offset from
  /// this file.
  explicit skewed_clock(std::string file) : file_(std::move(file)) { set_offset({}); }

  void set_offset(std::chrono::milliseconds offset) const {
    const std::int64_t ms = offset.count();
    const int fd = ::open(file_.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    const auto written = ::pwrite(fd, &ms, sizeof ms, 0);
    ::close(fd);
    if (written != sizeof ms) throw std::runtime_error{"cannot set the clock of " + file_};
  }

  std::map<std::string, std::string> environment() const {
    const char* existing = std::getenv("ASAN_OPTIONS");
    // Without this option, AddressSanitizer requires its runtime to be the first loaded library.
    const auto sanitizer = (existing == nullptr ? std::string{} : existing + std::string{":"}) +
                           "verify_asan_link_order=0";
    return {{"LD_PRELOAD", WRONG_CLOCK_PROGRAM},
            {"UNDERSTUDY_WRONG_CLOCK", file_},
            {"ASAN_OPTIONS", sanitizer}};
  }

 private:
  std::string file_;
};

}  // namespace understudy::test

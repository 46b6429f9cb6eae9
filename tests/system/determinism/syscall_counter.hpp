#pragma once
/// Counts calls to sources of nondeterminism: clock_gettime, gettimeofday, time, getrandom,
/// getentropy and getpid. When linked into a test program, this module interposes these C library
/// functions for the whole process, including the C++ library and CAF, and forwards each call to
/// the kernel.

#include <string>

namespace understudy::test {

/// Counts calls during the lifetime of the object. At most one counter may exist at a time.
class syscall_counter {
 public:
  syscall_counter();
  ~syscall_counter();
  syscall_counter(const syscall_counter&) = delete;
  syscall_counter& operator=(const syscall_counter&) = delete;

  /// Returns the counts, such as "clock_gettime 3 getpid 1", or an empty string if there was no
  /// call.
  std::string summary() const;
};

}  // namespace understudy::test

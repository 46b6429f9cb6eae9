#pragma once
/// Helpers for POSIX calls: converts errno values to failures and retries interrupted calls.

#include <understudy/error.hpp>

#include <cerrno>
#include <string>
#include <string_view>

namespace understudy {

/// Returns a failure with a text such as "cannot write data/a/log/1: No space left on device". The
/// code is disk_full for ENOSPC and EDQUOT, not_found for ENOENT, and io_failed otherwise.
failure posix_failure(std::string_view action, std::string_view path, int error_number);

/// Calls `f` repeatedly while `f` fails with EINTR, and returns the first other result.
template <class F>
auto retry_interrupted(F f) {
  for (;;) {
    auto outcome = f();
    if (outcome != -1 || errno != EINTR) return outcome;
  }
}

}  // namespace understudy

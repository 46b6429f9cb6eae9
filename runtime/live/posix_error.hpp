#pragma once
/// errno as a failure of this framework.

#include <understudy/error.hpp>

#include <string>
#include <string_view>

namespace understudy {

/// "cannot write data/a/log/1: No space left on device"; code by errno `number`.
failure posix_failure(std::string_view action, std::string_view path, int error_number);

/// Calls f() again while a signal interrupts it.
template <class F>
auto retry_interrupted(F f) -> decltype(f());

}  // namespace understudy

#include <cerrno>

template <class F>
auto understudy::retry_interrupted(F f) -> decltype(f()) {
  for (;;) {
    auto outcome = f();
    if (outcome != -1 || errno != EINTR) return outcome;
  }
}

#pragma once
/// Defines `ensure(condition, operands...)`, an assertion that is enabled in every build.
///
/// A failed assertion throws invariant_violation with the condition, the source location and the
/// values of the operands. The exception terminates the actor, and the supervisor restarts the
/// actor from the state on disk. Use `ensure` only for bugs in this code base. Invalid input from a
/// peer, a disk or a client must produce an error instead.

#include <sstream>
#include <stdexcept>
#include <string>

namespace understudy {

struct invariant_violation : std::logic_error {
  using std::logic_error::logic_error;
};

template <class... Operands>
[[noreturn]] void fail_ensure(const char* condition, const char* file, int line,
                              const Operands&... operands) {
  std::ostringstream text;
  text << file << ":" << line << ": ensure(" << condition << ") failed";
  ((text << " [" << operands << "]"), ...);
  throw invariant_violation{text.str()};
}

}  // namespace understudy

#define ensure(condition, ...) \
  ((condition)                 \
       ? void()                \
       : ::understudy::fail_ensure(#condition, __FILE__, __LINE__ __VA_OPT__(, ) __VA_ARGS__))

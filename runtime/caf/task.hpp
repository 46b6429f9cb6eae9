#pragma once
/// A closure that is sent as a message to an actor in the same process and runs in the context of
/// that actor. Timers and executor work items deliver their callbacks as tasks.

#include "runtime/caf/version.hpp"
#include "runtime/core/shared_function.hpp"

#include <caf/allowed_unsafe_message_type.hpp>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace understudy {

class frame;
class local_message;
enum class call_error : std::uint8_t;

/// A closure without parameters or result. Copies of a task share the closure.
class task {
 public:
  task() = default;
  /// Wraps the function `f`.
  template <class F>
  explicit task(F f) : run_(std::move(f)) {}

  /// Runs the closure. A default-constructed task does nothing.
  void operator()() const {
    if (run_) run_();
  }

 private:
  shared_function<void()> run_;
};

/// Returns "task", for CAF's logs.
inline std::string to_string(const task&) {
  return "task";
}

}  // namespace understudy

// Tasks and frames need no CAF serialization, because they never leave the process as CAF messages.
// The links between nodes transmit frames as raw bytes.
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(understudy::task)
CAF_ALLOW_UNSAFE_MESSAGE_TYPE(understudy::frame)

#if UNDERSTUDY_CAF_1
#include <caf/type_id.hpp>

// Applications number their types from 200 on. The CMake variable of the same name moves the block.
#ifndef UNDERSTUDY_FIRST_TYPE_ID
#define UNDERSTUDY_FIRST_TYPE_ID 4000
#endif
CAF_BEGIN_TYPE_ID_BLOCK(understudy, UNDERSTUDY_FIRST_TYPE_ID)
CAF_ADD_TYPE_ID(understudy, (understudy::frame))
CAF_ADD_TYPE_ID(understudy, (understudy::task))
CAF_ADD_TYPE_ID(understudy, (understudy::local_message))
CAF_ADD_TYPE_ID(understudy, (understudy::call_error))
CAF_END_TYPE_ID_BLOCK(understudy)
#endif

#pragma once
/// A closure that is sent as a message to an actor in the same process and runs in the context of
/// that actor. Timers and executor jobs deliver their callbacks as tasks.

#include "messages/frame.hpp"

#include <caf/allowed_unsafe_message_type.hpp>

#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace understudy {

/// A closure without parameters or result. Copies of a task share the closure.
class task {
 public:
  task() = default;
  /// Wraps the copyable function `f`.
  template <class F>
  explicit task(F f) : run_(std::make_shared<std::function<void()>>(std::move(f))) {}

  /// Runs the closure. A default-constructed task does nothing.
  void operator()() const {
    if (run_) (*run_)();
  }

 private:
  std::shared_ptr<std::function<void()>> run_;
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

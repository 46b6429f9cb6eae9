#pragma once
/// The interface that records which work has ended the process. A live node handles signals for
/// that (runtime/live/posix/live_crash_recorder.hpp). This base class does nothing, because the
/// simulator ends its processes itself.

#include "runtime/core/calls/running_work.hpp"

#include "messages/crash.capnp.h"

namespace understudy {

class crash_recorder {
 public:
  virtual ~crash_recorder() = default;

  /// Prepares the calling thread for a crash in the application's code.
  virtual void watch_this_thread() {}
  /// Records that `work` is ending the process, and starts to tell the other nodes. Only the first
  /// call counts. Async-signal-safe.
  virtual void record(const running_work& /*work*/, message::Crash::Cause /*cause*/) {}
  /// Waits a moment for the other nodes to confirm the recorded crash. Async-signal-safe.
  virtual void await_peers() const {}
};

}  // namespace understudy

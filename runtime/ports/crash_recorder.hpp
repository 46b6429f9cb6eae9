#pragma once
/// The interface that records which work has ended the process. A live node handles signals for
/// that (runtime/live/posix/live_crash_recorder.hpp). This base class does nothing, because the
/// simulator ends its processes itself.

#include "runtime/core/calls/running_work.hpp"

#include "messages/crash.capnp.h"

namespace understudy {

/// Identifies a *release*: a build of the program, together with the settings that it has started
/// with. A crash proves a bug only in its own release.
enum class release_id : std::uint64_t { unknown = 0 };

class crash_recorder {
 public:
  virtual ~crash_recorder() = default;

  /// Returns a hash of the running executable, or 0 if there is none, as in a simulation.
  virtual std::uint64_t build() const { return 0; }
  /// Sets the release that a crash will name. Call before any code of the application runs.
  virtual void set_release(release_id /*release*/) {}
  /// Prepares the calling thread for a crash in the application's code.
  virtual void watch_this_thread() {}
  /// Records that `work` is ending the process, and starts to tell the other nodes. Only the first
  /// call counts. Async-signal-safe.
  virtual void record(const running_work& /*work*/, message::Crash::Cause /*cause*/) {}
  /// Returns true once record() has been called.
  virtual bool has_crashed() const { return false; }
  /// Waits a moment for the other nodes to confirm the recorded crash. Async-signal-safe.
  virtual void await_peers() const {}
};

}  // namespace understudy

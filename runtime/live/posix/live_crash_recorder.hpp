#pragma once
/// Records the work of a thread that receives SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL or SIGTRAP,
/// or calls exit(), and logs its stack. See runtime/node/crashes/crash_ledger.hpp.
///
/// A signal handler can neither build nor sign a message. It therefore only appends the crash to
/// the file and leaves it here, where the thread of the busy heartbeats finds and announces it. The
/// handler waits for that, but not for long, because the crashed thread may hold a lock that the
/// other thread needs. It then passes the signal on, so core dumps and sanitizers still work.
/// A timer ends the process if any of this blocks.

#include "runtime/live/posix/stall_detector.hpp"
#include "runtime/node/crashes/crash_record.hpp"
#include "runtime/ports/crash_recorder.hpp"

#include <atomic>
#include <optional>

namespace understudy {

class live_crash_recorder final : public crash_recorder {
 public:
  /// `path` names the file of crashes. Without `handles_signals`, the recorder installs no signal
  /// handlers, and so learns only of handlers that hang.
  live_crash_recorder(node_id node, std::uint64_t incarnation, std::string path,
                      bool handles_signals);
  ~live_crash_recorder() override;

  /// Leaves time for several announcements. Only the confirmations need a round trip, so a distant
  /// peer learns of the crash all the same.
  static constexpr auto announcement_time_max = 5 * stall_detector::check_interval;

  /// Makes the process log its crashes from now on, although it has no node yet.
  static void log_crashes();
  /// Sets the resident size that the process must not exceed while it logs a crash.
  static void set_memory_limit(std::uint64_t bytes);
  /// Makes a crash of the calling thread outside any scope count against work_of_caf_actors. Call
  /// on each thread of CAF's scheduler.
  static void watch_caf_worker();

  std::uint64_t build() const override;
  void set_release(release_id release) override { entry_.release = release; }
  void watch_this_thread() override;
  void record(const running_work& work, crash_cause cause) override;
  void await_peers() const override;

  bool has_crashed() const override { return phase_ != phase::running; }
  /// Returns the recorded crash until confirm() is called, and otherwise nullopt.
  std::optional<crash_record> unconfirmed_crash(const clock& time) const;
  /// Ends await_peers(), because all peers know of the crash.
  void confirm() { phase_ = phase::confirmed; }

 private:
  enum class phase : unsigned char { running, recording, recorded, confirmed };

  std::atomic<phase> phase_{phase::running};
  std::atomic<bool> is_written_{false};  ///< True once the append to the file has returned.
  crash_entry entry_;                    ///< Immutable from phase::recorded on.
  const std::string path_;
  const bool handles_signals_;
};

}  // namespace understudy

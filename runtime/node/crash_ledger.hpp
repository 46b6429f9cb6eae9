#pragma once
/// Detects poison work: a message, timer, effect or periodic task whose handler ends the process.
/// Without this ledger, every new leader would retry the work and crash in turn.
///
/// While a handler runs, a `work_scope` names the work. If the process then receives SIGABRT,
/// SIGSEGV, SIGBUS, SIGFPE or SIGILL on that thread, or calls exit(), the work's id is appended to
/// the file `crashes` in the data directory. After the restart, the node announces its crashes to
/// the other nodes (actors/application/entity/crash_reporter.hpp), and each node counts the crashes
/// of all nodes. A handler that never returns counts too, because the stall detector then sends
/// SIGABRT to the handler's thread (runtime/live/posix/stall_detector.hpp).
///
/// The evidence is exact: a failover, a power loss or `kill -9` never counts against any work. The
/// ledger therefore does not detect work that the kernel's out-of-memory killer ends.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/disk.hpp"

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

namespace understudy {

/// Identifies one piece of background work in the whole cluster.
using work_id = std::uint64_t;

enum class crash_verdict : unsigned char {
  run,
  /// The work has crashed one node, and must wait, because it may already have crashed a second
  /// node. Suppose that a message freezes the leader a, and then the leader b. When b exits, a has
  /// long reported its crash, but b needs a moment to restart. The next leader waits that moment.
  wait,
  park,  ///< The work has crashed two nodes, or one node twice, and must not run again.
};

/// Counts the crashes of each piece of work. Thread-safe.
class crash_ledger {
 public:
  /// The name of the file in the data directory.
  static constexpr const char* file_name = "crashes";
  /// How many crashes of one node are remembered. Older crashes are forgotten.
  static constexpr std::size_t crashes_per_node_max = 64;
  /// How long work that has crashed one node waits, from the time when this node wants to run it.
  static constexpr duration second_attempt_delay = std::chrono::seconds{5};

  /// Creates the ledger of the node `self`, and loads that node's crashes from `storage`. Blocks.
  /// Without `handles_signals`, only record_stall() adds a crash of this node.
  crash_ledger(node_id self, std::shared_ptr<const clock> time, disk& storage,
               bool handles_signals = true);

  /// Appends `work`, whose handler has not returned, to the file. Ignores the work 0.
  void record_stall(work_id work) const;

  /// Decides whether this node may run `work` now. The first call after a crash starts the wait,
  /// which lasts `second_attempt_delay` plus `extra_wait`.
  crash_verdict verdict(work_id work, duration extra_wait = {});
  /// Returns true if verdict() would return `park`. Starts no wait.
  bool is_parked(work_id work) const;
  /// Returns true if `work` has crashed a node at least once.
  bool has_crashed(work_id work) const;
  /// Replaces the known crashes of `node` by `crashes`, which has one element per crash.
  void set_crashes(node_id node, std::vector<work_id> crashes);
  std::vector<work_id> crashes_of(node_id node) const;
  /// Forgets all crashes of the work in `resumed`, on all nodes.
  void forget(const std::vector<work_id>& resumed);

  /// Returns the content of the file for `crashes`.
  static std::string encode(const std::vector<work_id>& crashes);

 private:
  friend class work_scope;

  std::ptrdiff_t count_crashes(work_id work) const;

  std::shared_ptr<const clock> clock_;
  std::string real_path_;  ///< Empty if the disk has no real files.
  bool handles_signals_;
  std::atomic<bool> has_crashes_{false};
  mutable std::mutex mutex_;
  std::map<node_id, std::vector<work_id>> nodes_;
  /// The end of the wait for each piece of work that has crashed one node.
  std::map<work_id, time_point> second_attempt_at_;
};

/// A scope guard that attributes a crash of the current thread to one piece of work.
class work_scope {
 public:
  /// A crash prints `label`, the name of the handler, to the standard error stream. With `work` 0,
  /// as for a client's request, the crash is not counted. `ledger` and `label` must outlive the
  /// scope.
  work_scope(const crash_ledger& ledger, work_id work, const char* label);
  ~work_scope();
  work_scope(const work_scope&) = delete;
  work_scope& operator=(const work_scope&) = delete;

  /// Returns the work that the current thread is running, or 0.
  static work_id current() { return of_this_thread(); }
  /// Like current(), but lets another thread observe the work for as long as this thread runs.
  static const std::atomic<work_id>& of_this_thread();
};

}  // namespace understudy

#pragma once
/// The state that all background I/O jobs of one write-ahead log share: the disk, the directory and
/// the gates. A gate is a mutex that can be closed permanently. A job holds a gate while the job
/// modifies files.
///
/// The gates keep old jobs from modifying the files after the log is reopened. The new log instance
/// first closes the gates of the previous instance. Closing a gate waits for the running job and
/// makes all queued jobs fail. The new instance then has exclusive access to the directory.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

namespace understudy {

/// A mutex that can be closed permanently, to fence the jobs of a log instance that was replaced.
class job_gate {
 public:
  /// Runs `job` under the gate's lock. Fails with `wrong_owner` if the gate is closed.
  template <class Job>
  status enter(const Job& job) {
    std::lock_guard lock{mutex_};
    if (closed_) return failure{errc::wrong_owner, "the log was reopened by another owner"};
    return job();
  }
  /// Runs `job` under the gate's lock, even if the gate is closed.
  template <class Job>
  status enter_even_if_closed(const Job& job) {
    std::lock_guard lock{mutex_};
    return job();
  }
  void close() {
    std::lock_guard lock{mutex_};
    closed_ = true;
  }

 private:
  std::mutex mutex_;
  bool closed_ = false;
};

/// The state that all jobs of one open log share.
struct log_files {
  std::shared_ptr<disk> storage;
  std::string directory;
  job_gate write_gate;
  /// Serializes syncs, and blocks them once the log is reopened. May be entered while write_gate is
  /// held.
  job_gate sync_gate;
  job_gate allocation_gate;
  std::optional<failure> sync_error;  ///< The error of the first failed sync. Guarded by sync_gate.
  std::atomic<bool> is_closed = false;  ///< True once the redo log knows that the log is gone.

  /// Syncs `target`. After one sync has failed, all later syncs fail too, because the data of a
  /// failed sync may never reach the disk even if a later sync succeeds. Syncs are serialized,
  /// because the kernel may report an error to only one of two concurrent syncs.
  status sync(file& target) {
    return sync_gate.enter([&] { return sync_unless_failed(target); });
  }
  /// Syncs `target` like sync(), but also after the log was fenced. The next instance of the log
  /// waits for the checkpoint of the redo log before the instance uses any file.
  status sync_for_checkpoint(file& target) {
    return sync_gate.enter_even_if_closed([&] { return sync_unless_failed(target); });
  }

 private:
  status sync_unless_failed(file& target) {
    if (sync_error) return *sync_error;
    auto synced = target.sync();
    if (!synced) sync_error = synced.error();
    return synced;
  }
};

/// Gives the caller exclusive use of a log directory within this process, by fencing the jobs of
/// the directory's previous user.
std::shared_ptr<log_files> acquire_directory(std::shared_ptr<disk> storage, std::string directory);

}  // namespace understudy

#pragma once
/// What all jobs on one log directory share: the disk, the directory, and gates that the next owner
/// of the directory closes.
///
/// A job that runs is waited for when its gate is closed, one that is queued fails: so whoever
/// opens the directory anew is alone with it.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <memory>
#include <mutex>
#include <optional>
#include <string>

namespace understudy {

class job_gate {
 public:
  /// Runs `job` unless the gate is closed, which is an error.
  template <class Job>
  status enter(const Job& job) {
    std::lock_guard lock{mutex_};
    if (closed_) return failure{errc::wrong_owner, "the log was opened anew by another owner"};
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

/// What all jobs of one opened log share.
struct log_files {
  std::shared_ptr<disk> storage;
  std::string directory;
  job_gate write_gate;
  job_gate sync_gate;  ///< entered within writing, too
  job_gate allocation_gate;
  std::optional<failure> sync_error;  ///< of the first sync that failed; within syncing

  /// After the first sync that fails, all fail: bytes that a failed sync covered may never reach
  /// the disk, even if a later sync succeeds. Syncs run one after another, because the kernel
  /// may report an error to only one of two that run at once.
  status sync(file& target) {
    return sync_gate.enter([&]() -> status {
      if (sync_error) return *sync_error;
      auto synced = target.sync();
      if (!synced) sync_error = synced.error();
      return synced;
    });
  }
};

/// Makes the caller the only user of a directory of a disk in this process.
std::shared_ptr<log_files> acquire_directory(std::shared_ptr<disk> storage, std::string directory);

}  // namespace understudy

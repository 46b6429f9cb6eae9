#pragma once
/// The state that all background I/O work items of one write-ahead log share: the disk, the
/// directory and the mutexes. These mutexes can be closed permanently. A work item holds a mutex
/// while the work item modifies files.
///
/// The mutexes keep old work items from modifying the files after the log is reopened. The new log
/// instance first closes the mutexes of the previous instance. Closing a mutex waits for the
/// running work item and makes all queued work items fail. The new instance then has exclusive
/// access to the directory.

#include <understudy/error.hpp>

#include "runtime/ports/disk.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

namespace understudy {

/// A mutex that can be closed permanently, to fence the work items of a log instance that was
/// replaced.
class closable_mutex {
 public:
  /// Runs `item` under the mutex's lock. Fails with `wrong_owner` if the mutex is closed.
  template <class Work>
  status enter(const Work& item) {
    std::lock_guard lock{mutex_};
    if (closed_) return failure{errc::wrong_owner, "the log was reopened by another owner"};
    return item();
  }
  /// Runs `item` under the mutex's lock, even if the mutex is closed.
  template <class Work>
  status enter_even_if_closed(const Work& item) {
    std::lock_guard lock{mutex_};
    return item();
  }
  void close() {
    std::lock_guard lock{mutex_};
    closed_ = true;
  }

 private:
  std::mutex mutex_;
  bool closed_ = false;
};

/// The state that all work items of one open log share.
struct log_files {
  std::shared_ptr<disk> storage;
  std::string directory;
  closable_mutex write_mutex;
  /// Serializes syncs, and blocks them once the log is reopened. May be entered while write_mutex
  /// is held.
  closable_mutex sync_mutex;
  closable_mutex allocation_mutex;
  /// The error of the first failed sync. Guarded by sync_mutex.
  std::optional<failure> sync_error;
  std::atomic<bool> is_closed = false;  ///< True once the redo log knows that the log is gone.

  /// Syncs `target`. After one sync has failed, all later syncs fail too, because the data of a
  /// failed sync may never reach the disk even if a later sync succeeds. Syncs are serialized,
  /// because the kernel may report an error to only one of two concurrent syncs.
  status sync(file& target) {
    return sync_mutex.enter([&] { return sync_unless_failed(target); });
  }
  /// Syncs `target` like sync(), but also after the log was fenced. The next instance of the log
  /// waits for the checkpoint of the redo log before the instance uses any file.
  status sync_for_checkpoint(file& target) {
    return sync_mutex.enter_even_if_closed([&] { return sync_unless_failed(target); });
  }

 private:
  status sync_unless_failed(file& target) {
    if (sync_error) return *sync_error;
    auto synced = target.sync();
    if (!synced) sync_error = synced.error();
    return synced;
  }
};

/// Gives the caller exclusive use of a log directory within this process, by fencing the work items
/// of the directory's previous user.
std::shared_ptr<log_files> acquire_directory(std::shared_ptr<disk> storage, std::string directory);

}  // namespace understudy

#pragma once
/// Implements the `disk` interface with POSIX files below the node's data directory.
///
/// The disk holds an exclusive flock() on the file `lock` until release() or destruction, so that
/// no other node, in this process or another, can use the directory.
///
/// Errors: disk_full for ENOSPC and EDQUOT, not_found for ENOENT, wrong_owner if the directory is
/// in use, and io_failed otherwise. The error text contains the operation, the path and the cause.

#include "runtime/core/transport/socket.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/ports/disk.hpp"

#include <mutex>
#include <set>

namespace understudy {

class live_disk final : public disk {
 public:
  /// Creates the directory if necessary, verifies that the directory is writable, and locks the
  /// directory.
  static result<std::shared_ptr<live_disk>> open_directory(const std::string& directory);
  /// Opens a data directory for inspection, even while a node is using the directory. Creates and
  /// locks nothing, and the caller must not write. Returns not_found if the directory does not
  /// exist.
  static result<std::shared_ptr<live_disk>> open_read_only(const std::string& directory);

  const std::string& directory() const { return root_; }

  /// Makes all files that are opened after this call record their syncs in `registry`.
  void measure_syncs(metrics& registry);

  /// The result of activity(), which the open files update from any thread.
  struct shared_activity {
    std::mutex mutex;
    disk_activity sum;
  };

  /// The metrics of file syncs.
  struct sync_metrics {
    metrics::counter count;
    metrics::histogram times;
    std::shared_ptr<shared_activity> activity = std::make_shared<shared_activity>();
  };

  /// Unlocks the data directory, so that another node or a restarted node can open the directory.
  /// The caller must not write to this disk afterwards.
  void release();

  result<std::unique_ptr<file>> open(const std::string& path, open_mode mode) override;
  result<std::vector<std::string>> list(const std::string& directory) override;
  status make_directory(const std::string& directory) override;
  status rename(const std::string& from, const std::string& to) override;
  status remove(const std::string& path) override;
  bool is_link(const std::string& path) const override;
  status sync_directory(const std::string& directory) override;
  disk_space space() const override;
  disk_activity activity() const override;
  /// Returns false if the data directory's lock file has been deleted or replaced, or if a
  /// directory that make_directory() created has disappeared.
  bool is_in_place() override;
  /// Returns a hash of the kernel's boot_id, or 0 if the boot_id is not readable.
  std::uint64_t boot_id() override;
  std::string real_path(const std::string& path) const override { return full_path(path); }

 private:
  live_disk(std::string root, owned_socket lock) : root_(std::move(root)), lock_(std::move(lock)) {}
  std::string full_path(const std::string& path) const;
  /// Returns false if the data directory's lock file, on which this object holds an flock(), has
  /// been deleted or replaced by another file.
  bool holds_current_lock() const;
  /// Removes `directory` and its subdirectories from the set of directories whose existence
  /// is_in_place() checks.
  void untrack(const std::string& directory);

  std::string root_;
  owned_socket lock_;   ///< Holds the flock(). Empty for a read-only disk.
  sync_metrics syncs_;  ///< Exports nothing until measure_syncs() is called.
  std::mutex mutex_;
  /// The directories that is_in_place() expects to exist.
  std::set<std::string> tracked_directories_;
};

/// Returns the error that claim_directory() would return for a foreign directory. Writes nothing.
status check_claimable(live_disk& storage, const std::string& cluster, const std::string& node);
/// Verifies that the manifest of the data directory names this cluster and node. Creates the
/// manifest if the directory is empty. Returns wrong_owner if the directory belongs to another node
/// or cluster, or contains unrelated files. The error text explains how to proceed.
status claim_directory(live_disk& storage, const std::string& cluster, const std::string& node);

}  // namespace understudy

#pragma once
/// The disk port on POSIX files under one directory, the node's data directory.
///
/// Owns the directory until release() or its end: the file `lock` in it is locked (flock), so that
/// a second process, or a second node of this one, cannot use the same directory. Errors: disk_full
/// for ENOSPC and EDQUOT, not_found for ENOENT, wrong_owner for a directory in use, else io_failed;
/// the text names path, call and reason.

#include "runtime/metrics.hpp"
#include "runtime/ports/disk.hpp"

#include <mutex>
#include <set>

namespace understudy {

class live_disk final : public disk {
 public:
  /// Makes the directory when it is missing, proves that it can be written to, and locks it.
  static result<std::shared_ptr<live_disk>> open_directory(const std::string& directory);
  /// For looking at what a node has written, also while it runs: nothing is made, locked or to be
  /// written. not_found: there is no such directory.
  static result<std::shared_ptr<live_disk>> open_read_only(const std::string& directory);
  ~live_disk() override;
  live_disk(const live_disk&) = delete;
  live_disk& operator=(const live_disk&) = delete;

  const std::string& directory() const { return root_; }

  /// Counts the syncs of files that are opened from now on.
  void count_syncs(metrics::counter counter) { syncs_ = counter; }

  /// Gives the directory free for the next user; this one must not write any more.
  void release();

  result<std::unique_ptr<file>> open(const std::string& path, open_mode mode) override;
  result<std::vector<std::string>> list(const std::string& directory) override;
  status make_directory(const std::string& directory) override;
  status rename(const std::string& from, const std::string& to) override;
  status remove(const std::string& path) override;
  status sync_directory(const std::string& directory) override;
  /// Nor is any directory missing that was made by make_directory().
  bool is_in_place() override;
  status claim(const std::string& cluster, const std::string& node) override;
  /// The kernel's boot_id.
  std::uint64_t boot_id() override;
  std::string real_path(const std::string& path) const override { return full_path(path); }

 private:
  live_disk(std::string root, int lock) : root_(std::move(root)), lock_(lock) {}
  std::string full_path(const std::string& path) const;
  /// Whether the locked file is the one at its place.
  bool holds_current_lock() const;
  /// It may be missing from now on, with all that is in it.
  void untrack(const std::string& directory);

  std::string root_;
  int lock_;
  metrics::counter syncs_;  ///< of nothing until count_syncs()
  std::mutex mutex_;
  std::set<std::string> tracked_directories_;  ///< directories that are to be there
};

/// Checks that the directory is this node's, by the file `identity`; an empty directory becomes
/// this node's. wrong_owner: it is another node's, another cluster's, or somebody
/// else's files lie in it; the text says what to do.
status claim_directory(live_disk& storage, const std::string& cluster, const std::string& node);

}  // namespace understudy

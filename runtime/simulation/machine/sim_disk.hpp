#pragma once
/// The disk of a simulated node: an in-memory file system that tracks which changes are durable.
///
/// A write is pending until the file is synced. Creating, renaming and removing a file are pending
/// until sync_directory(). On a power loss, each pending write is randomly lost, kept or torn at
/// 512-byte sector boundaries. A random prefix of the pending directory changes survives, as in a
/// journaling file system. Synced data is never lost.
///
/// Injected faults stay active until heal(). After a failed sync, the affected writes stay
/// readable, but a later sync does not make the writes durable. Linux's fsync behaves the same way.
/// The error codes are documented in runtime/ports/disk.hpp.

#include <understudy/error.hpp>

#include "runtime/simulation/random_stream.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy {
class disk;
struct disk_space;
}  // namespace understudy

namespace understudy::sim {

struct stored_file;

/// A copy of a disk's contents, keyed by path. A null entry is a directory.
using disk_backup = std::map<std::string, std::shared_ptr<const stored_file>>;

/// The operation counters of one disk.
struct disk_stats {
  /// The number of write operations.
  std::uint64_t writes = 0;
  /// The number of sync operations.
  std::uint64_t syncs = 0;
  std::uint64_t errors = 0;  ///< The number of injected write, sync, read and disk-full errors.
  std::uint64_t torn_writes = 0;  ///< The number of writes that power losses have torn.
};

/// The contents of one node's disk, and the functions that inject disk faults.
class disk_image {
 public:
  /// @internal
  explicit disk_image(random_stream random) : random_(random), file_id_random_(random) {}

  /// Sets the disk size. Writes that would exceed `bytes` fail with errc::disk_full. 0 means
  /// unlimited. With `is_quota`, the node cannot see the size, and so keeps no reserve.
  void capacity(std::uint64_t bytes, bool is_quota = false) {
    capacity_ = bytes;
    is_quota_ = is_quota;
  }
  /// Makes each write fail with the given probability, from 0 to 1.
  void fail_writes(double probability = 1) { fail_writes_ = probability; }
  /// Makes each sync fail with the given probability, from 0 to 1.
  void fail_syncs(double probability = 1) { fail_syncs_ = probability; }
  /// Makes each read fail with the given probability, from 0 to 1.
  void fail_reads(double probability = 1) { fail_reads_ = probability; }
  /// Makes every operation fail, even the listing of a directory, as XFS does after an I/O error.
  void shut_down() { is_shut_down_ = true; }
  /// Makes each read return one flipped bit with the given probability. The stored data is
  /// unchanged.
  void flip_bits_on_read(double probability = 1) { flip_bits_ = probability; }
  /// Simulates a slow disk by multiplying the duration of each disk work item by `factor`.
  void set_slowdown(double factor) { slowdown_ = factor; }
  /// Simulates a hung disk: no disk work item completes until unhang() or heal().
  void hang() { hanging_ = true; }
  /// Lets disk work items complete again after hang(). All other injected disk faults stay active.
  void unhang();
  /// Disables all injected faults.
  void heal();

  // -- inspection
  /// Returns the total size of all files in bytes.
  std::uint64_t used_bytes() const { return used_bytes_; }
  /// Returns the disk size in bytes, or 0 if the size is unlimited.
  std::uint64_t capacity() const { return capacity_; }
  /// Returns the numbers of writes, syncs, injected errors and torn writes of this disk.
  const disk_stats& stats() const { return stats_; }
  /// Returns a number that identifies the current boot of the simulated machine. The number changes
  /// after every power loss.
  std::uint64_t boot_id() const { return boot_id_; }
  /// Returns the factor by which set_slowdown() lengthens each disk work item. 1 is the normal
  /// speed.
  double slowdown() const { return slowdown_; }
  /// Returns true between hang() and the next unhang() or heal().
  bool hanging() const { return hanging_; }
  /// Flips one bit of the byte at `offset` durably, to simulate silent corruption. Returns false if
  /// the file or the byte does not exist.
  bool corrupt_byte(const std::string& path, std::uint64_t offset);

  /// Simulates a power loss: randomly drops, keeps or partially applies each change to this disk
  /// that is not synced yet.
  void lose_unsynced();
  /// Erases all files, as if the disk were replaced. Injected faults stay active.
  void wipe();
  /// Returns a copy of the current contents, including unsynced changes.
  disk_backup back_up() const;
  /// Replaces the contents with `backup` and makes all contents durable. If `copied` is true, each
  /// file gets a new file ID, as after a file-level restore. Otherwise the file IDs are preserved,
  /// as after restoring a disk image.
  void restore(const disk_backup& backup, bool copied);
  /// @internal
  void on_unhang(std::function<void()> f) { on_unhang_ = std::move(f); }

  // -- file system operations, used by the disk port
  /// @internal
  using file_ptr = std::shared_ptr<stored_file>;
  /// Returns the file at `path`, or null if `path` is missing or is a directory.
  /// @internal
  file_ptr find(const std::string& path) const;
  /// Returns true if `path` is an existing directory.
  bool is_directory(const std::string& path) const;
  /// @internal
  result<file_ptr> create(const std::string& path);
  /// @internal
  status make_directory(const std::string& path);
  /// @internal
  status rename(const std::string& from, const std::string& to);
  /// @internal
  status remove(const std::string& path);
  /// @internal
  void sync_directory(const std::string& directory);
  /// Returns the names of the entries in `directory`.
  std::vector<std::string> list(const std::string& directory) const;
  /// @internal
  status write(stored_file& f, std::uint64_t offset, std::span<const std::byte> bytes);
  /// @internal
  result<std::size_t> read(stored_file& f, std::uint64_t offset, std::span<std::byte> buffer);
  /// @internal
  status truncate(stored_file& f, std::uint64_t size);
  /// @internal
  status sync(stored_file& f);

 private:
  friend class disk_access;

  /// Maps each path to a file. A null entry is a directory.
  using tree = std::map<std::string, file_ptr>;
  struct directory_change {
    enum class kind { add, rename, remove } type;
    std::string path;
    std::string to;
    file_ptr content;
  };

  static void apply(tree& entries, const directory_change& c);
  void record_change(directory_change c);
  void remove_orphans();
  std::uint64_t free_bytes() const;
  void update_usage(const stored_file& f, std::uint64_t old_size);
  void recompute_usage();

  random_stream random_;
  random_stream file_id_random_;  ///< Generates `stored_file::file_id`.
  tree durable_;
  tree current_;
  std::vector<directory_change> pending_changes_;
  std::uint64_t capacity_ = 0;
  bool is_quota_ = false;
  std::uint64_t used_bytes_ = 0;
  double fail_writes_ = 0;
  double fail_syncs_ = 0;
  double fail_reads_ = 0;
  double flip_bits_ = 0;
  double slowdown_ = 1;
  bool hanging_ = false;
  bool is_shut_down_ = false;
  std::uint64_t boot_id_ = 1;
  disk_stats stats_;
  std::function<void()> on_unhang_;
};

/// The handle through which one process of a simulated node accesses the node's disk. Every disk
/// operation fails without effect after close(), or once the number of operations set by
/// fail_after() is used up.
/// @internal
class disk_access {
 public:
  explicit disk_access(disk_image& image) : image_(&image) {}

  void close() { image_ = nullptr; }
  /// Simulates a power loss after `operations` further disk operations.
  void fail_after(std::uint64_t operations) { operations_left_ = operations; }
  /// Counts one disk operation and returns the disk on which to perform the operation. Returns null
  /// if this handle is closed, or if the number of operations set by fail_after() is used up.
  disk_image* begin_operation();
  /// Returns the space of the disk, without counting an operation.
  disk_space space() const;

  std::uint64_t syncs = 0;
  duration sync_time{};  ///< The sum over all `syncs`.

 private:
  disk_image* image_;
  std::uint64_t operations_left_ = UINT64_MAX;
};

/// @internal
std::shared_ptr<understudy::disk> make_disk_port(std::shared_ptr<disk_access> access);

}  // namespace understudy::sim

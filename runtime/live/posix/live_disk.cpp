#include "runtime/live/posix/live_disk.hpp"

#include "runtime/core/transport/posix_error.hpp"

#include <xxhash.h>

#include <algorithm>
#include <array>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

/// The default block size of ext4, XFS and Btrfs.
constexpr std::size_t file_block_bytes = 4096;

iovec io_vector_of(std::span<const std::byte> bytes) {
  return {const_cast<std::byte*>(bytes.data()), bytes.size()};
}

/// An open file. Each call repeats an interrupted or partial system call.
class live_file final : public file {
 public:
  live_file(owned_socket descriptor, std::string path, live_disk::sync_metrics syncs)
      : handle_(std::move(descriptor)), path_(std::move(path)), syncs_(std::move(syncs)) {}

  result<std::size_t> read_at(std::uint64_t offset, std::span<std::byte> out) override {
    std::size_t total = 0;
    while (total < out.size()) {
      auto count = retry_interrupted([&] {
        return ::pread(handle_.get(), out.data() + total, out.size() - total,
                       static_cast<off_t>(offset + total));
      });
      if (count < 0) return posix_failure("read", path_, errno);
      if (count == 0) break;  // The end of the file.
      total += static_cast<std::size_t>(count);
    }
    return total;
  }

  status write_at(std::uint64_t offset, std::span<const std::byte> bytes) override {
    std::size_t written = 0;
    while (written < bytes.size()) {
      auto count = retry_interrupted([&] {
        return ::pwrite(handle_.get(), bytes.data() + written, bytes.size() - written,
                        static_cast<off_t>(offset + written));
      });
      if (count < 0) return posix_failure("write", path_, errno);
      if (count == 0) return posix_failure("write", path_, EIO);  // A retry would never end.
      written += static_cast<std::size_t>(count);
    }
    count_written(written);
    return done{};
  }

  // Before it changes a part of a block that is not cached, the kernel reads that block from the
  // disk. Preallocated space soon leaves the cache, so a commit would wait for a read of zeros.
  // The first write to a block therefore fills the whole block.
  status write_tail(std::uint64_t offset, std::span<const std::byte> bytes,
                    std::uint64_t capacity) override {
    const auto end = offset + bytes.size();
    const auto used_bytes = static_cast<std::size_t>(end % file_block_bytes);
    const bool starts_block = used_bytes != 0 && used_bytes <= bytes.size();
    // The padding stays clear of the file's end, or it could hide that the file has been cut.
    const bool has_room = end + file_block_bytes <= capacity;
    if (!starts_block || !has_room) return write_at(offset, bytes);

    static constexpr std::array<std::byte, file_block_bytes> zeros{};
    const std::array parts{io_vector_of(bytes), io_vector_of(std::span{zeros}.subspan(used_bytes))};
    const auto count = retry_interrupted([&] {
      return ::pwritev(handle_.get(), parts.data(), static_cast<int>(parts.size()),
                       static_cast<off_t>(offset));
    });
    if (count < 0) return posix_failure("write", path_, errno);

    const auto written = std::min(static_cast<std::size_t>(count), bytes.size());
    count_written(written);
    if (written == bytes.size()) return done{};
    return write_at(offset + written, bytes.subspan(written));
  }

  // A failed fdatasync() is never retried: the kernel drops the dirty pages, so a second call would
  // succeed without writing the data. Retrying after EINTR is safe.
  status sync() override {
    syncs_.count.add();
    const auto started_at = std::chrono::steady_clock::now();
    if (retry_interrupted([&] { return ::fdatasync(handle_.get()); }) != 0)
      return posix_failure("sync", path_, errno);
    const auto elapsed = std::chrono::steady_clock::now() - started_at;
    syncs_.times.observe(elapsed);
    const std::lock_guard lock{syncs_.activity->mutex};
    ++syncs_.activity->sum.syncs;
    syncs_.activity->sum.sync_time += elapsed;
    return done{};
  }

  result<std::uint64_t> size() override {
    struct stat info {};
    if (::fstat(handle_.get(), &info) != 0) return posix_failure("stat", path_, errno);
    return static_cast<std::uint64_t>(info.st_size);
  }

  status truncate(std::uint64_t size) override {
    auto attempt = [&] { return ::ftruncate(handle_.get(), static_cast<off_t>(size)); };
    if (retry_interrupted(attempt) != 0) return posix_failure("truncate", path_, errno);
    return done{};
  }

  status reserve(std::uint64_t size) override {
    if (size == 0) return done{};

    // posix_fallocate() returns its error, and does not set errno.
    int error = EINTR;
    while (error == EINTR) error = ::posix_fallocate(handle_.get(), 0, static_cast<off_t>(size));
    if (error != 0) return posix_failure("reserve", path_, error);
    return done{};
  }

  std::uint64_t birth_time() const override {
    struct statx info {};
    if (::statx(handle_.get(), "", AT_EMPTY_PATH, STATX_BTIME, &info) != 0) return 0;
    // Not every file system records the time of creation.
    if ((info.stx_mask & STATX_BTIME) == 0) return 0;
    constexpr std::uint64_t ns_per_s = 1'000'000'000;
    return static_cast<std::uint64_t>(info.stx_btime.tv_sec) * ns_per_s + info.stx_btime.tv_nsec;
  }

 private:
  void count_written(std::size_t bytes) const {
    const std::lock_guard lock{syncs_.activity->mutex};
    syncs_.activity->sum.written_bytes += bytes;
  }

  owned_socket handle_;
  std::string path_;
  live_disk::sync_metrics syncs_;
};

int flags_of(open_mode mode) {
  switch (mode) {
    case open_mode::read: return O_RDONLY;
    case open_mode::read_write: return O_RDWR;
    case open_mode::create: return O_RDWR | O_CREAT;
  }
  return O_RDONLY;
}

/// Creates files for their owner only, because the metadata group's log and snapshots, and the
/// journal that all logs share, can contain the key of the certificate authority.
owned_socket open_descriptor(const std::string& path, int flags) {
  return owned_socket{
      retry_interrupted([&] { return ::open(path.c_str(), flags | O_CLOEXEC, 0600); })};
}

failure unusable_directory_error(const std::string& directory, int error_number) {
  const bool is_full = error_number == ENOSPC || error_number == EDQUOT;
  return {is_full ? errc::disk_full : errc::io_failed,
          "data directory " + directory +
              " cannot be used: " + std::generic_category().message(error_number) +
              "; make it writable for this user, or set 'data' to another directory"};
}

/// Returns false for a path that could escape the data directory. The disk rejects such paths
/// regardless of their origin.
bool is_inside_root(const std::string& path) {
  std::filesystem::path parts{path};
  return parts.is_relative() &&
         std::none_of(parts.begin(), parts.end(), [](const auto& part) { return part == ".."; });
}

/// Creates and locks the data directory, and closes it to other users. Returns the file descriptor
/// that holds the lock.
result<owned_socket> lock_directory(const std::string& directory) {
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  if (error) return unusable_directory_error(directory, error.value());

  // The kernel releases the lock when the process dies, so a crash leaves no stale lock.
  auto lock = open_descriptor(directory + "/lock", O_RDWR | O_CREAT);
  if (!lock) return unusable_directory_error(directory, errno);
  if (retry_interrupted([&] { return ::flock(lock.get(), LOCK_EX | LOCK_NB); }) != 0) {
    if (errno != EWOULDBLOCK) return unusable_directory_error(directory, errno);
    return failure{
        errc::wrong_owner,
        "data directory " + directory +
            " is in use by a running node; stop that node, or set 'data' to another directory"};
  }

  // RocksDB creates its files with the process's umask, so only the directory can protect them. A
  // directory that is shared by design (sticky, as /tmp) or that another user owns keeps its mode.
  using std::filesystem::perms;
  if ((std::filesystem::status(directory, error).permissions() & perms::sticky_bit) == perms::none)
    std::filesystem::permissions(directory, perms::group_all | perms::others_all,
                                 std::filesystem::perm_options::remove, error);
  return lock;
}

}  // namespace

result<std::shared_ptr<live_disk>> live_disk::open_directory(const std::string& directory) {
  auto lock = lock_directory(directory);
  if (!lock) return lock.error();
  return std::shared_ptr<live_disk>{new live_disk{directory, std::move(*lock)}};
}

result<std::shared_ptr<live_disk>> live_disk::open_read_only(const std::string& directory) {
  std::error_code error;
  if (!std::filesystem::is_directory(directory, error))
    return failure{errc::not_found, "there is no directory " + directory};
  return std::shared_ptr<live_disk>{new live_disk{directory, {}}};
}

void live_disk::measure_syncs(metrics& registry) {
  syncs_ = {
      registry.make_counter("understudy_disk_syncs_total", "Syncs of files in the data directory"),
      registry.make_histogram("understudy_fsync_duration_seconds",
                              "Duration of the syncs of files in the data directory"),
      syncs_.activity};
}

disk_activity live_disk::activity() const {
  const std::lock_guard lock{syncs_.activity->mutex};
  return syncs_.activity->sum;
}

void live_disk::release() {
  if (lock_) (void)::flock(lock_.get(), LOCK_UN);
}

bool live_disk::holds_current_lock() const {
  // In doubt, assume that the lock is in place. Only a missing or different file proves otherwise.
  struct stat locked {};
  struct stat current {};
  if (!lock_ || ::fstat(lock_.get(), &locked) != 0) return true;
  if (::stat(full_path("lock").c_str(), &current) != 0) return errno != ENOENT && errno != ENOTDIR;
  return locked.st_ino == current.st_ino && locked.st_dev == current.st_dev;
}

disk_space live_disk::space() const {
  struct statvfs about {};
  if (::statvfs(root_.c_str(), &about) != 0 || about.f_blocks == 0) return {};

  // Leave out the blocks that are reserved for root, because the node cannot use them.
  const auto used_blocks = about.f_blocks - about.f_bfree;
  return {(used_blocks + about.f_bavail) * about.f_frsize, about.f_bavail * about.f_frsize};
}

bool live_disk::is_in_place() {
  if (!holds_current_lock()) return false;
  std::lock_guard lock{mutex_};
  return std::ranges::all_of(tracked_directories_, [this](const std::string& directory) {
    return ::access(full_path(directory).c_str(), F_OK) == 0 || errno != ENOENT;
  });
}

void live_disk::untrack(const std::string& directory) {
  std::lock_guard lock{mutex_};
  tracked_directories_.erase(directory);

  // The subdirectories follow each other in the sorted set.
  const auto prefix = directory + "/";
  auto below = tracked_directories_.lower_bound(prefix);
  while (below != tracked_directories_.end() && below->starts_with(prefix))
    below = tracked_directories_.erase(below);
}

std::string live_disk::full_path(const std::string& path) const {
  return path.empty() ? root_ : root_ + "/" + path;
}

result<std::unique_ptr<file>> live_disk::open(const std::string& path, open_mode mode) {
  if (!is_inside_root(path)) return posix_failure("open", path, EPERM);
  auto descriptor = open_descriptor(full_path(path), flags_of(mode));
  if (!descriptor) return posix_failure("open", full_path(path), errno);
  return std::unique_ptr<file>{new live_file{std::move(descriptor), full_path(path), syncs_}};
}

result<std::vector<std::string>> live_disk::list(const std::string& directory) {
  if (!is_inside_root(directory)) return posix_failure("list", directory, EPERM);
  std::vector<std::string> names;
  std::error_code error;
  std::filesystem::directory_iterator it{full_path(directory), error};
  for (; !error && it != std::filesystem::directory_iterator{}; it.increment(error))
    names.push_back(it->path().filename().string());

  // A missing directory counts as empty.
  if (error && error.value() != ENOENT)
    return posix_failure("list", full_path(directory), error.value());
  std::sort(names.begin(), names.end());
  return names;
}

status live_disk::make_directory(const std::string& directory) {
  if (!is_inside_root(directory)) return posix_failure("create directory", directory, EPERM);
  // A file in a recreated data directory would make the next start refuse that directory.
  if (!holds_current_lock()) return posix_failure("create directory", full_path(directory), ENOENT);
  std::error_code error;
  std::filesystem::create_directories(full_path(directory), error);
  if (error) return posix_failure("create directory", full_path(directory), error.value());
  std::lock_guard lock{mutex_};
  tracked_directories_.insert(directory);
  return done{};
}

status live_disk::rename(const std::string& from, const std::string& to) {
  if (!is_inside_root(from) || !is_inside_root(to)) return posix_failure("rename", from, EPERM);
  // Untrack first, so that is_in_place() on another thread never sees the directory vanish.
  untrack(from);
  if (::rename(full_path(from).c_str(), full_path(to).c_str()) != 0)
    return posix_failure("rename", full_path(from), errno);
  return done{};
}

status live_disk::remove(const std::string& path) {
  if (!is_inside_root(path)) return posix_failure("remove", path, EPERM);
  untrack(path);
  if (::remove(full_path(path).c_str()) != 0)
    return posix_failure("remove", full_path(path), errno);
  return done{};
}

bool live_disk::is_link(const std::string& path) const {
  struct stat entry {};
  return ::lstat(full_path(path).c_str(), &entry) == 0 && S_ISLNK(entry.st_mode);
}

status live_disk::sync_directory(const std::string& directory) {
  if (!is_inside_root(directory)) return posix_failure("sync", directory, EPERM);
  auto descriptor = open_descriptor(full_path(directory), O_RDONLY | O_DIRECTORY);
  if (!descriptor) return posix_failure("open", full_path(directory), errno);
  if (retry_interrupted([&] { return ::fsync(descriptor.get()); }) != 0)
    return posix_failure("sync", full_path(directory), errno);
  return done{};
}

std::uint64_t live_disk::boot_id() {
  std::ifstream from{"/proc/sys/kernel/random/boot_id"};
  std::string id;
  if (!std::getline(from, id) || id.empty()) return 0;
  // Setting a bit keeps the hash from being 0, which means unknown.
  return XXH3_64bits(id.data(), id.size()) | 1;
}

}  // namespace understudy

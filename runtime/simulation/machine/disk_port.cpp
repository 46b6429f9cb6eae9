// The `disk` and `file` ports of a simulated process. The disk_image holds the data, and outlives
// the process. The ports reach it only through the process's disk_access, which cuts them off when
// the process ends, possibly between two operations of one work item.
#include "runtime/ports/disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/simulation/machine/sim_file.hpp"

#include <string_view>
#include <utility>
#include <vector>

namespace understudy::sim {

namespace {

failure outside_error(const std::string& path) {
  return {errc::io_failed, path + ": leaves the data directory"};
}

failure dead_disk_error() {
  return {errc::io_failed, "the simulated node or its file system is down"};
}

/// Strips leading "./" and trailing '/' from `path`. The empty string denotes the data directory.
std::string normalize_path(std::string path) {
  while (path.starts_with("./")) path.erase(0, 2);
  while (path.ends_with('/')) path.pop_back();
  return path == "." ? std::string{} : path;
}

/// Returns false if `path` is absolute or contains a ".." component. The disk port rejects all such
/// paths, because the paths could escape the data directory.
bool is_inside_data_directory(std::string_view path) {
  return !path.starts_with('/') &&
         ("/" + std::string{path} + "/").find("/../") == std::string::npos;
}

/// An open file. It holds the contents, so a removed file stays usable until it is closed. Each
/// operation that reaches the disk passes disk_access::begin_operation(), where a crash can stop
/// it.
class file_port final : public understudy::file {
 public:
  file_port(std::shared_ptr<disk_access> access, std::shared_ptr<stored_file> content,
            bool writable)
      : access_(std::move(access)), content_(std::move(content)), writable_(writable) {}

  result<std::size_t> read_at(std::uint64_t offset, std::span<std::byte> buffer) override {
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->read(*content_, offset, buffer);
  }
  status write_at(std::uint64_t offset, std::span<const std::byte> bytes) override {
    if (!writable_) return failure{errc::io_failed, "the file was opened for reading"};
    if (bytes.empty()) return done{};
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->write(*content_, offset, bytes);
  }
  status sync() override {
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    // No virtual time passes here, because the executor lets it pass for the whole work item. The
    // statistics still need a duration, so they get the mean of the work items on lane::log.
    constexpr double sync_ns = 200'000;
    ++access_->syncs;
    access_->sync_time +=
        std::chrono::nanoseconds{static_cast<std::int64_t>(sync_ns * disk->slowdown())};
    return disk->sync(*content_);
  }
  result<std::uint64_t> size() override {
    if (access_->begin_operation() == nullptr) return dead_disk_error();
    return content_->current.size();
  }
  status truncate(std::uint64_t size) override {
    if (!writable_) return failure{errc::io_failed, "the file was opened for reading"};
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->truncate(*content_, size);
  }
  status reserve(std::uint64_t size) override {
    // Reserve the space by writing zeros, so that a full disk fails here.
    const std::uint64_t end = content_->current.size();
    if (size <= end) return done{};
    return write_at(end, std::vector<std::byte>(static_cast<std::size_t>(size - end)));
  }
  std::uint64_t birth_time() const override { return content_->file_id; }

 private:
  std::shared_ptr<disk_access> access_;
  std::shared_ptr<stored_file> content_;
  bool writable_;
};

/// The data directory of one process. Validates each path, and passes the operation to the image.
class disk_port final : public understudy::disk {
 public:
  explicit disk_port(std::shared_ptr<disk_access> access) : access_(std::move(access)) {}

  disk_space space() const override { return access_->space(); }

  result<std::unique_ptr<file>> open(const std::string& path, open_mode mode) override {
    if (!is_inside_data_directory(path)) return outside_error(path);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();

    // Find the file, or create it if the mode allows that.
    const auto name = normalize_path(path);
    auto content = disk->find(name);
    if (!content) {
      if (disk->is_directory(name)) return failure{errc::io_failed, path + ": is a directory"};
      if (mode != open_mode::create)
        return failure{errc::not_found, path + ": no such file or directory"};
      auto created = disk->create(name);
      if (!created) return created.error();
      content = *created;
    }
    return std::unique_ptr<file>{
        std::make_unique<file_port>(access_, std::move(content), mode != open_mode::read)};
  }
  result<std::vector<std::string>> list(const std::string& directory) override {
    if (!is_inside_data_directory(directory)) return outside_error(directory);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    const auto name = normalize_path(directory);
    if (disk->find(name)) return failure{errc::io_failed, directory + ": is not a directory"};
    return disk->list(name);
  }
  status make_directory(const std::string& directory) override {
    if (!is_inside_data_directory(directory)) return outside_error(directory);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->make_directory(normalize_path(directory));
  }
  status rename(const std::string& from, const std::string& to) override {
    if (!is_inside_data_directory(from) || !is_inside_data_directory(to))
      return outside_error(from);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->rename(normalize_path(from), normalize_path(to));
  }
  status remove(const std::string& path) override {
    if (!is_inside_data_directory(path)) return outside_error(path);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    return disk->remove(normalize_path(path));
  }
  status sync_directory(const std::string& directory) override {
    if (!is_inside_data_directory(directory)) return outside_error(directory);
    auto* disk = access_->begin_operation();
    if (disk == nullptr) return dead_disk_error();
    const auto name = normalize_path(directory);
    if (!disk->is_directory(name))
      return failure{errc::not_found, directory + ": no such directory"};
    disk->sync_directory(name);
    return done{};
  }
  /// Counts no bytes, because a simulated sync takes no longer for them.
  disk_activity activity() const override { return {0, access_->syncs, access_->sync_time}; }
  std::uint64_t boot_id() override {
    auto* disk = access_->begin_operation();
    return disk == nullptr ? 0 : disk->boot_id();
  }

 private:
  std::shared_ptr<disk_access> access_;
};

}  // namespace

disk_image* disk_access::begin_operation() {
  // The process has ended, or a crash has interrupted its work item at this operation.
  if (image_ == nullptr || operations_left_ == 0) return nullptr;
  if (image_->is_shut_down_) {
    ++image_->stats_.errors;
    return nullptr;
  }

  // UINT64_MAX means that fail_after() has set no limit.
  if (operations_left_ != UINT64_MAX) --operations_left_;
  return image_;
}

disk_space disk_access::space() const {
  // A total of 0 means that the size is unknown. The node cannot see a quota.
  if (image_ == nullptr || image_->is_quota_) return {0, 0};
  const auto total = image_->capacity();
  return {total, total - std::min(total, image_->used_bytes())};
}

std::shared_ptr<understudy::disk> make_disk_port(std::shared_ptr<disk_access> access) {
  return std::make_shared<disk_port>(std::move(access));
}

}  // namespace understudy::sim

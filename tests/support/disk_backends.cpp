#include "tests/support/disk_backends.hpp"

#include "runtime/live/posix/live_disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/support/temporary_directory.hpp"

#include <cerrno>
#include <cstring>
#include <stdexcept>
#include <sys/mount.h>

namespace understudy::test {

namespace {

class simulated_disk_backend final : public disk_backend {
 public:
  explicit simulated_disk_backend(std::uint64_t capacity) { image_.capacity(capacity); }
  disk& port() override { return *port_; }

 private:
  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<disk> port_ = sim::make_disk_port(std::make_shared<sim::disk_access>(image_));
};

/// Mounts a tmpfs of `bytes` bytes for the lifetime of this object. Mounts nothing if `bytes` is 0.
class tmpfs_mount {
 public:
  tmpfs_mount(std::string path, std::uint64_t bytes) : path_(std::move(path)) {
    if (bytes == 0) return;
    const auto size = "size=" + std::to_string(bytes);
    if (::mount("tmpfs", path_.c_str(), "tmpfs", 0, size.c_str()) != 0)
      throw std::runtime_error{std::string{"mount tmpfs: "} + std::strerror(errno)};
    mounted_ = true;
  }
  ~tmpfs_mount() {
    if (mounted_) ::umount2(path_.c_str(), MNT_DETACH);
  }
  tmpfs_mount(const tmpfs_mount&) = delete;
  tmpfs_mount& operator=(const tmpfs_mount&) = delete;

 private:
  std::string path_;
  bool mounted_ = false;
};

class live_disk_backend final : public disk_backend {
 public:
  explicit live_disk_backend(std::uint64_t capacity)
      : mount_{home_.path(), capacity}, disk_(*live_disk::open_directory(home_ / "data")) {}
  disk& port() override { return *disk_; }

 private:
  temporary_directory home_;
  tmpfs_mount mount_;
  std::shared_ptr<live_disk> disk_;
};

}  // namespace

std::string disk_kind_name(disk_kind kind) {
  return kind == disk_kind::live ? "Live" : "Simulated";
}

std::unique_ptr<disk_backend> make_disk(disk_kind kind) {
  if (kind == disk_kind::live) return std::make_unique<live_disk_backend>(0);
  return std::make_unique<simulated_disk_backend>(0);
}

std::unique_ptr<disk_backend> make_small_disk(disk_kind kind, std::uint64_t bytes,
                                              std::string& skip_reason) {
  if (kind == disk_kind::simulated) return std::make_unique<simulated_disk_backend>(bytes);
  try {
    return std::make_unique<live_disk_backend>(bytes);
  } catch (const std::runtime_error& e) {
    skip_reason = e.what();
    return nullptr;
  }
}

}  // namespace understudy::test

#include "runtime/live/posix/atomic_file.hpp"

#include "runtime/core/transport/posix_error.hpp"

#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <unistd.h>

namespace understudy {

namespace {

/// Follows the symbolic links at the end of `path`, also to a file that does not exist yet.
result<std::string> follow_links(const std::string& path) {
  constexpr int links_max = 40;  // As in Linux.
  std::filesystem::path current = path;
  for (int count = 0; count < links_max; ++count) {
    std::error_code is_no_link;
    const auto target = std::filesystem::read_symlink(current, is_no_link);
    if (is_no_link) return current.string();
    current = current.parent_path() / target;
  }
  return posix_failure("write", path, ELOOP);
}

}  // namespace

result<atomic_file> atomic_file::create(const std::string& name, std::optional<mode_t> mode) {
  // The kernel refuses to follow a link that a stranger has planted in a shared directory, but lets
  // anybody read it. So let the kernel try first.
  struct stat previous {};
  const bool exists = ::stat(name.c_str(), &previous) == 0;
  if (!exists && errno != ENOENT) return posix_failure("write", name, errno);

  // A rename would replace a link, and leave the file behind it unchanged.
  const auto resolved = follow_links(name);
  if (!resolved) return resolved.error();
  const auto& path = *resolved;

  // A link such as /dev/fd/4 may lead to a deleted file, and its text is then no path.
  struct stat named {};
  const bool is_same_file = ::stat(path.c_str(), &named) == 0 && named.st_dev == previous.st_dev &&
                            named.st_ino == previous.st_ino;
  if (exists && !is_same_file && path != name)
    return failure{errc::invalid_input,
                   "cannot replace " + name + ", because the file behind it has been deleted"};

  // A rename is atomic only within one file system, so the temporary file lies next to the target.
  auto temporary = path + ".partial-XXXXXX";
  owned_socket descriptor{::mkostemp(temporary.data(), O_CLOEXEC)};
  if (!descriptor) return posix_failure("write", path, errno);
  atomic_file created{path, std::move(temporary), std::move(descriptor)};

  // Keep the owner and the mode, so that a command run as root does not lock the node out.
  if (!mode && exists) {
    if (::fchown(created.file_.get(), previous.st_uid, previous.st_gid) != 0)
      return posix_failure("keep the owner of", path, errno);
    mode = previous.st_mode & 0777;
  }
  if (mode && ::fchmod(created.file_.get(), *mode) != 0) return posix_failure("write", path, errno);
  return created;
}

atomic_file::~atomic_file() {
  if (file_) ::unlink(temporary_.c_str());
}

status atomic_file::append(std::string_view bytes) {
  if (auto written = write_fully(file_.get(), bytes, path_); !written) return written;
  // Start the writeback now. One large sync at the end would stall other users of the disk, such
  // as a node's log.
  (void)::sync_file_range(file_.get(), size_, std::ssize(bytes), SYNC_FILE_RANGE_WRITE);
  size_ += std::ssize(bytes);
  return done{};
}

status atomic_file::commit() {
  // Open the directory first, so that this step cannot fail after the rename.
  std::error_code ignored;  // open() reports the error.
  const auto parent = std::filesystem::absolute(path_, ignored).parent_path();
  const owned_socket directory{::open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!directory) return posix_failure("write", path_, errno);

  // Sync before the rename, or a crash could leave the new name with incomplete content.
  if (::fsync(file_.get()) != 0) return posix_failure("write", path_, errno);
  if (::rename(temporary_.c_str(), path_.c_str()) != 0) return posix_failure("write", path_, errno);
  file_ = {};

  // The rename is durable only once the directory is.
  if (::fsync(directory.get()) != 0) return posix_failure("sync the directory of", path_, errno);
  return done{};
}

status write_atomically(const std::string& path, std::string_view content,
                        std::optional<mode_t> mode) {
  auto replacement = atomic_file::create(path, mode);
  if (!replacement) return replacement.error();
  if (auto written = replacement->append(content); !written) return written;
  return replacement->commit();
}

status write_fully(int descriptor, std::string_view bytes, const std::string& name) {
  while (!bytes.empty()) {
    const auto count =
        retry_interrupted([&] { return ::write(descriptor, bytes.data(), bytes.size()); });
    if (count < 0) return posix_failure("write", name, errno);
    bytes.remove_prefix(static_cast<std::size_t>(count));
  }
  return done{};
}

}  // namespace understudy

#pragma once
/// Creates or replaces a file atomically and durably, for the commands that write certificates,
/// users and backups. The content goes to a temporary file next to the target, which commit()
/// renames. Readers see the old file or the complete new file, also after a crash.
///
/// All functions block, and fail with the errors of posix_failure().

#include <understudy/error.hpp>

#include "runtime/core/transport/socket.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>

namespace understudy {

class atomic_file {
 public:
  /// Starts a new version of the file to which `name` leads, with the permissions `mode`. Without
  /// a mode, an existing file keeps its owner and mode, and a new one is only for its owner.
  static result<atomic_file> create(const std::string& name, std::optional<mode_t> mode = {});
  atomic_file(atomic_file&&) noexcept = default;
  /// Deletes the temporary file, unless commit() has succeeded.
  ~atomic_file();

  status append(std::string_view bytes);
  /// Syncs the content, renames the temporary file, and syncs the directory.
  status commit();

 private:
  atomic_file(std::string path, std::string temporary, owned_socket descriptor)
      : path_(std::move(path)), temporary_(std::move(temporary)), file_(std::move(descriptor)) {}

  std::string path_;
  std::string temporary_;
  owned_socket file_;  ///< Empty after the rename.
  off_t size_ = 0;
};

/// Replaces the file `path` with `content`. See atomic_file::create() for `mode`.
status write_atomically(const std::string& path, std::string_view content,
                        std::optional<mode_t> mode = {});

/// Writes all of `bytes` to `descriptor`. `name` identifies the file in the error message.
status write_fully(int descriptor, std::string_view bytes, const std::string& name);

}  // namespace understudy

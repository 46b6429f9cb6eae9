#pragma once
/// Reads and atomically replaces small files. All functions block and return the errors of the
/// `disk` interface.

#include "runtime/ports/disk.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace understudy {

/// Ends the error about a file that a later release has written.
inline constexpr const char* newer_format_advice = "; run the newer program";

/// Atomically replaces the file at `path` with `content`, by writing and renaming a temporary file.
/// The new content is durable when the function succeeds. After a crash, the file has either the
/// old or the new content.
status replace_file(disk& storage, const std::string& path, std::string_view content);
/// Atomically replaces the file at `path` with the result of `content`. The callback receives the
/// new file, so that the content can include the file's identity (see file::birth_time()).
status replace_file(disk& storage, const std::string& path,
                    const std::function<std::string(const file&)>& content);
/// Allocates `bytes` for the next replace_file() of `path`, which then succeeds on a full disk.
status reserve_replacement(disk& storage, const std::string& path, std::uint64_t bytes);

/// Returns the content of the file at `path`, truncated to `bytes_max` bytes. Returns not_found if
/// the file does not exist.
result<std::string> read_whole_file(disk& storage, const std::string& path, std::size_t bytes_max);

/// Returns the newer_format error for a file whose format `version` exceeds `version_max`, the
/// highest supported version. `description` is the text before the version number in the error
/// message, for example "written in log format".
failure newer_format_error(const std::string& path, std::string_view description,
                           std::uint64_t version, std::uint64_t version_max);

}  // namespace understudy

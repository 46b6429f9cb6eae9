#pragma once
/// Small files that are written and read as a whole. Blocks, as the disk port does.

#include "runtime/ports/disk.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace understudy {

/// Puts the new content in the place of the old one; durable on return. A crash leaves one of the
/// two.
status replace_file(disk& storage, const std::string& path, std::string_view content);
/// The same with content that names the file it is written to, see file::made().
status replace_file(disk& storage, const std::string& path,
                    const std::function<std::string(const file&)>& content);

/// The content, or its first `bytes_max` bytes.
result<std::string> read_whole_file(disk& storage, const std::string& path, std::size_t bytes_max);

/// A newer program wrote this file. `what`: "written in log format".
failure newer_format_error(const std::string& path, std::string_view description,
                           std::uint64_t version, std::uint64_t version_max);

}  // namespace understudy

#pragma once
/// The meaning of a path in a configuration file. A relative path starts at the directory of the
/// file, as in Docker Compose, so that the file means the same from every working directory.

#include <string>

namespace understudy {

/// Returns the place that `path` denotes in the configuration file `file`. Keeps an empty path.
///
/// If `file` is a link, the directory of its target counts. A file without a directory, such as a
/// pipe, uses the working directory.
std::string path_from_file(const std::string& file, const std::string& path);

/// Returns true if `file` is a link whose relative paths do not start at its own directory.
bool is_link_to_other_directory(const std::string& file);

/// Returns true if `path` lies below the directory of `file`, or if `file` has no directory.
bool is_beside_file(const std::string& file, const std::string& path);

/// Returns the first part of `path` that only a shell would expand, such as "~" or "$HOME", or an
/// empty string. A part that exists under that very name does not count.
std::string find_shell_syntax(const std::string& path);

}  // namespace understudy

#pragma once
/// Loads the project's own sources for the tidy tests. The tree is read once,
/// from the folder that UNDERSTUDY_SOURCE_DIR names. This module contains no rules.

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::tidy {

struct source_file {
  std::string path;  ///< Relative to the root, such as "runtime/node/context.hpp".
  std::string text;
  /// The text with comments and literals replaced by spaces. Lines and columns are unchanged.
  std::string code;
  /// The project's headers that the file includes, as paths from the root. `<understudy/NAME.hpp>`
  /// appears as the path of that public header.
  std::vector<std::string> includes;

  bool in(std::string_view folder) const { return path.starts_with(folder); }
  bool header() const { return path.ends_with(".hpp"); }
  bool cpp() const { return header() || path.ends_with(".cpp"); }
  bool is_public_header() const;
};

/// Returns true if `path` is a header that users include as `<understudy/NAME.hpp>`.
bool is_public_header(std::string_view path);

/// The folders that implement the ports for a real machine, with its time, threads and sockets.
inline const std::vector<std::string_view> live_folders{
    "runtime/core/transport/", "runtime/client/", "runtime/live/",
    "actors/failover/active_active/dns/server/"};

/// Returns true if `path` is in one of the live_folders.
bool is_live(std::string_view path);

/// Returns every .hpp, .cpp, .capnp, .cmake and CMakeLists.txt file below messages/, runtime/,
/// actors/, apps/, tests/ and cmake/, sorted by path.
const std::vector<source_file>& source_tree();

struct folder_row {
  std::string folder;  ///< Ends with a slash.
  std::string library;
};

/// Returns the rows of cmake/folders.txt, from top to bottom.
const std::vector<folder_row>& folder_table();

/// Returns the first `depth` folders of `path`, or all folders if the path has fewer.
std::string_view folder_of(std::string_view path, int depth);

/// Calls `each` with every line of `text` and the line's number, counted from 1.
void each_line(std::string_view text,
               const std::function<void(std::string_view, std::size_t)>& each);

/// Replaces comments, string literals and character literals by spaces, and keeps line breaks.
std::string blank_comments_and_literals(std::string_view text);

/// Formats a source location as "path:line".
std::string place(const source_file& file, std::size_t line);

}  // namespace understudy::tidy

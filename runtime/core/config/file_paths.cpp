#include "runtime/core/config/file_paths.hpp"

#include "runtime/core/config/program_state.hpp"

#include <filesystem>

namespace understudy {

namespace {

/// Returns true if `file` names an open descriptor, as `--config <(...)` and `config_text` do.
bool is_descriptor(const std::string& file) {
  return file == "/dev/stdin" || file.starts_with("/dev/fd/") || file.starts_with("/proc/self/fd/");
}

/// Returns the directory at which the relative paths of `file` start.
std::filesystem::path directory_of_file(const std::filesystem::path& file) {
  std::error_code ignored;
  if (!std::filesystem::is_symlink(file, ignored)) return file.parent_path();
  const auto target = std::filesystem::canonical(file, ignored);
  if (target.empty()) return file.parent_path();

  // Kubernetes keeps the files of a volume in a directory such as "..2027_01_09_10_00_00.1", which
  // it replaces at each update. The same path without that directory stays valid.
  std::filesystem::path directory;
  for (const auto& part : target.parent_path())
    if (!part.string().starts_with("..")) directory /= part;
  return directory;
}

bool has_shell_syntax(const std::string& name) {
  if (name.starts_with('~') || name.find_first_of("`*?") != std::string::npos) return true;
  // A `${` is the file's own syntax, which stays in a path if it is escaped or for another node.
  for (auto at = name.find('$'); at != std::string::npos; at = name.find('$', at + 1))
    if (at + 1 < name.size() && name[at + 1] != '{') return true;
  return false;
}

}  // namespace

std::string path_from_file(const std::string& file, const std::string& path) {
  if (path.empty() || is_descriptor(file)) return resolve_path(path);
  return (directory_of_file(resolve_path(file)) / path).string();
}

bool is_link_to_other_directory(const std::string& file) {
  std::error_code ignored;
  if (is_descriptor(file)) return false;
  const auto link = std::filesystem::absolute(resolve_path(file), ignored);
  return std::filesystem::is_symlink(link, ignored) &&
         !std::filesystem::equivalent(directory_of_file(link), link.parent_path(), ignored);
}

bool is_beside_file(const std::string& file, const std::string& path) {
  if (is_descriptor(file)) return true;
  const auto real = [](const std::string& place) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(std::filesystem::absolute(place, ignored), ignored);
  };
  const auto relative = real(path).lexically_relative(real(path_from_file(file, ".")));
  return !relative.empty() && *relative.begin() != "..";
}

std::string find_shell_syntax(const std::string& path) {
  std::filesystem::path prefix;
  for (const auto& part : std::filesystem::path{path}) {
    prefix /= part;
    std::error_code ignored;
    if (has_shell_syntax(part.string()) && !std::filesystem::exists(prefix, ignored))
      return part.string();
  }
  return {};
}

}  // namespace understudy

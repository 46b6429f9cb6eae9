#include "runtime/live/memory/cgroup.hpp"

#include <algorithm>
#include <fstream>
#include <sstream>
#include <vector>

namespace understudy {

namespace {

/// cgroup v1 writes "no limit" as 2^63, rounded down to a page.
constexpr std::uint64_t cgroup_unlimited = std::uint64_t{1} << 62;

/// One mount of a cgroup hierarchy that may have the memory controller.
struct cgroup_mount {
  bool is_v2 = false;
  std::string group;  ///< The cgroup that the mount shows at `directory`.
  std::string directory;
};

bool lists_memory_controller(const std::string& comma_separated) {
  return (',' + comma_separated + ',').find(",memory,") != std::string::npos;
}

/// Decodes the octal escapes of mountinfo, such as `\040` for a space.
std::string unescape_mount_path(const std::string& text) {
  std::string path;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\' || i + 3 >= text.size()) {
      path += text[i];
      continue;
    }
    path +=
        static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 + text[i + 3] - '0');
    i += 3;
  }
  return path;
}

/// Parses lines of the form `ID PARENT DEVICE ROOT DIRECTORY OPTIONS... - TYPE SOURCE OPTIONS`.
std::vector<cgroup_mount> read_cgroup_mounts(const std::string& root) {
  std::vector<cgroup_mount> mounts;
  std::ifstream table{root + "/proc/self/mountinfo"};
  for (std::string line; std::getline(table, line);) {
    std::istringstream fields{line};
    std::string skipped, group, directory, type, options;
    fields >> skipped >> skipped >> skipped >> group >> directory;
    while (fields >> skipped && skipped != "-") continue;
    fields >> type >> skipped >> options;
    if (type == "cgroup2" || (type == "cgroup" && lists_memory_controller(options)))
      mounts.push_back(
          {type == "cgroup2", unescape_mount_path(group), root + unescape_mount_path(directory)});
  }
  return mounts;
}

/// Returns the path of the process's cgroup below the mount's directory. The path is empty if the
/// mount shows the cgroup itself, or does not contain the cgroup.
std::string own_cgroup_path(const std::string& root, const cgroup_mount& mount) {
  std::ifstream table{root + "/proc/self/cgroup"};
  for (std::string id, controllers, path; std::getline(table, id, ':') &&
                                          std::getline(table, controllers, ':') &&
                                          std::getline(table, path);) {
    if (mount.is_v2 ? !controllers.empty() : !lists_memory_controller(controllers)) continue;
    const auto prefix = mount.group == "/" ? "" : mount.group;
    if (!path.starts_with(prefix + '/') || path.starts_with("/..")) return {};
    return path.substr(prefix.size());
  }
  return {};
}

/// Returns cgroup_unlimited if the file is missing or contains "max".
std::uint64_t read_cgroup_limit(const std::string& file) {
  std::uint64_t bytes = 0;
  return std::ifstream{file} >> bytes ? bytes : cgroup_unlimited;
}

/// Returns the limit that a v1 cgroup inherits, also from ancestors that a container cannot see.
std::uint64_t read_inherited_limit(const std::string& directory) {
  std::ifstream table{directory + "/memory.stat"};
  std::string name;
  for (std::uint64_t bytes = 0; table >> name >> bytes;)
    if (name == "hierarchical_memory_limit") return bytes;
  return cgroup_unlimited;
}

}  // namespace

std::optional<std::uint64_t> cgroup_memory_limit(const std::string& root) {
  auto limit = cgroup_unlimited;
  for (const auto& mount : read_cgroup_mounts(root))
    for (auto path = own_cgroup_path(root, mount);; path.erase(path.rfind('/'))) {
      const auto directory = mount.directory + path;
      limit = mount.is_v2 ? std::min({limit, read_cgroup_limit(directory + "/memory.max"),
                                      read_cgroup_limit(directory + "/memory.high")})
                          : std::min({limit, read_inherited_limit(directory),
                                      read_cgroup_limit(directory + "/memory.limit_in_bytes")});
      if (path.empty()) break;
    }
  return limit < cgroup_unlimited ? std::optional{limit} : std::nullopt;
}

}  // namespace understudy

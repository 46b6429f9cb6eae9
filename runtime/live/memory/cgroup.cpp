#include "runtime/live/memory/cgroup.hpp"

#include <algorithm>
#include <fstream>
#include <sstream>
#include <vector>

namespace understudy {

namespace {

/// cgroup v1 writes "no limit" as 2^63, rounded down to a page.
constexpr std::uint64_t cgroup_unlimited = std::uint64_t{1} << 62;

/// One mount of a cgroup hierarchy that may have a certain controller.
struct cgroup_mount {
  bool is_v2 = false;
  std::string group;  ///< The cgroup that the mount shows at `directory`.
  std::string directory;
};

bool lists_controller(const std::string& comma_separated, const std::string& controller) {
  return (',' + comma_separated + ',').find(',' + controller + ',') != std::string::npos;
}

/// Decodes the octal escapes of mountinfo, such as `\040` for a space.
std::string unescape_mount_path(const std::string& text) {
  std::string path;
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '\\' || i + 3 >= text.size()) {
      path += text[i];
      continue;
    }
    const auto digit = [&](std::size_t offset) { return text[i + offset] - '0'; };
    path += static_cast<char>(digit(1) * 64 + digit(2) * 8 + digit(3));
    i += 3;
  }
  return path;
}

/// Parses lines of the form `ID PARENT DEVICE ROOT DIRECTORY OPTIONS... - TYPE SOURCE OPTIONS`.
std::vector<cgroup_mount> read_cgroup_mounts(const std::string& root,
                                             const std::string& controller) {
  std::vector<cgroup_mount> mounts;
  std::ifstream table{root + "/proc/self/mountinfo"};
  for (std::string line; std::getline(table, line);) {
    std::istringstream fields{line};
    std::string skipped, group, directory, type, options;
    fields >> skipped >> skipped >> skipped >> group >> directory;
    // The number of fields before the separator varies.
    while (fields >> skipped && skipped != "-") continue;
    fields >> type >> skipped >> options;

    // cgroup v2 has one hierarchy for all controllers. In v1, the options name the controllers.
    if (type == "cgroup2" || (type == "cgroup" && lists_controller(options, controller)))
      mounts.push_back(
          {type == "cgroup2", unescape_mount_path(group), root + unescape_mount_path(directory)});
  }
  return mounts;
}

/// Returns the path of the process's cgroup below the mount's directory. The path is empty if the
/// mount shows the cgroup itself, or does not contain the cgroup.
std::string own_cgroup_path(const std::string& root, const cgroup_mount& mount,
                            const std::string& controller) {
  std::ifstream table{root + "/proc/self/cgroup"};
  // Each line has the form `ID:CONTROLLERS:PATH`. The line for v2 lists no controllers.
  for (std::string id, controllers, path; std::getline(table, id, ':') &&
                                          std::getline(table, controllers, ':') &&
                                          std::getline(table, path);) {
    const bool is_of_mount =
        mount.is_v2 ? controllers.empty() : lists_controller(controllers, controller);
    if (!is_of_mount) continue;

    // The path starts with "/.." if the process is outside of its cgroup namespace.
    const auto prefix = mount.group == "/" ? "" : mount.group;
    if (!path.starts_with(prefix + '/') || path.starts_with("/..")) return {};
    return path.substr(prefix.size());
  }
  return {};
}

/// Calls `visit(directory, is_v2)` for the process's cgroup of `controller` and for each ancestor.
template <class Visit>
void for_each_cgroup(const std::string& root, const std::string& controller, Visit visit) {
  for (const auto& mount : read_cgroup_mounts(root, controller)) {
    // Walk up to the directory of the mount, which is the highest ancestor that is visible.
    auto path = own_cgroup_path(root, mount, controller);
    visit(mount.directory + path, mount.is_v2);
    while (!path.empty()) {
      path.erase(path.rfind('/'));
      visit(mount.directory + path, mount.is_v2);
    }
  }
}

/// Returns cgroup_unlimited if the file is missing or contains "max".
std::uint64_t read_cgroup_limit(const std::string& file) {
  std::uint64_t bytes = 0;
  std::ifstream input{file};
  input >> bytes;
  return input ? bytes : cgroup_unlimited;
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
  for_each_cgroup(root, "memory", [&](const std::string& directory, bool is_v2) {
    if (is_v2)
      limit = std::min({limit, read_cgroup_limit(directory + "/memory.max"),
                        read_cgroup_limit(directory + "/memory.high")});
    else
      limit = std::min({limit, read_inherited_limit(directory),
                        read_cgroup_limit(directory + "/memory.limit_in_bytes")});
  });
  return limit < cgroup_unlimited ? std::optional{limit} : std::nullopt;
}

std::optional<double> cgroup_cpu_limit(const std::string& root) {
  std::optional<double> limit;
  for_each_cgroup(root, "cpu", [&](const std::string& directory, bool is_v2) {
    // Without a limit, the quota is "max" in v2, and -1 in v1.
    std::int64_t quota = 0, period = 0;
    if (is_v2) {
      std::ifstream{directory + "/cpu.max"} >> quota >> period;
    } else {
      std::ifstream{directory + "/cpu.cfs_quota_us"} >> quota;
      std::ifstream{directory + "/cpu.cfs_period_us"} >> period;
    }
    if (quota <= 0 || period <= 0) return;

    // The cgroup may run for `quota` microseconds in each `period`, on all cores together.
    const auto cores = static_cast<double>(quota) / static_cast<double>(period);
    limit = std::min(cores, limit.value_or(cores));
  });
  return limit;
}

}  // namespace understudy

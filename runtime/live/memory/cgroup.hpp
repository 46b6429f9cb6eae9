#pragma once
/// Reads the limits of the process's control group (cgroup), with which container engines and
/// systemd limit a process. Supports cgroup v1 and v2, with and without a cgroup namespace.

#include <cstdint>
#include <optional>
#include <string>

namespace understudy {

/// Returns the smallest limit in bytes of the process's cgroup and its ancestors, or nullopt if no
/// readable cgroup has a limit. With cgroup v2, `memory.high` counts as a limit too, because the
/// kernel throttles a process above that value. `root` precedes all paths, for tests.
std::optional<std::uint64_t> cgroup_memory_limit(const std::string& root = "");

/// Returns the smallest CPU quota of the process's cgroup and its ancestors as a number of cores,
/// or nullopt if no readable cgroup has a quota. `root` precedes all paths, for tests.
std::optional<double> cgroup_cpu_limit(const std::string& root = "");

}  // namespace understudy

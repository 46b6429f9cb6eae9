#pragma once
/// The configuration of `guard`, the virtual IP failover daemon. All nodes use the same TOML file.
/// docs/reference/guard.md lists the keys.
///
/// Each error is one line of the form "file:line: key: problem and remedy".

#include <understudy/config.hpp>

#include "actors/admin/status/cluster_health.hpp"
#include "actors/failover/active_passive/group.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/core/config/ip_prefix.hpp"
#include "runtime/health_checks/health_check.hpp"

#include <chrono>
#include <map>
#include <string>
#include <vector>

namespace guard {

/// The name of guard's active-passive group, used in the role supervisor's actor key and in metric
/// labels.
constexpr const char* group_name = "vip";

struct node_settings {
  /// The interface for the virtual IPs. Empty on a witness, and optional without virtual IPs.
  std::string interface;
  unsigned priority = 100;
  bool witness = false;
  /// The endpoints for heartbeats: `address`, then the optional `second_address`.
  std::vector<understudy::endpoint> paths;
};

/// The external commands that guard runs on role changes, each as an argument vector. An empty
/// vector disables the hook.
struct hook_settings {
  std::vector<std::string> active;   ///< Runs when the node becomes active.
  std::vector<std::string> passive;  ///< Runs when the node becomes passive, also at startup.
  std::vector<std::string> fault;    ///< Runs when the node becomes ineligible.
  std::vector<std::string> fence;    ///< Runs before a takeover to stop a node that may be active.
  std::chrono::milliseconds timeout{5000};
};

struct config {
  understudy::cluster_config cluster;
  std::vector<understudy::ip_prefix> addresses;
  understudy::active_passive::safety safety = understudy::active_passive::safety::heartbeat;
  understudy::active_passive::group_timing timing;
  bool preempt = false;
  unsigned kernel_lifetime_s = 2;
  std::vector<understudy::check_target> checks;
  hook_settings hooks;
  std::map<std::string, node_settings> nodes;  ///< Keyed by node name.
};

understudy::result<config> load(const understudy::toml_document& file,
                                const understudy::local_nodes& own = {});
understudy::result<config> parse(std::string_view text, const std::string& file);
/// Returns the nodes and the group of `settings`, from which the verdict is derived.
understudy::cluster_layout layout_of(const config& settings);

}  // namespace guard

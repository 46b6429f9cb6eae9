#pragma once
/// Test fixture for `guard` in the simulator: the real group, hook runner, health checker and
/// status, on machines whose servers, hooks and power switches the test controls.
///
/// The fixture models a cloud provider, which routes to the node whose hook `active` succeeded
/// last. It fails the simulation as soon as one of these promises is broken:
/// - With `fence`, no node becomes active while another may be active and has not been fenced.
/// - A node that has received nothing since its start fences nobody, unless an operator allows it.
///   Without `fence` and a lease, it does not become active before its listening time has passed.
/// - With a lease, two nodes never hold the address at once, and each activation has a higher
/// epoch.
/// - No hook runs before the first result of the check, `fault` runs only after a fault, and the
///   hooks of one node do not overlap.
/// - No role supervisor crashes.

#include "actors/admin/status/verdict.hpp"
#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/hooks/hook_runner.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_vip_manager.hpp"

#include <chrono>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace understudy::test {

struct sim_guard_options {
  std::vector<std::string> nodes{"a", "b"};  ///< In descending order of priority.
  std::uint64_t seed = 1;
  active_passive::safety safety = active_passive::safety::heartbeat;
  bool has_fence = false;
  bool preempt = false;
  std::string witness{};
  bool auto_start = true;
};

/// How a check or a hook behaves.
enum class conduct : unsigned char { works, fails, hangs };

class sim_guard {
 public:
  static constexpr std::chrono::milliseconds listen_time{2000};
  static constexpr std::chrono::milliseconds hook_timeout{1000};
  static constexpr std::chrono::milliseconds first_backoff{500};

  /// What happens in one process of `guard`.
  struct process {
    duration started_at{};
    std::uint64_t frames_before = 0;  ///< The frames that the machine had received at the start.
    bool has_group = false;
    bool has_check_result = false;
    bool had_fault = false;
    bool is_overruled = false;
    bool is_hook_running = false;
    active_passive::hook_kind last_hook = {};
    bool has_last_hook_failed = false;
  };

  struct machine {
    conduct check = conduct::works;
    std::map<active_passive::hook_kind, conduct> hooks;
    duration hook_time_max = std::chrono::milliseconds{5};
    duration heartbeat = active_passive::group_timing{}.heartbeat;  ///< Read at each start.
    std::optional<active_passive::safety> safety = {};  ///< Overrides that of the options.
    std::set<active_passive::hook_kind> missing_programs;
    /// True from an activation until the release, the loss of power, or the next start.
    bool may_be_active = false;
    std::size_t activations = 0;
    std::size_t fence_runs = 0;
    epoch active_epoch;    ///< The epoch of the last activation.
    std::string hook_log;  ///< The names of the started hooks, separated by spaces.
    process current;
  };

  /// What an operator sees.
  struct report {
    std::vector<finding> findings;
    std::vector<std::string> ready;  ///< The nodes whose /readyz returns 200.

    health_level level() const { return verdict_of(findings).level; }
    /// Returns all findings and their next steps.
    std::string text() const;
  };

  explicit sim_guard(sim_guard_options options);

  simulation& sim() { return sim_; }
  vip_tracker& tracker() { return tracker_; }
  const sim_guard_options& options() const { return options_; }
  machine& operator[](const std::string& node) { return machines_.at(node); }

  /// Starts `node` if it is down. Its switch port forwards only after `link_delay`.
  void boot(const std::string& node, duration link_delay = {});
  void power_off(const std::string& node);
  /// Sends `command` to the role supervisor of `node`, if that node runs and is not paused.
  template <class Command>
  void send(const std::string& node, Command command);
  /// Runs `guard takeover` for `node`.
  void overrule(const std::string& node, bool without_fence = false);

  /// Returns the only node that holds the address, or an empty string.
  std::string active() const;
  /// Returns the node to which the provider routes, or an empty string.
  const std::string& route() const { return route_; }
  /// Returns the names of the fenced nodes, in order.
  const std::vector<std::string>& fenced() const { return fenced_; }
  /// Runs until `node`, or any node if `node` is empty, has been the only active node and the
  /// target of the route for `length`. Returns false if `limit` passes first.
  bool serves(const std::string& node = "", duration limit = std::chrono::seconds{10},
              duration length = std::chrono::milliseconds{500});
  report status();
  /// Returns the sum of `series`, a metric with its labels, over the running nodes.
  double metric(const std::string& series);

  /// Runs when a fence has powered off a node.
  std::function<void(const std::string& victim)> on_fenced;

 private:
  class machine_ports;
  class watched_addresses;

  caf::actor start_process(caf::actor_system& system, const node_ptr& node);
  active_passive::group make_group(const node_ptr& node);
  void check_activation(const std::string& node, epoch current);
  void check_hook(const std::string& node, const active_passive::hook_call& call);
  void take_effect(const std::string& node, const active_passive::hook_call& call);
  std::uint64_t frames_received(const std::string& node);

  sim_guard_options options_;
  std::map<std::string, machine> machines_;
  std::string route_;
  std::vector<std::string> fenced_;
  std::optional<std::string> violation_;
  vip_tracker tracker_;
  simulation sim_;
};

template <class Command>
void sim_guard::send(const std::string& node, Command command) {
  auto& target = sim_.node(node);
  if (target.running() && !target.paused())
    target.call([&] { post(target.context()->registry->find(replica_key("vip")), command); });
}

}  // namespace understudy::test

#pragma once
/// Test fixture for an active-passive group in the simulator. A `vip_tracker` records which nodes
/// hold the virtual address at each time.

#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/role_supervisor.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_vip_manager.hpp"
#include "runtime/simulation/simulation.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy::test {

struct sim_group_options {
  std::vector<std::string> nodes{"a", "b"};
  std::uint64_t seed = 1;
  active_passive::safety safety = active_passive::safety::heartbeat;
  bool preempt = false;
  std::map<std::string, unsigned> priorities{};  ///< Priorities by node name. The default is 100.
  std::string witness{};
  active_passive::fence_function fence{};
  /// The name of an external selector of the active node. If empty, the group holds elections.
  std::string selector_name{};
  active_passive::group_timing timing{};
};

class sim_group {
 public:
  explicit sim_group(sim_group_options options);

  simulation& sim() { return sim_; }
  vip_tracker& tracker() { return tracker_; }
  const active_passive::group_timing& timing() const { return options_->timing; }
  /// Returns the node that holds the address, or an empty string if no node or several nodes hold
  /// the address.
  std::string holder() const;
  /// Runs the simulation until `node` has been the only holder of the address for one second. An
  /// empty `node` accepts any node. Returns false if `limit` passes first.
  bool settles(const std::string& node = "", duration limit = std::chrono::seconds{10});
  /// Runs the simulation until `node` is the only holder of the address. Returns false if `limit`
  /// passes first.
  bool held_by(const std::string& node, duration limit);
  /// Sends a local message to the role supervisor of `node`.
  template <class Message>
  void send(const std::string& node, Message message);
  /// Like `send()`, but for use inside a step hook, such as the callback of `at_step()`.
  template <class Message>
  void send_in_step(const std::string& node, Message message);
  /// Calls `f` once, `steps` actor steps of `node` after `start_condition` first returns true.
  /// Without a start condition, counting starts immediately.
  void at_step(const std::string& node, int steps, std::function<void()> f,
               std::function<bool()> start_condition = {});
  /// Returns the number of timeline entries that contain `text`.
  std::size_t log_count(const std::string& text) { return sim_.timeline().count(text); }

 private:
  std::shared_ptr<const sim_group_options> options_;
  vip_tracker tracker_;
  simulation sim_;
};

template <class Message>
void sim_group::send(const std::string& node, Message message) {
  sim_.node(node).call([&] { send_in_step(node, std::move(message)); });
}

template <class Message>
void sim_group::send_in_step(const std::string& node, Message message) {
  const auto running = sim_.node(node).context();
  if (const auto replica = running ? running->registry->find(replica_key("vip")) : nullptr)
    post(replica, std::move(message));
}

}  // namespace understudy::test

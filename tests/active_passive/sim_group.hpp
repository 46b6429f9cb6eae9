#pragma once
/// A simulated active-passive group under a board that knows who holds its address.

#include "actors/active_passive/role_supervisor.hpp"
#include "actors/client/service_client.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/ports/sim_vip_manager.hpp"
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
  std::map<std::string, unsigned> priorities{};  ///< 100 when not named
  std::string witness{};
  active_passive::fence_function fence{};
  std::string chosen_by{};
  active_passive::group_timing timing{};
};

class sim_group {
 public:
  explicit sim_group(sim_group_options how);

  simulation& sim() { return sim_; }
  vip_tracker& board() { return board_; }
  const active_passive::group_timing& timing() const { return how_->timing; }
  /// The one that holds the address now; empty: none, or more than one.
  std::string holder() const;
  /// Runs until exactly this node holds it ("": anyone) and goes on holding it for a second.
  bool settles(const std::string& node = "", duration limit = std::chrono::seconds{10});
  /// Runs until this node, and no other, holds it.
  bool held_by(const std::string& node, duration limit);
  /// Sends a plain message to the seat of a node.
  template <class Message>
  void tell(const std::string& node, Message message);
  /// The same from within `f`, a function of simulation::between_steps().
  template <class Message>
  void tell_now(const std::string& node, Message message);
  /// Calls `f` once, `steps` steps of the node's actors after `begins` holds.
  void at_step(const std::string& node, int steps, std::function<void()> f,
               std::function<bool()> begins = {});
  std::size_t said(const std::string& text) { return sim_.timeline().count(text); }

 private:
  std::shared_ptr<const sim_group_options> how_;
  vip_tracker board_;
  simulation sim_;
};

template <class Message>
void sim_group::tell(const std::string& node, Message message) {
  sim_.node(node).call([&] { tell_now(node, std::move(message)); });
}

template <class Message>
void sim_group::tell_now(const std::string& node, Message message) {
  const auto running = sim_.node(node).context();
  if (const auto replica = running ? running->registry->find(replica_key("vip")) : nullptr)
    post(replica, std::move(message));
}

}  // namespace understudy::test

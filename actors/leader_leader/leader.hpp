#pragma once
/// The seat of a service of which every node takes writes (replication "leader-leader"): executes
/// what the clients of its node ask, by itself, also when it reaches nobody.
///
/// After a start it first gets what the leaders that it hears had then, for begin_max at most. One
/// that finds only nodes of another cluster takes no requests: its data directory may be theirs.

#include "actors/leader_leader/holding.hpp"
#include "actors/multi_writer/replica_base.hpp"

#include <memory>
#include <string>

namespace us::leader_leader {

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, multi_writer::group of);

class leader final : public multi_writer::replica_base {
 public:
  static constexpr duration begin_max = std::chrono::seconds{1};

  using multi_writer::replica_base::replica_base;

  const char* name() const override { return "leader-leader seat"; }
  void on_exit() override;

 private:
  void take_request(const frame& f, const us::sender& from) override;
  node_id leader() const override;
  bool may_begin(const multi_writer::exchange::standing& others, duration waited) const override;
  bool keeps_up() const override;
  std::string not_serving_reason() const override { return apart_; }
  void heard() override;
  void beaten() override;
  void check_for_foreign_nodes();

  std::unique_ptr<holding> holding_;
  std::string apart_;  ///< why this node seems to be one of another cluster
};

}  // namespace us::leader_leader

#pragma once
/// Builds the arguments for testing a single role actor: in-memory records, a log supplied by the
/// test, and a group without a heartbeat monitor.

#include "actors/replication/leader_follower/role_actor.hpp"
#include "runtime/storage/state/memory_state.hpp"
#include "tests/support/manual_node.hpp"

#include <memory>
#include <utility>

namespace understudy::test {

inline std::unique_ptr<raft::replica_store> store_with(std::unique_ptr<change_log> log) {
  auto store = std::make_unique<raft::replica_store>();
  store->log = std::move(log);
  store->state = make_memory_state();
  return store;
}

inline actor_key test_replica_key() {
  return actor_key_of("replica/lists");
}

inline raft::role_args make_role_args(const manual_node& at,
                                      std::unique_ptr<raft::replica_store> store,
                                      caf::actor replica = {},
                                      const raft::acknowledge_policy& acknowledge = {},
                                      service definition = service{"lists"}) {
  auto replica_group =
      std::make_shared<const raft::group>(raft::group{.service = std::move(definition),
                                                      .partition = {},
                                                      .name = "lists",
                                                      .directory = "lists/log",
                                                      .replica = test_replica_key(),
                                                      .monitor = {},
                                                      .limits = {},
                                                      .acknowledge = acknowledge,
                                                      .views = at.node()->views});
  return {at.node(),
          std::move(replica_group),
          std::move(replica),
          std::make_shared<std::unique_ptr<raft::replica_store>>(std::move(store)),
          "",
          false};
}

}  // namespace understudy::test

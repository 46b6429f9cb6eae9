#pragma once
/// A frontend that serves nobody. It lets a program accept the key `redis`, which process_cluster
/// writes for every node.

#include "actors/node/frontend.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>

#include <memory>

namespace understudy::test {

inline std::shared_ptr<const frontend> stub_redis_frontend() {
  const auto start = [](caf::actor_system& system, auto&&...) -> result<caf::actor> {
    // Without an argument, CAF 0.17 dereferences a null pointer to an empty tuple.
    return system.spawn([](int) -> caf::behavior { return {[](const std::string&) {}}; }, 0);
  };
  return std::make_shared<frontend>(frontend{"redis", "kv", start});
}

}  // namespace understudy::test

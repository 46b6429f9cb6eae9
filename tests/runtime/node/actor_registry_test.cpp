// Unit tests for `actor_registry`, which delivers frames to a node's actors by actor key.
#include "runtime/node/actor_registry.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/event_based_actor.hpp>
#include <caf/exit_reason.hpp>
#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <functional>
#include <vector>

#include "messages/link.capnp.h"

namespace understudy::test {
namespace {

constexpr actor_key key{7};

class counting_listener final : public caf::event_based_actor {
 public:
  counting_listener(caf::actor_config& config, int& received)
      : caf::event_based_actor(config), received_(received) {}
  caf::behavior make_behavior() override {
    return {[this](const frame&) { ++received_; }};
  }

 private:
  int& received_;
};

class ActorRegistry : public testing::Test {
 protected:
  caf::actor listener(int& received) {
    return world.system().spawn<counting_listener>(std::ref(received));
  }
  frame heartbeat(actor_key to) {
    return make_frame<message::Heartbeat>({0, {}, to, {}}, [](auto) {});
  }
  void TearDown() override {
    for (const auto& each : listeners) caf::anon_send_exit(each, caf::exit_reason::kill);
    world.run();
  }

  manual_node world;
  actor_registry registry;
  std::vector<caf::actor> listeners;
};

TEST_F(ActorRegistry, DeliversOnlyToRegisteredActor) {
  int first = 0;
  int second = 0;
  listeners = {listener(first), listener(second)};
  registry.add(key, listeners[0]);
  registry.add(actor_key{8}, listeners[1]);
  EXPECT_TRUE(registry.deliver(heartbeat(key)));
  EXPECT_FALSE(registry.deliver(heartbeat(actor_key{9})));
  world.run();
  EXPECT_EQ(first, 1);
  EXPECT_EQ(second, 0);
}

TEST_F(ActorRegistry, RemoveIgnoresActorThatWasReplaced) {
  int received = 0;
  listeners = {listener(received), listener(received)};
  registry.add(key, listeners[0]);
  registry.add(key, listeners[1]);
  registry.remove(key, listeners[0]);
  EXPECT_EQ(registry.find(key), listeners[1]);
  registry.remove(key, listeners[1]);
  EXPECT_FALSE(registry.find(key));
}

}  // namespace
}  // namespace understudy::test

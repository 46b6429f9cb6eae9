// Tests actor::spawn_child(). The simulator also fails a run in which an actor outlives its node.
#include "tests/actors/application/plain/puppet.hpp"

#include <caf/event_based_actor.hpp>
#include <caf/send.hpp>

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::ThrowsMessage;

/// Doubles a number, throws a text, and quits at a bool. Tells its parent when it has started.
caf::behavior doubler(caf::event_based_actor* self, const caf::actor& parent) {
  caf::anon_send(parent, std::string{"started"});
  self->set_exit_handler([](const caf::exit_msg&) {});  // Only a kill ends this child.
  return {[](int number) { return 2 * number; },
          [](const std::string& text) { throw std::runtime_error{text}; },
          [self](bool) { self->quit(); }};
}

struct family {
  script start() {
    return [this](puppet& self) {
      const auto spawn = [this](caf::actor_system& system, const caf::actor& parent) {
        auto spawned = system.spawn(doubler, parent);
        spawned->attach_functor([this] { has_ended = true; });
        return spawned;
      };
      child = self.spawn_child(spawn, {[this](const std::string& text) { heard.push_back(text); },
                                       [this](int n) { heard.push_back(std::to_string(n)); }});
    };
  }
  template <class T>
  script send(T value) {
    return [this, value](puppet&) { child.send(value); };
  }

  us::child_actor child;
  std::vector<std::string> heard;
  bool has_ended = false;
};

/// Releases the handle before the actor system ends, and the flag after it.
template <class Fixture>
struct with_family : family {
  template <class... Args>
  explicit with_family(Args... args) : parent(args...) {
    parent.run(start());
  }
  ~with_family() { child = {}; }

  Fixture parent;
};

TEST(Children, ExchangeMessagesWithTheirParent) {
  with_family<lone_puppet> it;
  it.parent.run(it.send(21));
  EXPECT_THAT(it.heard, ElementsAre("started", "42"));
}

TEST(Children, MayQuitOrBeKilledWithoutFailingTheirParent) {
  for (const bool quits : {true, false}) {
    with_family<lone_puppet> it;
    it.parent.run(quits ? it.send(true) : [&](puppet&) { it.child.kill(); });
    EXPECT_TRUE(it.has_ended);
    it.parent.run(it.send(1));
    EXPECT_THAT(it.heard, ElementsAre("started"));
  }
}

TEST(Children, FailTheirParentByAnExceptionOrAnUnknownMessage) {
  for (const bool throws : {true, false}) {
    with_family<lone_puppet> it;
    EXPECT_THAT(
        [&] { it.parent.run(throws ? it.send(std::string{"broken"}) : it.send(0.5)); },
        ThrowsMessage<us::actor_failure>(HasSubstr(throws ? "a child has failed" : "unexpected")));
    EXPECT_TRUE(it.has_ended);
  }
}

TEST(Children, FailAParentThatHasNoHandlerOrGetsNoActor) {
  const auto expect_failure = [](const us::child_actor::factory& spawn, const char* text) {
    lone_puppet lone;
    EXPECT_THAT([&] { lone.run([&](puppet& self) { self.spawn_child(spawn); }); },
                ThrowsMessage<us::actor_failure>(HasSubstr(text)));
  };
  expect_failure([](auto& system, const auto& parent) { return system.spawn(doubler, parent); },
                 "no handler for the child's message");
  expect_failure([](auto&, const auto&) { return caf::actor{}; }, "returned no actor");
}

TEST(Children, EndWithAParentThatCrashes) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    with_family<puppet_cluster> it{where};
    EXPECT_FALSE(it.has_ended);
    it.parent.crash();
    EXPECT_TRUE(it.has_ended);
  }
}

TEST(Children, EndWithASingletonThatMoves) {
  for (const bool is_planned : {true, false}) {
    with_family<puppet_cluster> it{placement::one_node};
    auto& cluster = it.parent.cluster;
    if (is_planned)
      cluster.node(it.parent.home).request_stop();
    else
      cluster.network().isolate({it.parent.home});
    const auto has_moved = [&] {
      const auto active = cluster.singleton_node("puppet");
      return !active.empty() && active != it.parent.home;
    };
    ASSERT_TRUE(cluster.advance_until(has_moved, 10s));
    EXPECT_TRUE(it.has_ended);
  }
}

}  // namespace
}  // namespace plain

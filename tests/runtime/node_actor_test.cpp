#include <understudy/actor.hpp>

#include "tests/support/manual_node.hpp"

#include <caf/exit_reason.hpp>
#include <caf/send.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <stdexcept>

#include "messages/link.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::test {
namespace {

constexpr actor_key node_key{7};

/// Notes what it hears; throws at Goodbye; answers Heartbeat after 10 ms.
class listener final : public node_actor {
 public:
  listener(caf::actor_config& config, node_ptr node, std::string& story)
      : node_actor(config, std::move(node)), story_(story) {}

  caf::behavior make_behavior() override {
    register_as(understudy::test::node_key);
    return serve(dispatch_table{{
        on<message::Hello>([this](message::Hello::Reader hello, const understudy::sender&) {
          story_ += std::string{hello.getCluster().cStr()} + hello.getNode().cStr();
          defer([this] { story_ += "."; });
        }),
        on<message::Heartbeat>([this](auto, const understudy::sender& from) {
          after(std::chrono::milliseconds{10}, [this, to = from.reply_address()] {
            send_frame<message::Heartbeat>(to, epoch{3}, [](auto reply) { reply.setSequence(1); });
          });
        }),
        on<message::Leave>(
            [](auto, const understudy::sender&) { throw std::runtime_error{"bye"}; }),
    }});
  }

 private:
  std::string& story_;
};

/// Ends serving at the first Hello, as a role does that retires.
class hears_once final : public node_actor {
 public:
  hears_once(caf::actor_config& config, node_ptr node, bool& handler_lives)
      : node_actor(config, std::move(node)), handler_lives_(handler_lives) {}

  caf::behavior make_behavior() override {
    register_as(understudy::test::node_key);
    return serve(dispatch_table{{on<message::Hello>(
        [this, part = std::make_shared<int>()](auto, const understudy::sender&) {
          auto& lives = handler_lives_;
          const std::weak_ptr<int> part_of_handler{part};
          become(serve({}));
          lives = !part_of_handler.expired();
        })}});
  }

 private:
  bool& handler_lives_;
};

class NodeActor : public testing::Test {
 protected:
  NodeActor() {
    tested = world.system().spawn<listener>(world.node(), story);
    tested->attach_functor([this](const caf::error& reason) { ended = reason; });
    world.run();
  }
  ~NodeActor() override {
    caf::anon_send_exit(tested, caf::exit_reason::kill);
    world.run();
  }
  template <class Body, class Fill>
  bool deliver(Fill fill, node_id from = node_id_of("b")) {
    return world.node()->registry->deliver(
        make_frame<Body>({0, {from, actor_key{5}}, node_key, epoch{2}}, fill));
  }
  double dropped(const std::string& reason) {
    return world.node()
        ->metrics->make_counter("understudy_frames_dropped_total", "", {{"reason", reason}})
        .value();
  }

  manual_node world;
  std::string story;
  caf::actor tested;
  std::optional<caf::error> ended;
};

TEST_F(NodeActor, HandlesFramesByTypeAndEndsItsTurnAfterTheBatch) {
  for (const auto* name : {"a", "b"})
    EXPECT_TRUE(deliver<message::Hello>([&](auto hello) { hello.setNode(name); }));
  world.run();
  EXPECT_EQ(story, "ab..");
}

TEST_F(NodeActor, KeepsTheHandlerThatReplacesItselfUntilItHasRun) {
  bool lives = false;
  auto replaced = world.system().spawn<hears_once>(world.node(), lives);
  world.run();
  deliver<message::Hello>([](auto) {});
  world.run();
  EXPECT_TRUE(lives);
  caf::anon_send_exit(replaced, caf::exit_reason::kill);
  world.run();
}

TEST_F(NodeActor, SendsUnderItsOwnKeyWhenItsTimerComes) {
  deliver<message::Heartbeat>([](auto) {});
  world.advance(std::chrono::milliseconds{9});
  EXPECT_TRUE(world.network().sent.empty());
  world.advance(std::chrono::milliseconds{1});
  ASSERT_EQ(world.network().sent.size(), 1u);
  const auto& [to, sent] = world.network().sent[0];
  EXPECT_EQ(to, node_id_of("b"));
  EXPECT_EQ(sent.head().from, (address{node_id_of("a"), node_key}));
  EXPECT_EQ(sent.head().to, actor_key{5});
  EXPECT_EQ(sent.head().epoch, epoch{3});
}

TEST_F(NodeActor, CountsAndLogsWhatItDoesNotKnowAndGoesOn) {
  deliver<message::OpenSession>([](auto) {});
  world.run();
  EXPECT_EQ(dropped("unknown_type"), 1);
  const auto lines = world.log().matching("frame_dropped");
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_EQ(lines[0].fields.at("from"), "b");
  EXPECT_FALSE(ended);
}

TEST_F(NodeActor, CountsAndLogsAMalformedBodyAndGoesOn) {
  frame_builder builder{{capnp::typeId<message::Hello>(), {node_id_of("c"), {}}, node_key, {}}};
  builder.body<message::SubmitBatch>().initRequests(1);  // a list where Hello has text
  world.node()->registry->deliver(builder.finish());
  world.run();
  EXPECT_EQ(dropped("malformed"), 1);
  EXPECT_FALSE(ended);
}

TEST_F(NodeActor, EndsWithTheTextOfAnExceptionAndLeavesTheDirectory) {
  deliver<message::Leave>([](auto) {});
  world.run();
  ASSERT_TRUE(ended);
  EXPECT_THAT(world.system().render(*ended), testing::HasSubstr("bye"));
  EXPECT_EQ(world.log().matching("actor_failed").size(), 1u);
  EXPECT_FALSE(world.node()->registry->find(node_key));
  EXPECT_FALSE(deliver<message::Hello>([](auto) {}));
}

TEST_F(NodeActor, LeavesItsSuccessorInTheDirectory) {
  auto successor = world.system().spawn<listener>(world.node(), story);
  world.run();
  caf::anon_send_exit(tested, caf::exit_reason::kill);
  world.run();
  EXPECT_EQ(world.node()->registry->find(node_key), successor);
  caf::anon_send_exit(successor, caf::exit_reason::kill);
  world.run();
  EXPECT_FALSE(world.node()->registry->find(node_key));
}

// A replica's seat diverts its frames to its role actor in this way.
TEST_F(NodeActor, GetsNoFramesWhileTheyAreDivertedToAnother) {
  auto& directory = *world.node()->registry;
  std::string others;
  auto other = world.system().spawn<listener>(world.node(), others);
  world.run();
  directory.add(node_key, tested);
  const auto say = [&](const char* what) {
    EXPECT_TRUE(deliver<message::Hello>([&](auto hello) { hello.setNode(what); }));
    world.run();
  };
  directory.redirect(node_key, other);
  EXPECT_EQ(directory.find(node_key), tested) << "it is listed still";
  directory.cancel_redirect(node_key, tested);  // not the one they are diverted to
  say("a");
  directory.cancel_redirect(node_key, other);
  say("b");
  EXPECT_EQ(others.front(), 'a');
  EXPECT_EQ(story.front(), 'b');
  EXPECT_EQ(others.find('b'), std::string::npos);
  directory.redirect(actor_key{77}, other);
  EXPECT_FALSE(directory.find(actor_key{77})) << "nobody is listed there";
  caf::anon_send_exit(other, caf::exit_reason::kill);
  world.run();
}

TEST_F(NodeActor, DropsTimersThatComeAfterItsEnd) {
  deliver<message::Heartbeat>([](auto) {});
  world.run();
  caf::anon_send_exit(tested, caf::exit_reason::kill);
  world.advance(std::chrono::seconds{1});
  EXPECT_TRUE(world.network().sent.empty());
}

TEST(NodeContext, NamesItsMembersAndOthersByNumber) {
  manual_node world;
  EXPECT_EQ(world.node()->name_of(node_id_of("b")), "b");
  EXPECT_EQ(world.node()->name_of(node_id{0xab}), "00000000000000ab");
  EXPECT_TRUE(world.node()->has_node(node_id_of("c")));
  EXPECT_FALSE(world.node()->has_node(node_id{0xab}));
}

TEST(NodeContext, SendsToItselfWithoutTheNetwork) {
  manual_node world;
  const auto f = make_frame<message::Heartbeat>({0, {}, node_key, {}}, [](auto) {});
  EXPECT_EQ(world.node()->send(world.node()->id, f), errc::unreachable);
  EXPECT_TRUE(world.network().sent.empty());
  EXPECT_EQ(world.node()->send(node_id_of("b"), f), errc::none);
  EXPECT_EQ(world.network().sent.size(), 1u);
}

}  // namespace
}  // namespace understudy::test

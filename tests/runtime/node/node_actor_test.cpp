// Tests `node_actor` and `node_context` with a manual clock: frame dispatch, timers, exceptions and
// registration.
#include "runtime/node/node_actor.hpp"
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

/// Appends each Hello to a trace, throws on Leave, and replies to a Heartbeat after 10 ms.
class listener final : public node_actor {
 public:
  listener(caf::actor_config& config, node_ptr node, std::string& trace)
      : node_actor(config, std::move(node)), trace_(trace) {}

  caf::behavior make_behavior() override {
    register_as(understudy::test::node_key);
    return serve(dispatch_table{{
        on<message::Hello>([this](message::Hello::Reader hello, const understudy::sender&) {
          trace_ += std::string{hello.getCluster().cStr()} + hello.getNode().cStr();
          defer([this] { trace_ += "."; });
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
  std::string& trace_;
};

/// Replaces its behavior while handling the first Hello, like a role actor that steps down.
class self_replacing_actor final : public node_actor {
 public:
  self_replacing_actor(caf::actor_config& config, node_ptr node, bool& handler_alive)
      : node_actor(config, std::move(node)), handler_alive_(handler_alive) {}

  caf::behavior make_behavior() override {
    register_as(understudy::test::node_key);
    return serve(dispatch_table{{on<message::Hello>(
        [this, part = std::make_shared<int>()](auto, const understudy::sender&) {
          auto& alive = handler_alive_;
          const std::weak_ptr<int> part_of_handler{part};
          become(serve({}));
          alive = !part_of_handler.expired();
        })}});
  }

 private:
  bool& handler_alive_;
};

class NodeActor : public testing::Test {
 protected:
  NodeActor() {
    tested = world.system().spawn<listener>(world.node(), trace);
    tested->attach_functor([this](const caf::error& reason) { exit_reason = reason; });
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
  std::string trace;
  caf::actor tested;
  std::optional<caf::error> exit_reason;
};

class Ask : public NodeActor {
 protected:
  /// Asks an actor on node b. Appends `name` and the reply's node, or the error, to `trace`.
  frame ask(const std::string& name) {
    auto* self = caf::actor_cast<listener*>(tested);
    frame request;
    post(tested, task{[&, name] {
           request = self->ask<message::Heartbeat, message::Hello>(
               {node_id_of("b"), node_key}, std::chrono::seconds{1}, [](auto) {},
               [this, name](const auto& reply) {
                 const std::string text =
                     reply ? (*reply).body.getNode().cStr() : to_string(reply.error().code);
                 trace += name + ":" + text + " ";
               });
         }});
    world.run();
    return request;
  }

  template <class Body>
  bool reply_to(const frame& request, const std::function<void(typename Body::Builder)>& fill) {
    const bool is_delivered = world.node()->registry->deliver(
        make_frame<Body>({0, {node_id_of("b"), node_key}, request.head().from.actor, {}}, fill));
    world.run();
    return is_delivered;
  }

  bool reply_to(const frame& request, const char* node) {
    return reply_to<message::Hello>(request, [node](auto hello) { hello.setNode(node); });
  }
};

TEST_F(Ask, MatchesRepliesInAnyOrderAndDropsADuplicate) {
  const auto first = ask("first");
  const auto second = ask("second");
  EXPECT_TRUE(reply_to(second, "y"));
  EXPECT_TRUE(reply_to(first, "x"));
  EXPECT_FALSE(reply_to(first, "z"));
  world.advance(std::chrono::seconds{2});
  EXPECT_EQ(trace, "second:y first:x ");
}

TEST_F(Ask, TimesOutDespiteAFrameOfAnotherTypeAndDropsALateReply) {
  const auto request = ask("a");
  reply_to<message::Leave>(request, [](auto) {});
  world.advance(std::chrono::milliseconds{999});
  EXPECT_EQ(trace, "");
  world.advance(std::chrono::milliseconds{1});
  EXPECT_FALSE(reply_to(request, "x"));
  EXPECT_EQ(trace, "a:timed_out ");
  EXPECT_FALSE(exit_reason);
}

TEST_F(Ask, DoesNotTakeALateReplyInTheMailboxForAnUnknownType) {
  const envelope reply{0, {node_id_of("b"), node_key}, ask("a").head().from.actor, {}};
  world.node()->registry->deliver(make_frame<message::Hello>(reply, [](auto) {}));
  world.node()->registry->deliver(make_frame<message::OpenSession>(reply, [](auto) {}));
  world.run();
  EXPECT_EQ(dropped("unknown_type"), 0);
  EXPECT_EQ(dropped("no_actor"), 1);
}

TEST_F(Ask, ReportsAnUnsentRequestAtOnce) {
  world.network().send_result = errc::unreachable;
  ask("b");
  EXPECT_EQ(trace, "b:unreachable ");
}

TEST_F(Ask, EndsWithTheActor) {
  const auto request = ask("a");
  caf::anon_send_exit(tested, caf::exit_reason::kill);
  world.run();
  EXPECT_FALSE(reply_to(request, "x"));
  EXPECT_EQ(trace, "");
}

TEST_F(NodeActor, DispatchesByTypeAndRunsDeferredWorkAfterBatch) {
  for (const auto* name : {"a", "b"})
    EXPECT_TRUE(deliver<message::Hello>([&](auto hello) { hello.setNode(name); }));
  world.run();
  EXPECT_EQ(trace, "ab..");
}

TEST_F(NodeActor, KeepsReplacedHandlerAliveUntilItReturns) {
  bool alive = false;
  auto replaced = world.system().spawn<self_replacing_actor>(world.node(), alive);
  world.run();
  deliver<message::Hello>([](auto) {});
  world.run();
  EXPECT_TRUE(alive);
  caf::anon_send_exit(replaced, caf::exit_reason::kill);
  world.run();
}

TEST_F(NodeActor, SendsFromOwnKeyWhenTimerFires) {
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

TEST_F(NodeActor, DropsCountsAndLogsUnknownFrameType) {
  deliver<message::OpenSession>([](auto) {});
  world.run();
  EXPECT_EQ(dropped("unknown_type"), 1);
  const auto lines = world.log().matching("frame_dropped");
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_EQ(lines[0].fields.at("from"), "b");
  EXPECT_EQ(lines[0].fields.at("type"), "OpenSession");
  EXPECT_FALSE(exit_reason);
}

TEST_F(NodeActor, LogsTheIdOfAFrameTypeThatTheProgramLacks) {
  frame_builder builder{{0xabcdef0123456789, {node_id_of("c"), {}}, node_key, {}}};
  world.node()->registry->deliver(builder.finish());
  world.run();
  const auto lines = world.log().matching("frame_dropped");
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_EQ(lines[0].fields.at("type"), "@0xabcdef0123456789");
}

// frame::decode() would have rejected this frame, but cannot see into nested messages.
TEST_F(NodeActor, ExitsIfAHandlerReadsAMalformedMessage) {
  frame_builder builder{{capnp::typeId<message::Hello>(), {node_id_of("c"), {}}, node_key, {}}};
  // Puts a list where Hello has a text field.
  builder.body<message::SubmitBatch>().initRequests(1);
  world.node()->registry->deliver(builder.finish());
  world.run();
  EXPECT_TRUE(exit_reason);
}

TEST_F(NodeActor, ExitsWithExceptionTextAndUnregisters) {
  deliver<message::Leave>([](auto) {});
  world.run();
  ASSERT_TRUE(exit_reason);
  EXPECT_THAT(exit_reason_text(world.system(), *exit_reason), testing::HasSubstr("bye"));
  EXPECT_EQ(world.log().matching("actor_failed").size(), 1u);
  EXPECT_FALSE(world.node()->registry->find(node_key));
  EXPECT_FALSE(deliver<message::Hello>([](auto) {}));
}

TEST_F(NodeActor, DoesNotUnregisterItsSuccessor) {
  auto successor = world.system().spawn<listener>(world.node(), trace);
  world.run();
  caf::anon_send_exit(tested, caf::exit_reason::kill);
  world.run();
  EXPECT_EQ(world.node()->registry->find(node_key), successor);
  caf::anon_send_exit(successor, caf::exit_reason::kill);
  world.run();
  EXPECT_FALSE(world.node()->registry->find(node_key));
}

// A role supervisor uses this redirection to route a replica's frames to the current role actor.
TEST_F(NodeActor, ReceivesNoFramesWhileRedirected) {
  auto& registry = *world.node()->registry;
  std::string other_trace;
  auto other = world.system().spawn<listener>(world.node(), other_trace);
  world.run();
  registry.add(node_key, tested);
  const auto send_hello = [&](const char* name) {
    EXPECT_TRUE(deliver<message::Hello>([&](auto hello) { hello.setNode(name); }));
    world.run();
  };
  registry.redirect(node_key, other);
  EXPECT_EQ(registry.find(node_key), tested) << "the original actor must stay registered";
  registry.cancel_redirect(node_key, tested);  // No effect: the redirect target is `other`.
  send_hello("a");
  registry.cancel_redirect(node_key, other);
  send_hello("b");
  EXPECT_EQ(other_trace.front(), 'a');
  EXPECT_EQ(trace.front(), 'b');
  EXPECT_EQ(other_trace.find('b'), std::string::npos);
  registry.redirect(actor_key{77}, other);
  EXPECT_FALSE(registry.find(actor_key{77})) << "a redirect must not register an actor";
  caf::anon_send_exit(other, caf::exit_reason::kill);
  world.run();
}

TEST_F(NodeActor, DropsTimersAfterExit) {
  deliver<message::Heartbeat>([](auto) {});
  world.run();
  caf::anon_send_exit(tested, caf::exit_reason::kill);
  world.advance(std::chrono::seconds{1});
  EXPECT_TRUE(world.network().sent.empty());
}

TEST(NodeContext, NamesKnownNodesAndPrintsUnknownIdsInHex) {
  manual_node world;
  EXPECT_EQ(world.node()->name_of(node_id_of("b")), "b");
  EXPECT_EQ(world.node()->name_of(node_id{0xab}), "00000000000000ab");
  EXPECT_TRUE(world.node()->has_node(node_id_of("c")));
  EXPECT_FALSE(world.node()->has_node(node_id{0xab}));
}

TEST(NodeContext, NamesARecentlyRemovedNode) {
  manual_node world;
  auto next = *world.node()->view();
  ++next.version;
  next.removed_nodes = {"x"};
  world.node()->views->publish(next);
  EXPECT_EQ(world.node()->name_of(node_id_of("x")), "x");
  EXPECT_FALSE(world.node()->has_node(node_id_of("x")));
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

// Tests how a handler reads, changes and copies its data, and what a bug in a handler causes.
#include <understudy/alone.hpp>

#include "tests/actors/entity/courier_cluster.hpp"

namespace courier {
namespace {

using namespace std::chrono_literals;

struct club : us::entity<Club> {
  using requests = us::list<Lookup, Disarm, Club, Ping, Erase>;
  static constexpr bool tolerates_repeats = true;

  void on(Lookup::Reader join) {
    edit().initFlags(1);  // From now on, read() points into the Builder.
    edit().setMembers(us::append(read().getMembers(), join.getKey()));
  }
  void on(Disarm::Reader leave) {
    edit().initFlags(1);
    edit().setMembers(us::erase_if(read().getMembers(),
                                   [&](auto each) { return each.startsWith(leave.getName()); }));
  }
  void on(Club::Reader next, Receipt::Builder bytes) {
    edit(next);
    edit(read());
    for (int i = 0; i < 10'000; ++i) bytes.setCount(bytes.getCount() + next.getMembers()[0].size());
  }
  void on(Ping::Reader ping) { send(us::ref<club>{"other"}, ping); }
  void on(Erase::Reader) {
    const auto stored = read();
    const auto edited = edit().asReader();
    erase();
    send<Club>(us::ref<club>{"other"}, stored);
    send<Club>(us::ref<club>{"other"}, edited);
  }
};

std::vector<std::string> members_of(Club::Reader state) {
  std::vector<std::string> members;
  for (const auto each : state.getMembers()) members.push_back(each);
  return members;
}

class EntityState : public testing::Test {
 protected:
  bool join(const std::string& name) {
    return it.call<Lookup>([&](auto request) { request.setKey(name); }).done();
  }
  bool leave(const std::string& prefix) {
    return it.call<Disarm>([&](auto request) { request.setName(prefix); }).done();
  }

  us::alone<club> it{"chess"};
};

TEST_F(EntityState, KeepsTheElementsOfAListAfterAnEarlierEdit) {
  for (const auto* name : {"ann", "bob", "cy"}) join(name);
  leave("bob");
  EXPECT_THAT(members_of(it.read()), testing::ElementsAre("ann", "cy"));
}

TEST_F(EntityState, GrowsToTheLimitAndCanAlwaysShrink) {
  for (const char letter : {'a', 'b', 'c'}) EXPECT_TRUE(join(std::string(5u << 20, letter)));
  EXPECT_FALSE(join(std::string(2u << 20, 'd')));
  EXPECT_TRUE(leave("b"));
  EXPECT_EQ(it.read().getMembers().size(), 2u);
}

// In a cluster, the request's budget also counts the copies that the handler makes of the list.
TEST(EntityStateInACluster, GrowsToTheLimitAndCanAlwaysShrink) {
  courier_cluster cluster{{.nodes = 1}, [] {
                            us::service clubs{"clubs"};
                            clubs.add<club>("club");
                            return us::app{.name = "clubs", .services = {clubs}};
                          }};
  auto& client = cluster.client_at("a");
  const us::ref<club> chess{"chess"};
  const auto join = [&](char letter) {
    const std::string name(5u << 20, letter);
    return client.call<Lookup>(chess, [&](auto request) { request.setKey(name); }).wait();
  };
  for (const char letter : {'a', 'b', 'c'}) EXPECT_EQ(join(letter).error_message(), "");
  EXPECT_TRUE(join('d').rejected());
  EXPECT_EQ(
      client.call<Disarm>(chess, [](auto leave) { leave.setName("b"); }).wait().error_message(),
      "");
}

TEST_F(EntityState, StaysReadableAfterItIsErased) {
  join("ann");
  it.call<Erase>();
  EXPECT_FALSE(it.exists());
  auto other = it.probe(us::ref<club>{"other"});
  for (int i = 0; i < 2; ++i)
    EXPECT_THAT(members_of(other.expect<Club>().request()), testing::ElementsAre("ann"));
}

TEST_F(EntityState, AndMessagesAreCopiedFromReaders) {
  it.call<Club>([](auto next) { next.setMembers({"ann", "bob"}); });
  EXPECT_THAT(members_of(it.read()), testing::ElementsAre("ann", "bob"));
  it.call<Ping>([](auto ping) { ping.setNumber(7); });
  EXPECT_EQ(it.probe(us::ref<club>{"other"}).expect<Ping>().request().getNumber(), 7u);
}

TEST(Lists, HoldStructsAndNumbers) {
  capnp::MallocMessageBuilder memory;
  auto state = memory.initRoot<Club>();
  const auto now = state.asReader();
  state.setPongs(us::append(now.getPongs(), [](auto pong) { pong.setNode("a"); }));
  state.setPongs(us::append(now.getPongs(), now.getPongs()[0]));
  ASSERT_EQ(now.getPongs().size(), 2u);
  EXPECT_EQ(now.getPongs()[1].getNode(), "a");
  state.setPongs(us::erase_if(now.getPongs(), [](auto) { return true; }));
  EXPECT_EQ(now.getPongs().size(), 0u);

  const auto flags = us::append(us::append(now.getFlags(), false), true);
  state.setFlags(us::erase_if(flags, [](bool flag) { return !flag; }));
  ASSERT_EQ(now.getFlags().size(), 1u);
  EXPECT_TRUE(now.getFlags()[0]);
}

// A Pong is a Ping with a further field.
TEST(Lists, KeepTheFieldsOfANewerSchema) {
  capnp::MallocMessageBuilder memory;
  auto root = memory.getRoot<capnp::AnyPointer>();
  root.initAs<capnp::List<Pong>>(1)[0].setNode("a");
  const auto older = root.asReader().getAs<capnp::List<Ping>>();
  root.setAs<capnp::List<Ping>>(us::append(older, [](auto) {}));
  EXPECT_EQ(root.getAs<capnp::List<Pong>>()[0].getNode().asReader(), "a");
}

us::app club_app() {
  auto application = courier_app();
  application.services[0].add<club>("club").every(
      100ms, [](us::records<Pong>&) { throw std::out_of_range{"secret of the task"}; });
  application.services[0].last_write_wins<Club>().last_write_wins<Pong>();
  return application;
}

class Handler : public testing::TestWithParam<us::replication_pattern> {
 protected:
  std::size_t log_count(const std::string& text) { return cluster.world().timeline().count(text); }

  courier_cluster cluster{{.seed = us::test_seed(), .replication = GetParam()}, club_app, "secret"};
};

TEST_P(Handler, ReadsItsRequestAnyNumberOfTimesThroughEveryNode) {
  for (const auto& node : cluster.nodes()) {
    const auto call = cluster.client_at(node)
                          .call<Club>(us::ref<club>{node}, [](auto in) { in.setMembers({"ann"}); })
                          .wait();
    ASSERT_TRUE(call.done()) << call.error_message();
    EXPECT_EQ(call.reply().getCount(), 30'000u);
  }
}

TEST_P(Handler, WithABugRejectsARequestAsAnInternalError) {
  const auto call = cluster.call_source<Emit>("k", [](auto emit) {
    emit.setCount(0);
    emit.setBehavior(Behavior::BUG);
  });
  EXPECT_TRUE(call.rejected() && call.reason() == us::message::Reason::INTERNAL_ERROR);
  EXPECT_THAT(call.error_message(), HasSubstr("internal error in Emit to source of courier"));
  EXPECT_THAT(call.error_message(), testing::Not(HasSubstr("secret")));
  EXPECT_EQ(log_count("secret index"), 1u);
}

TEST_P(Handler, WithABugIsReportedForMessagesTimersAndPeriodicTasks) {
  cluster.emit("k", "to", Behavior::BUG);
  cluster.arm("k", 10, "", Behavior::BUG);
  cluster.advance(2s);
  const auto sender = cluster.state<source>("k");
  EXPECT_GE(sender.getBugs(), 1u);
  EXPECT_THAT(sender.getLastError().cStr(), testing::Not(HasSubstr("secret")));
  EXPECT_EQ(cluster.dead_letter_count(), 1u);
  for (const std::string handler : {"Item to sink", "Ring to source", "periodic task"})
    EXPECT_GE(log_count("handler=" + handler + " of courier"), 1u) << handler;
  EXPECT_LE(log_count("secret of the task"), cluster.nodes().size());
}

INSTANTIATE_TEST_SUITE_P(Patterns, Handler,
                         testing::Values(us::replication_pattern::leader_follower,
                                         us::replication_pattern::leader_leader,
                                         us::replication_pattern::leaderless));

TEST(DeadLetterEvents, NameOrCountEveryDeadLetter) {
  courier_cluster cluster;
  cluster.call_source<Emit>("k", [](auto emit) {
    emit.setTo("to");
    emit.setAsNote(true);
    emit.setBehavior(Behavior::REJECT);
    emit.setCount(20);
  });
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.world().timeline().count("became the dead letter"), 8u);
  EXPECT_TRUE(cluster.has_logged("has 12 more new dead letters"));
}

}  // namespace
}  // namespace courier

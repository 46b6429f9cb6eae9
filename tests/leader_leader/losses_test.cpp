// Requests whose effect is gone since another leader wrote the same record unseen.
#include "runtime/simulation/ports/sim_disk.hpp"
#include "runtime/storage/loss_journal/conflict_list.hpp"
#include "runtime/storage/loss_journal/loss_files.hpp"
#include "tests/leader_leader/cluster_fixture.hpp"

#include "tests/crdt/merges.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// The counter's requests over a record that declares no merge.
service plain_counter() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder reply) {
        kept.edit().setAmount(kept.read().getAmount() + add.getAmount());
        reply.setValue(kept.read().getAmount());
      });
  s.on<counter::Get, counter::Total>(
      [](counter::Get::Reader get) { return get.getName(); },
      [](record<counter::Add>& kept, counter::Get::Reader, counter::Total::Builder reply) {
        kept.read_only();
        reply.setValue(kept.read().getAmount());
      });
  return s;
}

std::vector<loss> losses_at(simulated_cluster& cluster, const std::string& node) {
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(node).disk()));
  std::vector<loss> all;
  const auto read = read_loss_files(
      *disk, "counter/leaders/losses",
      {[&](loss what) { all.push_back(std::move(what)); }, [](const loss_update&) {}});
  EXPECT_TRUE(read) << node;
  return all;
}

/// Of the loser's node, with the request as it was.
void expect_one_of(simulated_cluster& cluster, const std::string& node, std::size_t count) {
  const auto all = losses_at(cluster, node);
  ASSERT_EQ(all.size(), count) << node;
  for (const auto& each : all) {
    EXPECT_EQ(each.origin_node, node);
    ASSERT_FALSE(each.body.empty());
    capnp::FlatArrayMessageReader body{as_words(each.body)};
    EXPECT_EQ(body.getRoot<counter::Add>().getName(), "x");
  }
}

// {a} | {b, c}, both sides add to x: the older side's additions are noted at the node that took
// them, each once, also when that node restarts.
TEST(LeaderLeaderLosses, EachRequestThatIsLostIsNotedOnce) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 100);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  for (int i = 0; i < 3; ++i) add_now(cluster, "a", "x", 1);
  cluster.advance(1s);
  for (int i = 0; i < 2; ++i) add_now(cluster, "b", "x", 10);
  cluster.advance(3s);
  expect_one_of(cluster, "a", 0);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(value_at(cluster, "c", "x"), 120) << "b wrote last";
  cluster.advance(5s);
  expect_one_of(cluster, "a", 3);
  expect_one_of(cluster, "b", 0);
  cluster.node("a").restart();
  cluster.advance(5s);
  expect_one_of(cluster, "a", 3);
}

// The same where the record says that it merges: everything is added, and nothing is lost.
TEST(LeaderLeaderLosses, ACounterLosesNothing) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 100);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  for (int i = 0; i < 3; ++i) add_now(cluster, "a", "x", 1);
  for (int i = 0; i < 2; ++i) add_now(cluster, "b", "x", 10);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 123);
  cluster.advance(5s);
  for (const auto* node : {"a", "b", "c"}) expect_one_of(cluster, node, 0);
}

// {a} | {b}, and c is away: nobody knows yet what c has seen.
TEST(LeaderLeaderLosses, ARecordIsListedAsContestedUntilAllAreThere) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  const auto listed = [&] {
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node("a").disk()));
    return *read_conflict_list(*disk, "counter/leaders/losses");
  };
  cluster.node("c").crash();
  cluster.network().split({"a"}, {"b"});
  for (const auto* node : {"a", "b"}) add_now(cluster, node, "x");
  cluster.network().heal();
  cluster.advance(10s);
  EXPECT_EQ(listed().unresolved_count, 1u);
  ASSERT_EQ(listed().records.size(), 1u);
  EXPECT_TRUE(listed().records[0].unresolved);
  cluster.node("c").start();
  cluster.advance(10s);
  EXPECT_EQ(listed().unresolved_count, 0u);
  ASSERT_EQ(listed().records.size(), 1u);
  EXPECT_FALSE(listed().records[0].unresolved);
  for (const auto* node : {"c", "a"}) cluster.node(node).crash();
  cluster.node("a").start();
  cluster.advance(10s);
  EXPECT_EQ(listed().unresolved_count, 0u) << "it was decided before the restart";
  cluster.node("a").restart();
  cluster.advance(10s);
  EXPECT_EQ(listed().unresolved_count, 0u);
}

// {a, b} | {c}: a writes more than logs keep, so c gets all records. Of x c's requests have no
// effect; of y a's, which no log has any more: only its version tells of it.
TEST(LeaderLeaderLosses, AreListedThoughLogsDoNotReachBack) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"c"});
  cluster.advance(1s);
  for (int i = 0; i < 3; ++i) add_now(cluster, "c", "x");
  add_now(cluster, "a", "y");
  cluster.advance(1s);
  add_now(cluster, "a", "x");
  add_now(cluster, "c", "y");
  for (int i = 0; i < 400; ++i) add_now(cluster, "a", std::to_string(i) + std::string(2000, '.'));
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster, 20s));
  cluster.advance(5s);
  expect_one_of(cluster, "c", 3);
  expect_one_of(cluster, "b", 0);
  const auto of_a = losses_at(cluster, "a");
  ASSERT_EQ(of_a.size(), 1u);
  EXPECT_TRUE(of_a[0].keys.at(0).ends_with("y"));
  EXPECT_TRUE(of_a[0].body.empty());
}

/// {a, b} | {c}: c adds to x, and its log is damaged before others have that.
void damage_what_c_alone_has(simulated_cluster& cluster, int additions) {
  for (int i = 0; i < additions; ++i) add_now(cluster, "c", "x");
  cluster.node("c").crash();
  damage_log(cluster, "c");
  cluster.network().heal();
}

// Of c's twenty additions some of the first cannot be read, and all later ones build on them.
TEST(LeaderLeaderLosses, WhatBuildsOnADamagedEntryIsListed) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"c"});
  damage_what_c_alone_has(cluster, 20);
  cluster.node("b").crash();
  cluster.node("c").start();
  cluster.advance(5s);
  expect_one_of(cluster, "c", 0);
  cluster.node("b").start();
  cluster.advance(5s);
  const auto listed = losses_at(cluster, "c").size();
  EXPECT_GT(listed, 10u);
  EXPECT_LT(listed, 20u);
  cluster.node("c").restart();
  cluster.advance(5s);
  expect_one_of(cluster, "c", listed);
  EXPECT_LT(value_at(cluster, "a", "x"), 5) << "what comes before the damage";
}

// The same while c's disk has no space for the loss journal: they are listed once it has.
TEST(LeaderLeaderLosses, WhatCannotBeListedNowIsListedLater) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"c"});
  damage_what_c_alone_has(cluster, 20);
  cluster.node("b").crash();
  cluster.node("c").start();
  cluster.advance(5s);
  auto& disk = cluster.node("c").disk();
  disk.capacity(disk.used_bytes());
  cluster.node("b").start();
  cluster.advance(5s);
  expect_one_of(cluster, "c", 0);
  disk.heal();
  cluster.advance(15s);
  EXPECT_GT(losses_at(cluster, "c").size(), 10u);
}

// c's additions come back when all others have had a's for long: whoever wrote last wins, and the
// other one's requests are listed, each once.
TEST(LeaderLeaderLosses, WhatComesBackLateIsComparedWithWhatEverybodyHas) {
  for (const bool c_is_newer : {false, true}) {
    simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    cluster.advance(1s);
    const auto a_writes = [&] {
      for (int i = 0; i < 3; ++i) add_now(cluster, "a", "x", 10);
      cluster.advance(1s);
    };
    if (c_is_newer) a_writes();
    damage_what_c_alone_has(cluster, 2);
    cluster.advance(1s);
    if (!c_is_newer) a_writes();
    cluster.node("c").start();
    ASSERT_TRUE(all_lead(cluster));
    cluster.advance(5s);
    EXPECT_EQ(value_at(cluster, "b", "x"), c_is_newer ? 2 : 30);
    expect_one_of(cluster, "a", c_is_newer ? 3 : 0);
    expect_one_of(cluster, "b", 0);
    expect_one_of(cluster, "c", c_is_newer ? 0 : 2);
  }
}

/// A request changes two records.
service pairs() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](records<counter::Add>& all, counter::Add::Reader add, counter::Total::Builder) {
        for (const auto* key : {"one", "other"}) all[key].edit().setAmount(add.getAmount());
      });
  return s;
}

// {a} | {b, c}: one request of a has lost both of its records.
TEST(LeaderLeaderLosses, ARequestThatLostSeveralRecordsIsListedOnceWithAll) {
  simulated_cluster cluster{leaders(3, test_seed()), pairs};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  add_now(cluster, "a", "x", 1);
  cluster.advance(1s);
  add_now(cluster, "b", "x", 2);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  cluster.advance(5s);
  const auto all = losses_at(cluster, "a");
  ASSERT_EQ(all.size(), 1u);
  EXPECT_EQ(all[0].keys.size(), 2u);
}

/// A request sets the title of an article, or its author if the amount is negative.
service articles() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<merges::Article>& kept, counter::Add::Reader add, counter::Total::Builder) {
        const auto text = std::to_string(add.getAmount());
        if (add.getAmount() < 0)
          kept.edit().setAuthor(text);
        else
          kept.edit().setTitle(text);
      });
  return s;
}

// {a} | {b, c}: both sides set the title, and a the author: that stays.
TEST(LeaderLeaderLosses, AFieldThatIsLostIsListed) {
  simulated_cluster cluster{leaders(3, test_seed()), articles};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 1);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  add_now(cluster, "a", "x", 2);
  add_now(cluster, "a", "x", -2);
  cluster.advance(1s);
  add_now(cluster, "b", "x", 3);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  cluster.advance(5s);
  expect_one_of(cluster, "a", 1);
  expect_one_of(cluster, "b", 0);
}

}  // namespace
}  // namespace understudy

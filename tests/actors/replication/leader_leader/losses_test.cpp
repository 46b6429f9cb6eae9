// Tests the loss journal under leader-leader replication. The notation {a} | {b, c} describes a
// network partition.
#include "actors/node/program.hpp"
#include "actors/replication/losses/conflict_list.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

#include "tests/actors/replication/multi_writer/crdt/merges.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

/// Returns a counter service whose record has no merge annotation, so concurrent additions
/// conflict. The text after a space in the name of an addition is padding.
service plain_counter() {
  service s{"counter"};
  s.last_write_wins<counter::Add>();
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) {
        const std::string name = add.getName();
        return name.substr(0, name.find(' '));
      },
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
      {[&](loss item) { all.push_back(std::move(item)); }, [](const loss_update&) {}});
  EXPECT_TRUE(read) << node;
  return all;
}

/// Expects `count` losses in the journal of `node`, each with the node's original request for x.
void expect_losses(simulated_cluster& cluster, const std::string& node, std::size_t count) {
  const auto all = losses_at(cluster, node);
  ASSERT_EQ(all.size(), count) << node;
  for (const auto& each : all) {
    EXPECT_EQ(each.origin_node, node);
    ASSERT_FALSE(each.body.empty());
    capnp::FlatArrayMessageReader body{as_words(each.body)};
    EXPECT_EQ(body.getRoot<counter::Add>().getName(), "x");
  }
}

// {a} | {b, c}, and both sides add to x. Node a wrote earlier, so a journals each of its additions
// once, even across a restart.
TEST(LeaderLeaderLosses, EachLostRequestIsListedOnce) {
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
  expect_losses(cluster, "a", 0);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(value_at(cluster, "c", "x"), 120) << "b wrote last";
  cluster.advance(5s);
  expect_losses(cluster, "a", 3);
  expect_losses(cluster, "b", 0);
  cluster.node("a").restart();
  cluster.advance(5s);
  expect_losses(cluster, "a", 3);
}

// Concurrent additions to a CRDT counter are summed, so no write is lost.
TEST(LeaderLeaderLosses, ACounterLosesNothing) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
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
  for (const auto* node : {"a", "b", "c"}) expect_losses(cluster, node, 0);
}

/// Returns a service whose additions count in `reads`, which merges, and lengthen `title`, which
/// does not. Get replies with the additions that the title lacks.
service half_annotated_counter() {
  service s{"counter"};
  const auto name_of = [](auto request) { return request.getName(); };
  s.on<counter::Add, counter::Total>(
      name_of, [](record<merges::Article>& kept, counter::Add::Reader, counter::Total::Builder) {
        kept.edit().setReads(kept.read().getReads() + 1);
        kept.edit().setTitle(std::string{kept.read().getTitle()} + "+");
      });
  s.on<counter::Get, counter::Total>(
      name_of,
      [](record<merges::Article>& kept, counter::Get::Reader, counter::Total::Builder reply) {
        kept.read_only();
        reply.setValue(kept.read().getReads() - std::ssize(kept.read().getTitle()));
      });
  return s;
}

TEST(LeaderLeaderLosses, EachLostChangeOfAFieldIsListed) {
  simulated_cluster cluster{leaders(3, test_seed()), half_annotated_counter};
  ASSERT_TRUE(all_lead(cluster));
  for (int round = 0; round < 20; ++round) {
    for (const auto& node : cluster.nodes()) (void)add(cluster, node, "x");
    cluster.advance(round % 4 * 10ms);
  }
  cluster.advance(10s);

  std::int64_t listed = 0;
  for (const auto& node : cluster.nodes()) listed += std::ssize(losses_at(cluster, node));
  EXPECT_GT(listed, 20);
  EXPECT_EQ(listed, value_at(cluster, "a", "x"));
  for (const auto& node : cluster.nodes())
    for (const auto& each : losses_at(cluster, node))
      EXPECT_TRUE(each.is_partial) << "a replay would repeat the increment";
}

// {a} | {b}, and c is down. The conflict cannot be decided, because c may have unknown writes.
TEST(LeaderLeaderLosses, AConflictIsUnresolvedWhileANodeIsDown) {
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

// {a, b} | {c}. Node a writes more than the log retains, so c needs a snapshot. Node c loses three
// writes to x. Node a loses a write to y, which is compacted and remains only as a sibling.
TEST(LeaderLeaderLosses, LossesAreListedAfterLogCompaction) {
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
  expect_losses(cluster, "c", 3);
  expect_losses(cluster, "b", 0);
  const auto of_a = losses_at(cluster, "a");
  ASSERT_EQ(of_a.size(), 1u);
  EXPECT_TRUE(of_a[0].keys.at(0).ends_with("y"));
  EXPECT_TRUE(of_a[0].body.empty());
}

/// Writes more at `node` than a log retains.
void overflow_log(simulated_cluster& cluster, const std::string& node) {
  for (int i = 0; i < 100; ++i) {
    add_now(cluster, node, "filler" + std::string(8000, '.'));
    cluster.advance(10ms);
  }
}

// Node a returns after a long absence and writes x. Node b builds on that write before a has
// installed a snapshot, so a never receives b's write as an entry of its own log.
TEST(LeaderLeaderLosses, AWriteThatASnapshotBuildsOnIsNotListed) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  overflow_log(cluster, "b");
  add_now(cluster, "a", "x", 1);
  cluster.network().heal();
  while (value_at(cluster, "b", "x") == 0) cluster.advance(5ms);
  add_now(cluster, "b", "x", 10);
  ASSERT_TRUE(agree(cluster, 20s));
  cluster.advance(5s);
  EXPECT_EQ(value_at(cluster, "a", "x"), 11);
  expect_losses(cluster, "a", 0);
}

// As above, but b's next write builds on b's own newer version. The snapshot has no trace of a's
// writes.
TEST(LeaderLeaderLosses, WritesThatASnapshotHasDiscardedAreListed) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  for (const auto* name : {"x", "x", "marker"}) add_now(cluster, "a", name);
  cluster.advance(1s);
  add_now(cluster, "b", "x", 10);
  overflow_log(cluster, "b");
  cluster.network().heal();
  while (value_at(cluster, "b", "marker") == 0) cluster.advance(5ms);
  add_now(cluster, "b", "x", 10);
  ASSERT_TRUE(agree(cluster, 20s));
  cluster.advance(5s);
  EXPECT_EQ(value_at(cluster, "a", "x"), 20);
  expect_losses(cluster, "a", 2);
}

// The conflict stays unresolved while c is down. Meanwhile, the log is compacted.
TEST(LeaderLeaderLosses, AnUnresolvedConflictSurvivesCompactionAndRestart) {
  for (const bool overwritten : {false, true})
    for (const bool restarted : {false, true}) {
      SCOPED_TRACE(testing::Message{} << "overwritten " << overwritten << ", restarted "
                                      << restarted);
      simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
      ASSERT_TRUE(all_lead(cluster));
      cluster.node("c").crash();
      cluster.network().split({"a"}, {"b"});
      add_now(cluster, "a", "x", 1);
      cluster.advance(1s);
      add_now(cluster, "b", "x", 10);
      cluster.network().heal();
      cluster.advance(2s);
      for (int i = 0; overwritten && i < 3; ++i) add_now(cluster, "b", "x", 10);
      overflow_log(cluster, "b");
      cluster.advance(1s);
      if (restarted) cluster.node("a").restart();
      cluster.advance(2s);
      cluster.node("c").start();
      cluster.advance(10s);
      expect_losses(cluster, "a", 1);
      expect_losses(cluster, "b", 0);
    }
}

/// Three leaders with little memory, whose logs retain all writes of a test. Node c is down, so
/// that no conflict can be decided, and the network is split into {a} | {b}.
class LargeConflicts : public testing::Test {
 protected:
  static constexpr std::size_t memory_bytes = 64u << 20;
  static constexpr std::size_t histories_bytes = memory_bytes / 32;
  static constexpr std::size_t request_bytes = 32u << 10;
  static constexpr std::size_t fitting_requests = histories_bytes / request_bytes;

  void SetUp() override {
    ASSERT_TRUE(all_lead(cluster));
    cluster.node("c").crash();
    cluster.network().split({"a"}, {"b"});
  }

  /// Adds to `name` at node a, with a request of about `request_bytes`.
  void add_large(const std::string& name) {
    add_now(cluster, "a", name + " " + std::string(request_bytes, '.'));
  }

  /// Returns the size of the undecided histories of node a. A restart saves them, if the writes
  /// take more than half of the log's retention.
  std::size_t checkpoint_bytes() {
    cluster.node("a").restart();
    cluster.advance(10s);
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node("a").disk()));
    auto saved = read_whole_file(*disk, "counter/leaders/losses/unresolved", memory_bytes);
    EXPECT_TRUE(saved);
    return saved ? saved->size() : 0;
  }

  simulated_cluster cluster{options(), program(), "counter"};

 private:
  struct small_machine final : memory_probe {
    memory_sample sample() override { return {.limit = memory_bytes}; }
  };

  static cluster_options options() {
    auto made = leaders(3, test_seed());
    made.configure = [](cluster_config& config) { config.log.retain_bytes = 5 * histories_bytes; };
    return made;
  }

  static node_program program() {
    return [](caf::actor_system& system, const starting_node_ptr& node) {
      node->memory = std::make_shared<memory_limit>(node->name, std::make_shared<small_machine>());
      const app counters{.name = "counter", .services = {plain_counter()}};
      return make_program(counters, simulated_config("counter", options()))(system, node);
    };
  }
};

// The histories once took up to 64 MiB on any node, and their checkpoint twice as much again.
TEST_F(LargeConflicts, StayWithinTheirShareOfMemoryAndAreAllListed) {
  constexpr auto records = 3 * fitting_requests;
  for (std::size_t i = 0; i < records; ++i) add_large(std::to_string(i));
  cluster.advance(1s);
  for (std::size_t i = 0; i < records; ++i) add_now(cluster, "b", std::to_string(i));
  cluster.network().heal();
  cluster.advance(5s);
  EXPECT_LT(checkpoint_bytes(), histories_bytes + request_bytes);

  cluster.node("c").start();
  cluster.advance(15s);
  const auto lost = losses_at(cluster, "a");
  EXPECT_EQ(lost.size(), records);
  for (const auto& each : lost) EXPECT_GT(each.body.size(), request_bytes);
}

TEST_F(LargeConflicts, OfOneRecordAreListedWithoutTheRequestsThatDoNotFit) {
  constexpr auto writes = 2 * fitting_requests;
  for (std::size_t i = 0; i < writes; ++i) add_large("x");
  cluster.advance(1s);
  add_now(cluster, "b", "x");
  cluster.network().heal();
  cluster.node("c").start();
  cluster.advance(15s);

  const auto lost = losses_at(cluster, "a");
  EXPECT_EQ(lost.size(), writes);
  const auto has_request = [](const loss& each) { return !each.body.empty(); };
  EXPECT_EQ(std::ranges::count_if(lost, has_request), std::ptrdiff_t{fitting_requests});
}

/// Adds to x at the isolated node c, then corrupts c's log and heals the network.
void damage_unreplicated_entries(simulated_cluster& cluster, int additions) {
  for (int i = 0; i < additions; ++i) add_now(cluster, "c", "x");
  cluster.node("c").crash();
  damage_log(cluster, "c");
  cluster.network().heal();
}

// Some of the first additions are unreadable, and all later additions depend on the unreadable
// entries.
TEST(LeaderLeaderLosses, WritesThatDependOnADamagedEntryAreListed) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"c"});
  damage_unreplicated_entries(cluster, 20);
  cluster.node("b").crash();
  cluster.node("c").start();
  cluster.advance(5s);
  expect_losses(cluster, "c", 0);
  cluster.node("b").start();
  cluster.advance(5s);
  const auto listed = losses_at(cluster, "c").size();
  EXPECT_GT(listed, 10u);
  EXPECT_LT(listed, 20u);
  cluster.node("c").restart();
  cluster.advance(5s);
  expect_losses(cluster, "c", listed);
  EXPECT_LT(value_at(cluster, "a", "x"), 5) << "only the entries before the damage survive";
}

// The salvage cannot journal the losses while c's disk is full, and retries later.
TEST(LeaderLeaderLosses, AFailedJournalWriteIsRetried) {
  simulated_cluster cluster{leaders(3, test_seed()), plain_counter};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"c"});
  damage_unreplicated_entries(cluster, 20);
  cluster.node("b").crash();
  cluster.node("c").start();
  cluster.advance(5s);
  auto& disk = cluster.node("c").disk();
  disk.capacity(disk.used_bytes());
  cluster.node("b").start();
  cluster.advance(5s);
  expect_losses(cluster, "c", 0);
  disk.heal();
  cluster.advance(15s);
  EXPECT_GT(losses_at(cluster, "c").size(), 10u);
}

// The salvage recovers c's additions long after a's additions became stable. The later writer wins,
// and the other writer journals each request once.
TEST(LeaderLeaderLosses, SalvagedWritesConflictWithStableWrites) {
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
    damage_unreplicated_entries(cluster, 2);
    cluster.advance(1s);
    if (!c_is_newer) a_writes();
    cluster.node("c").start();
    ASSERT_TRUE(all_lead(cluster));
    cluster.advance(5s);
    EXPECT_EQ(value_at(cluster, "b", "x"), c_is_newer ? 2 : 30);
    expect_losses(cluster, "a", c_is_newer ? 3 : 0);
    expect_losses(cluster, "b", 0);
    expect_losses(cluster, "c", c_is_newer ? 0 : 2);
  }
}

/// Returns a service in which each request changes two records.
service pairs() {
  service s{"counter"};
  s.last_write_wins<counter::Add>();
  s.on<counter::Add, counter::Total>(
      [](records<counter::Add>& all, counter::Add::Reader add, counter::Total::Builder) {
        for (const auto* key : {"one", "other"}) all[key].edit().setAmount(add.getAmount());
      });
  return s;
}

// {a} | {b, c}. One request of node a loses both of its records.
TEST(LeaderLeaderLosses, ARequestThatLostSeveralRecordsIsListedOnceWithAllKeys) {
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
  EXPECT_FALSE(all[0].is_partial);
}

/// Returns a service that sets the title of an article, or the author if the amount is negative. An
/// amount of 0 sets both fields.
service articles() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<merges::Article>& kept, counter::Add::Reader add, counter::Total::Builder) {
        const auto text = std::to_string(add.getAmount());
        if (add.getAmount() <= 0) kept.edit().setAuthor(text);
        if (add.getAmount() >= 0) kept.edit().setTitle(text);
      });
  return s;
}

// {a} | {b, c}. Both sides set the title. Only node a sets the author, so that write survives.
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
  expect_losses(cluster, "a", 1);
  expect_losses(cluster, "b", 0);
  EXPECT_FALSE(losses_at(cluster, "a").at(0).is_partial);
}

TEST(LeaderLeaderLosses, ARequestThatSetSeveralFieldsAndLostOneIsListed) {
  simulated_cluster cluster{leaders(3, test_seed()), articles};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 1);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  add_now(cluster, "a", "x", 0);
  cluster.advance(1s);
  add_now(cluster, "b", "x", 3);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  cluster.advance(5s);
  expect_losses(cluster, "a", 1);
  EXPECT_TRUE(losses_at(cluster, "a").at(0).is_partial);
}

/// Returns a service that deletes an article for the amount 0, sets its title for a negative
/// amount, and counts any other amount.
service erasable_articles() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<merges::Article>& kept, counter::Add::Reader add, counter::Total::Builder) {
        if (add.getAmount() == 0) return kept.erase();
        if (add.getAmount() < 0) return kept.edit().setTitle("a title");
        kept.edit().setReads(kept.read().getReads() + add.getAmount());
      });
  return s;
}

// {a} | {b, c}. Node b counts, and node a deletes. That delete is lost only if the title comes
// back.
TEST(LeaderLeaderLosses, ADeleteIsListedIfAnIncrementBringsTheFieldsBack) {
  simulated_cluster cluster{leaders(3, test_seed()), erasable_articles};
  ASSERT_TRUE(all_lead(cluster));
  for (const auto* name : {"x", "deleted at both"}) add_now(cluster, "a", name, -1);
  add_now(cluster, "a", "untitled", 5);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  for (const auto* name : {"x", "deleted at both", "untitled"}) {
    add_now(cluster, "b", name, 1);
    cluster.advance(10ms);
    add_now(cluster, "a", name, 0);
  }
  add_now(cluster, "b", "deleted at both", 0);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  cluster.advance(5s);
  expect_losses(cluster, "a", 1);
  expect_losses(cluster, "b", 0);
}

/// Returns a service that removes the only tally of a poll for the amount 0, labels it for a
/// negative amount, and counts any other amount in it.
service polls() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<merges::Poll>& kept, counter::Add::Reader add, counter::Total::Builder) {
        if (add.getAmount() == 0) return (void)kept.edit().initTallies(0);
        if (kept.read().getTallies().size() == 0) kept.edit().initTallies(1)[0].setName("yes");
        auto tally = kept.edit().getTallies()[0];
        if (add.getAmount() < 0) return tally.setLabel("a label");
        tally.setVotes(tally.getVotes() + add.getAmount());
      });
  return s;
}

// {a} | {b, c}. Node a removes the entry of a map, which node b labels or counts in.
TEST(LeaderLeaderLosses, ARemovalOfAnEntryIsListedIfTheEntryComesBack) {
  simulated_cluster cluster{leaders(3, test_seed()), polls};
  ASSERT_TRUE(all_lead(cluster));
  const std::vector<std::string> names{"labelled", "counted", "removed at both", "untouched"};
  for (const auto& name : names) add_now(cluster, "a", name, 5);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  for (const auto& name : names) add_now(cluster, "a", name, 0);
  add_now(cluster, "b", "labelled", -1);
  add_now(cluster, "b", "counted", 1);
  for (const auto amount : {1, 0}) add_now(cluster, "b", "removed at both", amount);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  cluster.advance(5s);
  const auto lost = losses_at(cluster, "a");
  ASSERT_EQ(lost.size(), 2u);
  EXPECT_TRUE(lost[0].keys.at(0).ends_with("labelled"));
  EXPECT_TRUE(lost[1].keys.at(0).ends_with("counted"));
  expect_losses(cluster, "b", 0);
}

TEST(LeaderLeaderLosses, ASiblingThatAHandlerMustResolveIsNotListed) {
  const auto with_siblings = [] {
    service s{"counter"};
    s.on<counter::Add, counter::Total>(
        [](counter::Add::Reader add) { return add.getName(); },
        [](record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder) {
          kept.reset().setAmount(add.getAmount());
        });
    return s;
  };
  auto options = leaders(3, test_seed());
  options.conflicts = conflict_policy::siblings;
  simulated_cluster cluster{options, with_siblings};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  for (const auto* node : {"a", "b"}) add_now(cluster, node, "x");
  cluster.network().heal();
  cluster.advance(5s);
  for (const auto* node : {"a", "b"}) expect_losses(cluster, node, 0);
}

}  // namespace
}  // namespace understudy::leader_leader

// Tests the resolution of concurrent writes to one record: by a CRDT type in the schema, by the
// service's merge function, or by returning siblings.
#include "actors/entity/work/stored_record.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"
#include "tests/support/record_tags.hpp"

#include <gmock/gmock.h>

#include "messages/snapshot.capnp.h"
#include "tests/support/record_tags.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

using texts = std::vector<capnp::Text::Reader>;

void tag(simulated_cluster& cluster, const std::string& node, const texts& add,
         const texts& remove = {}) {
  auto call = cluster.client_at(node).call<tags::Tag, tags::Item>([&](tags::Tag::Builder to) {
    to.setName("x");
    to.setAdd(kj::arrayPtr(add.data(), add.size()));
    to.setRemove(kj::arrayPtr(remove.data(), remove.size()));
  });
  ASSERT_TRUE(cluster.advance_until([&] { return call.done(); }, 10s)) << call.error_message();
}

std::string tags_at(simulated_cluster& cluster, const std::string& node) {
  auto call = cluster.client_at(node).call<tags::Look, tags::Item>(
      [](tags::Look::Builder to) { to.setName("x"); });
  (void)cluster.advance_until([&] { return call.completed(); }, 10s);
  std::string all = call.error_message();
  if (call.done())
    for (const auto each : call.reply().getTags()) all += each.cStr();
  return all;
}

// Network partition {a} | {b, c}: both sides add tags. Node b removes tags 2 and 3 while node a
// concurrently adds tag 2 again. The concurrent add wins.
TEST(LeaderLeaderMerging, SetsMergeElementByElement) {
  simulated_cluster cluster{leaders(3, test_seed()), tags_service};
  ASSERT_TRUE(all_lead(cluster));
  tag(cluster, "a", {"1", "2", "3"});
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  tag(cluster, "a", {"4"});
  tag(cluster, "a", {}, {"2"});
  tag(cluster, "a", {"2"});
  tag(cluster, "b", {"5"}, {"2", "3"});
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(tags_at(cluster, node), "1245") << node;
}

TEST(LeaderLeaderMerging, RejectsARestoredRecordThatDoesNotMatchItsSchema) {
  using message::ImportRecords;
  simulated_cluster cluster{leaders(3, test_seed()), tags_service};
  ASSERT_TRUE(all_lead(cluster));
  const auto restore = [&](const std::string& record) {
    std::string records;
    encode_record("x", record, records);
    auto call = cluster.client_at("a").call<ImportRecords, ImportRecords::Reply>(
        [&](ImportRecords::Builder to) {
          record.empty() ? to.setBegin() : to.setWrite(data_of(records));
        });
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 60s));
    return call.error_message();
  };
  ASSERT_EQ(restore(""), "");
  EXPECT_THAT(restore(entities::serialize<tags::Look>([](auto to) { to.setName("not a list"); })),
              testing::HasSubstr("does not match its schema"));
  EXPECT_EQ(restore(entities::serialize<tags::Item>([](auto to) { to.setTags({"1"}); })), "");
  EXPECT_TRUE(agree(cluster));
}

/// Returns a service in which Add stores the amount, and Get returns the siblings as the digits of
/// one number, newest first. Both handlers read the siblings, so a write resolves the conflict
/// among the siblings that the write has observed.
service digits() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder) {
        (void)kept.siblings();
        kept.reset().setAmount(add.getAmount());
      });
  s.on<counter::Get, counter::Total>(
      [](counter::Get::Reader get) { return get.getName(); },
      [](record<counter::Add>& kept, counter::Get::Reader, counter::Total::Builder reply) {
        kept.read_only();
        for (const auto each : kept.siblings())
          reply.setValue(reply.getValue() * 10 + each.getAmount());
      });
  return s;
}

/// Creates a conflict: during the network partition {a} | {b, c}, node a writes 1 and then node b
/// writes 2. Heals the partition and waits for the replicas to converge.
void write_at_both_sides(simulated_cluster& cluster) {
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  add_now(cluster, "a", "x", 1);
  cluster.advance(1s);
  add_now(cluster, "b", "x", 2);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
}

TEST(LeaderLeaderMerging, SiblingsAreReturnedUntilAWriteResolvesTheConflict) {
  auto options = leaders(3, test_seed());
  options.conflicts = conflict_policy::siblings;
  simulated_cluster cluster{options, digits};
  write_at_both_sides(cluster);
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 21) << node;
  add_now(cluster, "c", "x", 3);
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 3) << node;
}

TEST(LeaderLeaderMerging, AHandlerThatReadsOnlyTheNewestSiblingIsRejected) {
  const auto careless = [] {
    service s{"counter"};
    s.on<counter::Add, counter::Total>(
        [](counter::Add::Reader add) { return add.getName(); },
        [](record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder) {
          kept.edit().setAmount(kept.read().getAmount() + add.getAmount());
        });
    s.on<counter::Get, counter::Total>(
        [](counter::Get::Reader get) { return get.getName(); },
        [](record<counter::Add>& kept, counter::Get::Reader, counter::Total::Builder reply) {
          if (!kept.exists()) return;
          for (const auto each : kept.siblings())
            reply.setValue(reply.getValue() + each.getAmount());
        });
    return s;
  };
  auto options = leaders(3, test_seed());
  options.conflicts = conflict_policy::siblings;
  simulated_cluster cluster{options, careless};
  write_at_both_sides(cluster);
  const auto refused = add(cluster, "c", "x").wait();
  EXPECT_FALSE(refused.done());
  EXPECT_NE(refused.error_message().find("call siblings()"), std::string::npos);
  EXPECT_EQ(value_at(cluster, "c", "x"), 3);
}

TEST(LeaderLeaderMerging, AScanThatShowsOnlyTheNewestSiblingIsRejected) {
  const auto scanning = [] {
    service s{"counter"};
    s.on<counter::Add, counter::Total>(
        [](records<counter::Add>& all, counter::Add::Reader add, counter::Total::Builder) {
          if (add.getName() == "x") return all["x"].reset().setAmount(add.getAmount());
          std::vector<std::string> keys;
          (void)all.scan(0, [&](std::string_view key, auto) { keys.emplace_back(key); });
          if (add.getName() == "careful") (void)all[keys.at(0)].siblings();
        });
    return s;
  };
  auto options = leaders(3, test_seed());
  options.conflicts = conflict_policy::siblings;
  simulated_cluster cluster{options, scanning};
  write_at_both_sides(cluster);
  EXPECT_THAT(add(cluster, "c", "careless").wait().error_message(),
              testing::HasSubstr("call siblings()"));
  EXPECT_TRUE(add(cluster, "c", "careful").wait().done());
  EXPECT_THAT(add(cluster, "c", "careless", 1, {.read_only = true}).wait().error_message(),
              testing::HasSubstr("may change something"))
      << "a request that is no read is refused for that first";
}

TEST(LeaderLeaderMerging, OnlyAScanOfTheKindThatHasSiblingsIsRejected) {
  const auto two_kinds = [] {
    service s{"counter"};
    s.kind<counter::Total>("totals");
    s.on<counter::Add, counter::Total>(
        [](records<counter::Add>& all, counter::Add::Reader add, counter::Total::Builder reply) {
          if (add.getName() == "x") return all["x"].reset().setAmount(add.getAmount());
          if (add.getName() == "count") return reply.setValue(std::int64_t(all.size()));
          (void)all.scan(0, [](std::string_view, auto) {});
        });
    s.on<counter::Get, counter::Total>(
        [](records<counter::Total>& all, counter::Get::Reader, counter::Total::Builder reply) {
          (void)all.scan(0, [](std::string_view, auto) {});
          reply.setValue(7);
        });
    return s;
  };
  auto options = leaders(3, test_seed());
  options.conflicts = conflict_policy::siblings;
  simulated_cluster cluster{options, two_kinds};
  write_at_both_sides(cluster);
  EXPECT_THAT(add(cluster, "c", "scan").wait().error_message(),
              testing::HasSubstr("call siblings()"));
  EXPECT_TRUE(add(cluster, "c", "count").wait().done());
  EXPECT_EQ(value_at(cluster, "c", "x"), 7);
}

TEST(LeaderLeaderMerging, ServiceMergeFunctionCombinesAllSiblings) {
  const auto merged = [] {
    auto s = digits();
    s.merge<counter::Add>(
        [](const std::vector<counter::Add::Reader>& versions, counter::Add::Builder into) {
          for (const auto each : versions) into.setAmount(into.getAmount() + each.getAmount());
        });
    return s;
  };
  simulated_cluster cluster{leaders(3, test_seed()), merged};
  write_at_both_sides(cluster);
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 3) << node;
}

}  // namespace
}  // namespace understudy::leader_leader

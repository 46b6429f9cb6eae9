// Tests what a repeated request learns about its first attempt, with leader-follower replication.
#include "tests/actors/application/entity/backup_cluster.hpp"
#include "tests/actors/application/entity/flows.hpp"
#include "tests/support/simulated_console.hpp"

namespace courier {
namespace {

/// Counts its requests, like flows::desk, but replies at once.
struct prompt_desk : us::entity<flows::Notes> {
  using requests = us::list<flows::Ask>;

  void on(flows::Ask::Reader, flows::Notes::Builder out) {
    edit().setCount(read().getCount() + 1);
    out.setCount(read().getCount());
  }
};

/// A cluster whose partitions each hold about 100 keys, and keep a late reply for 20 s.
struct desk_cluster : backup_cluster {
  explicit desk_cluster(std::uint32_t partitions = 1)
      : backup_cluster(
            {.seed = us::test_seed(),
             .partitions = partitions,
             .configure = [](auto& config) { config.services.front().idempotency_memory = 1; }},
            [] {
              us::service desks{"desks"};
              desks.add<flows::desk>("desk").add<prompt_desk>("prompt").keep_replies(20s);
              return us::app{.name = "test", .services = {desks, record_counter_service()}};
            }) {}

  template <class Desk = prompt_desk>
  us::call_result<flows::Notes> ask(const us::submit_options& options, const char* text = "") {
    const auto fill = [text](auto request) { request.setText(text); };
    return client_at("a").template call<flows::Ask>(us::ref<Desk>{"k"}, fill, options).wait();
  }
  void flood(const std::string& end_user) {
    for (std::uint64_t key = 1; key <= 150; ++key)
      ASSERT_TRUE(ask({.idempotency_key = key, .on_behalf_of = {{end_user}}}).done());
  }
};

void expect_forgotten(const us::call_result<flows::Notes>& retry) {
  EXPECT_EQ(retry.outcome(), us::outcome_kind::unknown) << retry.error_message();
  EXPECT_TRUE(retry.forgotten());
  EXPECT_EQ(retry.http_status(), 412);
}

TEST(Retries, SurviveTheFloodOfAnotherEndUser) {
  desk_cluster cluster;
  const us::submit_options of_ann{.idempotency_key = 1, .on_behalf_of = {{"ann"}}};
  EXPECT_EQ(cluster.ask(of_ann).reply().getCount(), 1u);
  cluster.flood("bob");
  EXPECT_EQ(cluster.ask(of_ann).reply().getCount(), 1u);
  expect_forgotten(
      cluster.ask({.idempotency_key = 1, .on_behalf_of = {{"bob"}}, .retry_age_ms = 60'000}));
}

TEST(Retries, HaveAWarningWhileKeysAreEvictedEarly) {
  for (const std::uint32_t partitions : {1u, 4u}) {
    desk_cluster cluster{partitions};
    us::simulated_console console{cluster.world(),
                                  us::simulated_config("desks", {.partitions = partitions})};
    const auto names_setting = testing::HasSubstr("raise idempotency_memory");
    EXPECT_THAT(console.status(), testing::Not(names_setting));
    cluster.flood("bob");
    EXPECT_THAT(console.status(), names_setting);
    cluster.advance(16s);
    EXPECT_TRUE(cluster.ask({.idempotency_key = 151, .on_behalf_of = {{"bob"}}}).done());
    EXPECT_THAT(console.status(), testing::Not(names_setting)) << "an old key may leave";
  }
}

TEST(Retries, MayNameOtherGroups) {
  desk_cluster cluster;
  for (const us::principal& ann : {us::principal{"ann", {"staff"}}, {"ann", {"board"}}, {"ann"}})
    EXPECT_EQ(cluster.ask({.idempotency_key = 1, .on_behalf_of = ann}).reply().getCount(), 1u);
}

TEST(Retries, FollowTheRecordsOfAnOpenRequest) {
  desk_cluster cluster;
  const us::submit_options kept{.idempotency_key = 1001, .on_behalf_of = {{"ann"}}, .timeout = 1s};
  us::submit_options evicted{.idempotency_key = 1002, .on_behalf_of = {{"bob"}}, .timeout = 1s};
  EXPECT_TRUE(cluster.ask<flows::desk>(kept).accepted());
  EXPECT_TRUE(cluster.ask<flows::desk>(evicted).accepted());
  cluster.flood("bob");
  evicted.retry_age_ms = 60'000;
  EXPECT_TRUE(cluster.ask<flows::desk>(evicted).accepted());
  EXPECT_EQ(cluster.ask<flows::desk>(evicted, "another").http_status(), 400);
  ASSERT_TRUE(cluster.client_at("a").call<flows::Release>(us::ref<flows::desk>{"k"}).wait().done());
  for (const auto& each : {kept, evicted}) EXPECT_TRUE(cluster.ask<flows::desk>(each).done());
  cluster.advance(25s);
  for (const auto& each : {kept, evicted}) expect_forgotten(cluster.ask<flows::desk>(each));
  EXPECT_EQ(cluster.state<flows::desk>("k").getCount(), 2u);
}

TEST(Retries, AreUnknownAfterARestore) {
  std::string file;
  {
    desk_cluster old;
    EXPECT_TRUE(old.ask({.idempotency_key = 1}).done());
    EXPECT_TRUE(old.ask<flows::desk>({.idempotency_key = 2, .timeout = 1s}).accepted());
    file = *old.backup();
  }
  desk_cluster larger{2};
  ASSERT_EQ(larger.restore(file), "");
  for (const auto& name : larger.nodes()) larger.node(name).crash();
  for (const auto& name : larger.nodes()) larger.node(name).start();
  larger.advance(10s);
  expect_forgotten(larger.ask({.idempotency_key = 1, .retry_age_ms = 60'000}));
  EXPECT_TRUE(larger.ask<flows::desk>({.idempotency_key = 2, .timeout = 1s, .retry_age_ms = 60'000})
                  .accepted());
  EXPECT_EQ(larger.ask({.idempotency_key = 3, .retry_age_ms = 1}).reply().getCount(), 2u)
      << "a request that began after the restore runs";
}

}  // namespace
}  // namespace courier

// Tests what a repeated request learns about its first attempt, and how long idempotency keys last.
#include "runtime/node/limits/memory_account.hpp"
#include "tests/actors/entity/backup_cluster.hpp"
#include "tests/actors/entity/flows.hpp"

namespace courier {
namespace {

/// Counts its requests, like flows::desk, but replies at once.
struct prompt_desk : us::entity<flows::Fill> {
  using requests = us::list<flows::Ask>;

  void on(flows::Ask::Reader, flows::Notes::Builder out) {
    edit().setCount(read().getCount() + 1);
    out.setCount(read().getCount());
  }
};

/// A cluster that keeps a late reply for 20 s.
struct desk_cluster : backup_cluster {
  explicit desk_cluster(std::uint32_t partitions = 1,
                        replication_pattern pattern = replication_pattern::leader_follower,
                        std::function<void(us::cluster_config&)> configure = {})
      : backup_cluster(
            {.seed = us::test_seed(),
             .partitions = partitions,
             .replication = pattern,
             .configure = std::move(configure)},
            [pattern] {
              auto desks =
                  us::has_several_writers(pattern) ? us::service{"flows"} : flows::flows_service();
              desks.add<prompt_desk>("prompt").keep_replies(20s);
              return us::app{.name = "test", .services = {desks, record_counter_service()}};
            }) {}

  template <class Desk = prompt_desk>
  us::call_result<flows::Notes> ask(const us::submit_options& options, const char* text = "") {
    const auto fill = [text](auto request) { request.setText(text); };
    return client_at("a").template call<flows::Ask>(us::ref<Desk>{"k"}, fill, options).wait();
  }
};

void expect_forgotten(const us::call_result<flows::Notes>& retry) {
  EXPECT_EQ(retry.outcome(), us::outcome_kind::unknown) << retry.error_message();
  EXPECT_EQ(retry.reason(), us::message::Reason::FORGOTTEN);
  EXPECT_EQ(retry.http_status(), 412);
}

TEST(Retries, AreRecognizedForTenMinutesAlsoAfterSnapshots) {
  desk_cluster cluster{1, replication_pattern::leader_follower, [](auto& config) {
                         config.log.snapshot_bytes = config.log.retain_bytes =
                             config.log.segment_bytes = 256u << 10;
                       }};
  cluster.node("c").crash();
  constexpr std::uint64_t keys = 3000;  // Several chunks.
  for (std::uint64_t key = 1; key <= keys; ++key)
    ASSERT_TRUE(cluster.ask({.idempotency_key = key}).done());
  cluster.node("c").start();
  cluster.advance(10s);
  for (const auto& name : cluster.nodes()) cluster.node(name).crash();
  for (const auto& name : cluster.nodes()) cluster.node(name).start();
  cluster.advance(500s);
  const auto held_by = [&](const char* name) {
    return us::memory_account_of(&*cluster.node(name).context())
        ->held(us::memory_use::idempotency_keys);
  };
  EXPECT_GT(held_by("c"), keys * 100);
  EXPECT_EQ(held_by("c"), held_by("a"));
  for (std::uint64_t key = 1; key <= keys; key += 100)
    ASSERT_EQ(cluster.ask({.idempotency_key = key}).reply().getCount(), key);
  cluster.advance(200s);
  EXPECT_EQ(held_by("c"), 0u);
  expect_forgotten(cluster.ask({.idempotency_key = 1, .retry_age_ms = 800'000}));
}

TEST(Retries, AreUnknownOnceATemporaryKeyHasExpired) {
  desk_cluster cluster;
  us::submit_options options{.idempotency_key = 1, .temporary_key_seconds = 65};
  ASSERT_TRUE(cluster.ask(options).done());
  cluster.advance(55s);
  options.retry_age_ms = 55'000;
  EXPECT_EQ(cluster.ask(options).reply().getCount(), 1u);
  cluster.advance(100s);
  options.retry_age_ms = 155'000;
  expect_forgotten(cluster.ask(options));
  EXPECT_TRUE(cluster.ask({.idempotency_key = 2, .retry_age_ms = 200'000}).done())
      << "no lasting key has expired";
}

TEST(Retries, AreUnknownAfterAStepOfTheClocks) {
  desk_cluster cluster;
  ASSERT_TRUE(cluster.ask({.idempotency_key = 1}).done());
  for (const auto& name : cluster.nodes()) cluster.node(name).clock().jump(std::chrono::hours{48});
  cluster.advance(5s);
  ASSERT_TRUE(cluster.ask({}).done());
  expect_forgotten(cluster.ask({.idempotency_key = 1, .retry_age_ms = 5000}));
  EXPECT_GT(cluster.world().timeline().count("s ahead with the clocks of most nodes"), 0u);
}

TEST(Retries, MayNameOtherGroups) {
  desk_cluster cluster;
  for (const us::principal& ann : {us::principal{"ann", {"staff"}}, {"ann", {"board"}}, {"ann"}})
    EXPECT_EQ(cluster.ask({.idempotency_key = 1, .on_behalf_of = ann}).reply().getCount(), 1u);
}

TEST(Retries, FollowTheRecordsOfAnOpenRequest) {
  desk_cluster cluster;
  const us::submit_options kept{.idempotency_key = 1001, .on_behalf_of = {{"ann"}}, .timeout = 1s};
  us::submit_options expired{.idempotency_key = 1002,
                             .on_behalf_of = {{"bob"}},
                             .timeout = 1s,
                             .temporary_key_seconds = 2};
  EXPECT_TRUE(cluster.ask<flows::desk>(kept).accepted());
  EXPECT_TRUE(cluster.ask<flows::desk>(expired).accepted());
  cluster.advance(3s);
  EXPECT_TRUE(cluster.ask({}).done());  // Lets the temporary key expire.
  expired.retry_age_ms = 60'000;
  EXPECT_TRUE(cluster.ask<flows::desk>(expired).accepted());
  EXPECT_EQ(cluster.ask<flows::desk>(expired, "another").http_status(), 400);
  ASSERT_TRUE(cluster.client_at("a").call<flows::Release>(us::ref<flows::desk>{"k"}).wait().done());
  for (const auto& each : {kept, expired}) EXPECT_TRUE(cluster.ask<flows::desk>(each).done());
  cluster.advance(25s);
  for (const auto& each : {kept, expired}) expect_forgotten(cluster.ask<flows::desk>(each));
  EXPECT_EQ(cluster.state<flows::desk>("k").getCount(), 2u);
}

TEST(Retries, AreUnknownAfterARestoreUnlessTheBackupHasTheirKey) {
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
  EXPECT_EQ(larger.ask({.idempotency_key = 1, .retry_age_ms = 60'000}).reply().getCount(), 1u);
  expect_forgotten(larger.ask({.idempotency_key = 4, .retry_age_ms = 60'000}));
  EXPECT_TRUE(larger.ask<flows::desk>({.idempotency_key = 2, .timeout = 1s, .retry_age_ms = 60'000})
                  .accepted());
  EXPECT_EQ(larger.ask({.idempotency_key = 3, .retry_age_ms = 1}).reply().getCount(), 2u)
      << "a request that began after the restore runs";
}

}  // namespace
}  // namespace courier

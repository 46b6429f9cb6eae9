// Tests the limits of one request and the rules for idempotency keys, under each replication
// pattern.
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/actors/entity/courier_cluster.hpp"
#include "tests/support/colliding_keys.hpp"

namespace courier {
namespace {

using namespace std::chrono_literals;

int sends_of_flooder = 0;

/// Sends messages until it is stopped, and ignores the exception.
struct flooder : us::entity<Club> {
  using requests = us::list<Count, Emit>;
  using messages = us::list<Ring>;
  static constexpr bool tolerates_repeats = true;

  void on(Count::Reader) { flood(); }
  void on(Emit::Reader) { timer<Ring>(10ms); }
  void on(Ring::Reader) { flood(); }

 private:
  void flood() try {
    for (sends_of_flooder = 0; sends_of_flooder < 100'000; ++sends_of_flooder)
      send<Note>(us::ref<sink>{"flooded"});
  } catch (const us::rejected&) {
  }
};

/// Counts its calls in the record `name`, and pads the record and the reply to `count` bytes.
const auto pad = [](us::record<Source>& record, Arm::Reader request, Source::Builder reply) {
  record.edit().setSent(record.read().getSent() + 1);
  record.edit().initLastError(request.getCount());
  reply.setSent(record.read().getSent());
  reply.initLastError(request.getCount());
};

struct unregistered : us::entity<Club> {
  using messages = us::list<Ring>;
  void on(Ring::Reader) {}
};

/// Makes one programming error in each handler.
struct careless : us::entity<Club> {
  using requests = us::list<Count, Emit, Add>;
  using messages = us::list<Ring>;
  static constexpr bool tolerates_repeats = true;

  void on(Count::Reader) { send<Ring>(us::ref<unregistered>{"u"}); }
  void on(Emit::Reader) { timer<Ring>(std::int64_t{30}); }
  void on(Add::Reader) { timer<Note>(1s); }
  void on(Ring::Reader) {}
};

us::service limited_service() {
  auto built = courier_service("courier");
  built.add<archive>("archive");
  built.add<careless>("careless").last_write_wins<Club>();
  built.add<flooder>("flooder");
  return built;
}

us::service padding_service() {
  us::service built{"padding"};
  built.on<Arm, Source>([](Arm::Reader request) { return request.getName(); }, pad);
  return built.last_write_wins<Source>();
}

class RequestLimits : public testing::TestWithParam<us::replication_pattern> {
 protected:
  /// Returns a cluster in which a request may take 640 KiB.
  static courier_cluster cluster_of(us::service (*make)(), std::uint32_t partitions = 1) {
    us::cluster_options options{
        .seed = us::test_seed(), .partitions = partitions, .replication = GetParam()};
    options.configure = [](us::cluster_config& config) {
      config.link.max_frame = 1u << 20;
      config.log.snapshot_bytes = 256u << 10;
      config.services.front().idempotency_age = 10s;
    };
    return courier_cluster{options,
                           [make] { return us::app{.name = "test", .services = {make()}}; }};
  }
  static us::call_result<Source> call_pad(courier_cluster& cluster, const std::string& name,
                                          unsigned bytes, const us::submit_options& options = {}) {
    const auto fill = [&](Arm::Builder request) {
      request.setName(name);
      request.setCount(bytes);
    };
    return cluster.client_at("a")
        .call<Arm, Source>(us::service_ref{"padding"}, fill, options)
        .wait();
  }
};

TEST_P(RequestLimits, StopTheSendsOfARequestAndOfATimer) {
  auto cluster = cluster_of(limited_service);
  const us::ref<flooder> target{"f"};
  EXPECT_THAT(cluster.client_at("a").call<Count>(target).wait().error_message(),
              HasSubstr("the limit is 262144"));
  EXPECT_LT(sends_of_flooder, 2000);
  ASSERT_TRUE(cluster.client_at("a").call<Emit>(target).wait().done());
  ASSERT_TRUE(cluster.arm("innocent", 10).done());
  cluster.advance(2s);
  EXPECT_TRUE(cluster.has_logged("a timer of flooder[f] became the dead letter"));
  EXPECT_GE(cluster.state<source>("innocent").getRings(), 1u);
  EXPECT_FALSE(cluster.client_at("a").read(us::ref<sink>{"flooded"}).wait().exists());
}

struct padder : us::actor {
  using requests = us::list<Arm>;
  void on(Arm::Reader request, Source::Builder reply) { reply.initLastError(request.getCount()); }
};

TEST(ActorLimits, StopAHandlerBeforeItAllocatesAHugeReply) {
  courier_cluster cluster{{}, [] {
                            auto application = courier_app();
                            application.actors = {us::on_each_node<padder>("padder")};
                            return application;
                          }};
  const auto call = [&](unsigned bytes) {
    return cluster.client_at("a")
        .call<Arm>(us::ref<padder>{"a"}, [&](auto arm) { arm.setCount(bytes); })
        .wait();
  };
  const auto stopped = call(50u << 20);
  EXPECT_THAT(stopped.error_message(), HasSubstr("request too large"));
  EXPECT_FALSE(stopped.rejected());
  EXPECT_TRUE(call(1000).done());
}

TEST_P(RequestLimits, ReportMisuseOfTheApiAsABug) {
  auto cluster = cluster_of(limited_service);
  cluster.allow_failure("careless");
  const us::ref<careless> target{"c"};
  auto& client = cluster.client_at("a");
  EXPECT_THAT(client.call<Count>(target).wait().error_message(), HasSubstr("internal error"));
  EXPECT_THAT(client.call<Emit>(target).wait().error_message(), HasSubstr("internal error"));
  EXPECT_THAT(client.call<Add>(target).wait().error_message(), HasSubstr("internal error"));
}

TEST_P(RequestLimits, CountTheChangesAndTheReplyTogether) {
  auto cluster = cluster_of(padding_service);
  EXPECT_THAT(call_pad(cluster, "k", 400'000).error_message(), HasSubstr("the limit is 655360"));
  EXPECT_EQ(call_pad(cluster, "k", 1).reply().getSent(), 1u);
}

TEST_P(RequestLimits, ScopeAnIdempotencyKeyToTheEntity) {
  auto cluster = cluster_of(limited_service, 2);
  const auto add = [&](int key, std::uint64_t amount) {
    const auto fill = [amount](auto request) { request.setAmount(amount); };
    const us::ref<sink> target{"k" + std::to_string(key)};
    return cluster.client_at("a").call<Add>(target, fill, {.idempotency_key = 7}).wait();
  };
  for (int i = 0; i < 16; ++i) {
    const auto call = add(i % 8, 5);
    ASSERT_TRUE(call.done()) << call.error_message();
    EXPECT_EQ(call.reply().getCount(), 5u);
  }
  EXPECT_THAT(add(0, 6).error_message(), HasSubstr("a different request"));
}

TEST_P(RequestLimits, ForgetAnIdempotencyKeyWithoutFurtherWrites) {
  auto cluster = cluster_of(padding_service);
  const us::submit_options keyed{.idempotency_key = 7};
  EXPECT_EQ(call_pad(cluster, "k", 1, keyed).reply().getSent(), 1u);
  cluster.advance(8s);
  EXPECT_EQ(call_pad(cluster, "k", 1, keyed).reply().getSent(), 1u);
  cluster.advance(14s);
  if (GetParam() == us::replication_pattern::leader_follower) {
    const auto retry = call_pad(cluster, "k", 1, {.idempotency_key = 7, .retry_age_ms = 22'000});
    EXPECT_THAT(retry.error_message(), HasSubstr("may have forgotten"));
    EXPECT_EQ(retry.outcome(), us::outcome_kind::unknown);
    EXPECT_TRUE(call_pad(cluster, "new", 1, {.idempotency_key = 8, .retry_age_ms = 1}).done());
  }
  EXPECT_EQ(call_pad(cluster, "k", 1, keyed).reply().getSent(), 2u);
}

TEST_P(RequestLimits, ExecuteARequestOnceEvenIfItsReplyIsTooLargeToKeep) {
  auto cluster = cluster_of(padding_service);
  const us::submit_options keyed{.idempotency_key = 7};
  EXPECT_TRUE(call_pad(cluster, "k", 200'000, keyed).done());
  const auto retry = call_pad(cluster, "k", 200'000, keyed);
  EXPECT_EQ(retry.outcome(), us::outcome_kind::unknown);
  EXPECT_THAT(retry.error_message(), HasSubstr("too large and was not kept"));
  EXPECT_EQ(call_pad(cluster, "k", 1).reply().getSent(), 2u);
  EXPECT_TRUE(call_pad(cluster, "other", 1, keyed).done()) << "other records are another scope";
}

// Raft splits the slot among the chunks of a snapshot. The other patterns bound the slot.
TEST_P(RequestLimits, KeepOneLargeSlotAcrossSnapshotsAndARestart) {
  auto cluster = cluster_of(padding_service);
  int stored = 0;
  while (stored < 60 && call_pad(cluster, us::test::colliding_key(stored), 30'000).done()) ++stored;
  EXPECT_EQ(stored, GetParam() == us::replication_pattern::leader_follower ? 60 : 44);
  cluster.advance(2s);
  for (const auto& name : cluster.nodes()) cluster.node(name).crash();
  for (const auto& name : cluster.nodes()) cluster.node(name).restart();
  ASSERT_TRUE(cluster.wait_for_leader());
  for (int i = 0; i < stored; ++i)
    EXPECT_EQ(call_pad(cluster, us::test::colliding_key(i), 1).reply().getSent(), 2u);
}

INSTANTIATE_TEST_SUITE_P(AllPatterns, RequestLimits,
                         testing::Values(us::replication_pattern::leader_follower,
                                         us::replication_pattern::leader_leader,
                                         us::replication_pattern::leaderless));

struct small_machine final : us::memory_probe {
  us::memory_sample sample() override { return {.limit = 256u << 20}; }
};

TEST(ReplyMemory, LeavesRoomOnlyForSmallRepliesWhileLargeOnesWait) {
  us::memory_limit memory{"a", std::make_shared<small_machine>()};
  EXPECT_EQ(memory.request_bytes(40u << 20), (256u << 20) / 25);
  std::vector waiting{
      us::make_frame<us::message::Reply>({}, [](auto reply) { reply.initBody(17u << 20); })};
  memory.track_replies(waiting);
  EXPECT_EQ(memory.reply_room({1}, 0), 1u << 20);
  memory.use_reply_reserve({1}, 2u << 20);
  std::vector reserved{
      us::make_frame<us::message::Reply>({}, [](auto reply) { reply.initBody(2u << 20); })};
  memory.track_replies(reserved);
  EXPECT_EQ(memory.reply_room({1}, 0), 16u << 10);
  EXPECT_EQ(memory.reply_room({1}, 16u << 20), 512u);
  EXPECT_EQ(memory.reply_room({2}, 16u << 20), 1u << 20) << "another user has a share of its own";
  reserved.clear();
  EXPECT_EQ(memory.reply_room({1}, 0), 1u << 20);
  waiting.clear();
  EXPECT_EQ(memory.reply_room({1}, 0), SIZE_MAX);
  memory.account()->fit_to(0);
  EXPECT_EQ(memory.reply_room({1}, 0), memory.account()->guaranteed());
}

}  // namespace
}  // namespace courier

// Tests that the idempotency keys of one user leave room for the keys of the others.
#include "messages/text.hpp"
#include "runtime/node/limits/key_account.hpp"
#include "tests/actors/entity/backup_cluster.hpp"
#include "tests/actors/entity/flows.hpp"
#include "tests/support/outside_call.hpp"
#include "tests/support/simulated_console.hpp"

#include <list>

#include "messages/entity.capnp.h"

namespace courier {
namespace {

/// Counts its requests, and replies with the count and 4,000 bytes more than the request's text.
struct wordy_desk : us::entity<flows::Fill> {
  using requests = us::list<flows::Ask>;

  void on(flows::Ask::Reader request, flows::Ask::Builder out) {
    edit().setCount(read().getCount() + 1);
    out.setText(std::to_string(read().getCount()) +
                std::string(4000 + request.getText().size(), ' '));
  }
};

struct wordy_cluster : courier_cluster {
  static constexpr std::size_t room_bytes = 200'000;  // For about 48 keys with their replies.

  explicit wordy_cluster(std::uint32_t partitions,
                         replication_pattern pattern = replication_pattern::leader_follower)
      : courier_cluster(
            {.seed = us::test_seed(), .partitions = partitions, .replication = pattern}, [] {
              return us::app{
                  .name = "test",
                  .services = {
                      us::service{"desks"}.add<wordy_desk>("desk").last_write_wins<flows::Fill>()}};
            }) {
    advance(3s);
  }

  /// Lets other partitions take all of the share of `name` but `room_bytes`.
  void crowd(const std::string& name) {
    auto& others = claims.emplace_back(&*node(name).context(), us::memory_use::idempotency_keys);
    others.set(others.limit() - others.limit() / 16 - room_bytes);
    advance(1s);
  }

  /// Sends a write of `user` to the desk that has the number of the idempotency key.
  us::call_result<flows::Ask> send(const std::string& user, const us::submit_options& options,
                                   const std::optional<std::string>& end_user = {}) {
    const auto key = std::to_string(options.idempotency_key);
    const auto fill = [&](us::message::Invoke::Builder call) {
      call.setEntity("desk");
      call.setKey(us::data_of(key));
      call.setType(capnp::typeId<flows::Ask>());
      call.getBody().initAs<flows::Ask>();
      call.getCaller().setName("visitor" + key);
    };
    return us::test::outside_call{node("a"), "desks", "", user, ++last_connection, false, end_user}
        .send<us::message::Invoke, flows::Ask>(fill, options);
  }
  us::call_result<flows::Ask> ask(const std::string& user, const us::submit_options& options,
                                  const std::optional<std::string>& end_user = {}) {
    const auto asked = send(user, options, end_user);
    advance(500ms);
    return asked;
  }

  std::list<us::memory_claim> claims;
  std::uint64_t last_connection = 0;
};

TEST(KeyShares, CountAUserOnceForAllPartitionsAndEndUsers) {
  for (const auto pattern : backup_patterns) {
    wordy_cluster cluster{4, pattern};
    us::simulated_console console{
        cluster.world(), us::simulated_config("desks", {.partitions = 4, .replication = pattern})};
    cluster.crowd("c");
    for (std::uint64_t key = 1; key < 60; ++key) cluster.ask("eve", {.idempotency_key = key});
    const auto refused = cluster.ask("eve", {.idempotency_key = 60});
    EXPECT_EQ(refused.http_status(), 503);
    EXPECT_THAT(refused.error_message(), testing::HasSubstr("keys is nearly full on node c"));
    EXPECT_THAT(console.status(), testing::HasSubstr("raise memory_max of c"));
    EXPECT_TRUE(cluster.ask("eve", {.idempotency_key = 1}).reply().getText().startsWith("1 "));
    EXPECT_TRUE(cluster.ask("eve", {}).done()) << "a write without a key";
    for (std::uint64_t key = 1; key <= 5; ++key)
      EXPECT_TRUE(cluster.ask("ann", {.idempotency_key = key}).done());
  }
}

TEST(KeyShares, CountTheKeysThatAreNotCommittedYet) {
  wordy_cluster cluster{1};
  for (const auto& name : cluster.nodes()) cluster.crowd(name);
  for (std::uint64_t key = 1; key < 200; ++key) cluster.send("eve", {.idempotency_key = key});
  cluster.advance(1s);
  EXPECT_TRUE(cluster.ask("ann", {.idempotency_key = 1}).done());
}

TEST(KeyShares, OfOneEndUserLeaveRoomForTheOthersOfItsUser) {
  for (const auto pattern : backup_patterns)
    for (const std::string user : {"", "backend"}) {
      wordy_cluster cluster{4, pattern};
      for (const auto& name : cluster.nodes()) cluster.crowd(name);
      std::uint64_t key = 1;
      while (cluster.ask(user, {.idempotency_key = key}, "eve").done()) ASSERT_LT(++key, 100u);
      EXPECT_TRUE(cluster.ask(user, {.idempotency_key = 101}, "ann").done());
      EXPECT_TRUE(cluster.ask(user, {.idempotency_key = 102}, "").done()) << "a visitor";
    }
}

TEST(KeyShares, OfOneEndUserCountAtTheNextLeader) {
  wordy_cluster cluster{1};
  for (const auto& name : cluster.nodes()) cluster.crowd(name);
  std::uint64_t key = 1;
  while (cluster.ask("", {.idempotency_key = key}, "eve").done()) ASSERT_LT(++key, 100u);
  const auto successor = cluster.follower();
  cluster.request_leadership_transfer(successor);
  cluster.advance(2s);
  ASSERT_EQ(cluster.leader(), successor);
  EXPECT_FALSE(cluster.ask("", {.idempotency_key = 101}, "eve").done());
  EXPECT_TRUE(cluster.ask("", {.idempotency_key = 102}, "ann").done());
}

TEST(KeyShares, DoNotGrowWithTheNumberOfEndUsers) {
  wordy_cluster cluster{1};
  cluster.crowd("c");
  for (std::uint64_t key = 1; key < 100; ++key)
    cluster.ask("backend", {.idempotency_key = key}, "invented " + std::to_string(key));
  for (std::uint64_t key = 101; key < 105; ++key)
    EXPECT_TRUE(cluster.ask("ann", {.idempotency_key = key}).done());
}

TEST(KeyShares, OfVisitorsKeepNoLargeReply) {
  for (const auto pattern : backup_patterns) {
    wordy_cluster cluster{1, pattern};
    cluster.crowd("c");
    for (std::uint64_t key = 1; key <= 100; ++key)
      ASSERT_TRUE(cluster.ask("", {.idempotency_key = key}, "").done()) << key;
    EXPECT_EQ(cluster.ask("", {.idempotency_key = 1}, "").reason(), us::message::Reason::FORGOTTEN)
        << "the retry must not run";
  }
}

TEST(KeyShares, CountWhatAUserHoldsOnlyOnAPeer) {
  wordy_cluster cluster{1};
  const auto follower = cluster.follower();
  cluster.crowd(follower);
  us::key_claim other_partition;
  other_partition.charge_to(us::memory_account_of(&*cluster.node(follower).context()));
  other_partition.add(us::share_id::user_of("eve"), cluster.room_bytes * 9 / 10);
  cluster.advance(1s);
  EXPECT_FALSE(cluster.ask("eve", {.idempotency_key = 1}).done());
  EXPECT_TRUE(cluster.ask("ann", {.idempotency_key = 1}).done());
}

TEST(KeyShares, DropTheRepliesOfTemporaryKeysBeforeTheyRefuseOne) {
  wordy_cluster cluster{1};
  cluster.crowd("c");
  const auto ask = [&](std::uint64_t key) {
    return cluster.ask("app", {.idempotency_key = key, .temporary_key_seconds = 300});
  };
  for (std::uint64_t key = 1; key <= 100; ++key) ASSERT_TRUE(ask(key).done()) << key;
  EXPECT_TRUE(ask(1).reply().getText().startsWith("1 "));
  EXPECT_EQ(ask(100).reason(), us::message::Reason::FORGOTTEN) << "the retry must not run";
}

TEST(KeyShares, IgnoreTheExpiredKeysOfAStalledFollower) {
  wordy_cluster cluster{1};
  const auto follower = cluster.follower();
  cluster.crowd(follower);
  for (std::uint64_t key = 1; key < 60; ++key) cluster.ask("ann", {.idempotency_key = key});
  cluster.node(follower).disk().capacity(1);
  // These writes use up the log segment that the follower has allocated.
  const auto fill = [](auto request) { request.setText(std::string(500'000, '.')); };
  for (int i = 0; i < 40; ++i)
    cluster.client_at("a").call<flows::Ask>(us::ref<wordy_desk>{"large"}, fill).wait();
  cluster.advance(11min);
  const auto account = us::memory_account_of(&*cluster.node(follower).context());
  ASSERT_GT(account->keys().usage_of({us::share_id::user_of("ann")}).of_user.bytes, 150'000);
  EXPECT_TRUE(cluster.ask("ann", {.idempotency_key = 60}).done());
}

}  // namespace
}  // namespace courier

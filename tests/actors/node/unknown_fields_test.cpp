// Tests the detection of unknown fields, and simulated clusters that run two versions of a schema.
#include <understudy/plain_actor.hpp>
#include <understudy/testing.hpp>

#include "actors/entity/entity_host.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/core/transport/capnp_body.hpp"
#include "runtime/node/context.hpp"
#include "tests/actors/node/versioned_bank.hpp"

#include <gmock/gmock.h>

namespace versions {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::StartsWith;
namespace us = understudy;

/// Returns the finding of the old schema in the request that `fill` builds. The new schema must
/// find nothing.
std::string unknown_in(const std::function<void(New::Builder)>& fill) {
  capnp::MallocMessageBuilder arena;
  fill(arena.initRoot<New>());
  const auto body = arena.getRoot<capnp::AnyPointer>().asReader();
  EXPECT_EQ(us::find_unknown_field(capnp::Schema::from<New>(), body), std::nullopt);
  return us::find_unknown_field(capnp::Schema::from<Old>(), body).value_or("");
}

TEST(UnknownFields, AreNotFoundInKnownFields) {
  EXPECT_EQ(unknown_in([](auto request) {
              request.setFlag(true);
              request.setMode(NewMode::SLOW);
              request.initItem().setId(255);
              request.initItems(2)[1].setId(1);
              request.initTable(1).init(0, 1)[0].setId(1);
              request.setModes({NewMode::FAST});
              request.initLabels(1)[0].setText("x");
              request.initNext().initNarrow().setSize(255);
              request.getOpaque().template initAs<NewItem>().setUrgent(true);
              request.setWide(UINT64_MAX);
            }),
            "");
  // A builder does not clear the member that was set before.
  EXPECT_EQ(unknown_in([](auto request) {
              request.setWide(UINT64_MAX);
              request.setText("x");
              request.setNone();
            }),
            "");
}

TEST(UnknownFields, AreNotFoundInNewFieldsAtTheirDefaults) {
  EXPECT_EQ(unknown_in([](auto request) {
              request.setInPadding(false);
              request.setBeyond(7);
              request.setNote("");
              request.initNumbers(0);
              request.initExtra();
              request.initNarrow().setLimit(0);
            }),
            "");
}

TEST(UnknownFields, AreFoundInEveryPlace) {
  const std::vector<std::pair<const char*, std::function<void(New::Builder)>>> cases{
      {"a field of Old ", [](auto r) { r.setInPadding(true); }},
      {"a field of Old ", [](auto r) { r.setBeyond(0); }},
      {"a field of Old ", [](auto r) { r.setNote("x"); }},
      {"a field of Old ", [](auto r) { r.initNumbers(1); }},
      {"a field of Old ", [](auto r) { r.initExtra().setId(1); }},
      {"a field of Old ", [](auto r) { r.initNext().initNext().setInPadding(true); }},
      {"a field of Old ", [](auto r) { r.initNarrow().setLimit(1); }},
      {"a field of Old ", [](auto r) { r.initNarrow().setRemark("x"); }},
      {"a field of OldItem ", [](auto r) { r.initItem().setUrgent(true); }},
      {"a field of OldItem ", [](auto r) { r.initItems(3)[2].setUrgent(true); }},
      {"a field of OldItem ", [](auto r) { r.initTable(2).init(1, 2)[1].setUrgent(true); }},
      {"a field of OldItem ", [](auto r) { r.initBoxed().setUrgent(true); }},
      {"a field of a list element in Old ", [](auto r) { r.initLabels(1)[0].setHidden(true); }},
      {"a union member of Old ", [](auto r) { r.setAdded(); }},
      {"an enumerant of OldMode ", [](auto r) { r.setMode(NewMode::RECKLESS); }},
      {"an enumerant of OldMode ", [](auto r) { r.initModes(2).set(1, NewMode::RECKLESS); }}};
  for (std::size_t i = 0; i < cases.size(); ++i)
    EXPECT_THAT(unknown_in(cases[i].second), StartsWith(cases[i].first)) << "case " << i;
}

TEST(UnknownFields, AreNotFoundInAnOlderRequest) {
  capnp::MallocMessageBuilder arena;
  auto request = arena.initRoot<Old>();
  request.setLabels({"a", "b"});
  request.initItems(1)[0].setId(1);
  EXPECT_EQ(us::find_unknown_field(capnp::Schema::from<New>(),
                                   arena.getRoot<capnp::AnyPointer>().asReader()),
            std::nullopt);
}

TEST(UnknownFields, PassTheHttpApiOnlyAtTheirDefaults) {
  capnp::MallocMessageBuilder newer, older;
  auto request = newer.initRoot<New>();
  request.initLabels(2)[1].setText("b");
  ASSERT_TRUE(us::from_capnp(us::to_bytes(newer), older.initRoot<Old>()));
  EXPECT_STREQ(older.getRoot<Old>().getLabels()[1].cStr(), "b");
  request.getLabels()[1].setHidden(true);
  EXPECT_FALSE(us::from_capnp(us::to_bytes(newer), older.initRoot<Old>()));
}

/// A cluster whose nodes start with version 1.
class mixed_cluster {
 public:
  explicit mixed_cluster(us::cluster_options options,
                         std::function<us::app(int)> make_app = bank_app_of)
      : cluster(std::move(options), [this, make_app] { return make_app(next_version_); }) {
    EXPECT_TRUE(cluster.wait_for_leader());
  }

  void run_version(int version, const std::vector<std::string>& nodes) {
    next_version_ = version;
    for (const auto& node : nodes) {
      EXPECT_TRUE(cluster.node(node).stop());
      cluster.node(node).start();
      cluster.advance(400ms);
    }
  }
  void lead(const std::string& node, std::uint32_t partition = 0) {
    for (int i = 0; i < 50 && cluster.leader(partition) != node; ++i) {
      cluster.request_leadership_transfer(node, partition);
      cluster.advance(50ms);
    }
    ASSERT_EQ(cluster.leader(partition), node);
  }
  /// Orders a trial payment at c, which must run version 2.
  void order_trial(const std::string& from, const std::string& to, bool to_effect = false) {
    const auto ordered = cluster.client_at("c").call<Order<NewOptions>>(
        us::ref<account<NewOptions>>{from}, [&](auto order) {
          if (!to.empty()) order.setTo(to);
          order.setToEffect(to_effect);
          order.initOptions().setOnlyTry(true);
        });
    ASSERT_TRUE(ordered.wait().done()) << ordered.error_message();
  }
  /// Returns the balance and the number of payments, as c reads them.
  std::pair<std::int64_t, unsigned> account_of(const std::string& name) {
    const auto state = cluster.client_at("c").read(us::ref<account<NewOptions>>{name}).wait();
    return {state.reply().getValue(), state.reply().getPayments()};
  }
  std::string blocked_at(const std::string& node) {
    return cluster.node(node).context()->entity_host->find_service("kv")->index.status().blocked;
  }

 private:
  int next_version_ = 1;

 public:
  us::simulated_cluster cluster;
};

auto payment(bool only_try) {
  return [only_try](Pay<NewOptions>::Builder pay) {
    pay.setName("ann");
    pay.setAmount(-30);
    pay.initOptions().setOnlyTry(only_try);
  };
}

class TwoVersions : public testing::TestWithParam<us::replication_pattern> {};

TEST_P(TwoVersions, AnOldNodeRejectsARequestWithNewFields) {
  mixed_cluster run{{.seed = us::test_seed(), .replication = GetParam()}};
  const auto pay = [&](bool only_try) {
    return run.cluster.client_at("a").call<Pay<NewOptions>, Balance>(payment(only_try)).wait();
  };
  const auto trial = pay(true);
  EXPECT_TRUE(trial.rejected());
  EXPECT_THAT(trial.error_message(), HasSubstr("the request sets a field of OldOptions"));
  const auto real = pay(false);
  ASSERT_TRUE(real.done()) << real.error_message();
  EXPECT_EQ(real.reply().getPayments(), 1u);
  run.run_version(2, {"c", "b", "a"});
  const auto upgraded = pay(true);
  ASSERT_TRUE(upgraded.done()) << upgraded.error_message();
  EXPECT_EQ(upgraded.reply().getValue(), -30);
}

INSTANTIATE_TEST_SUITE_P(Patterns, TwoVersions,
                         testing::Values(us::replication_pattern::leader_follower,
                                         us::replication_pattern::leader_leader,
                                         us::replication_pattern::leaderless));

TEST(Upgrade, AnOldLeaderRejectsTheCallOfAnEntityWithNewFields) {
  mixed_cluster run{{.seed = us::test_seed()}};
  run.run_version(2, {"c"});
  run.lead("a");
  const auto pay = [&](bool only_try) {
    return run.cluster.client_at("c")
        .call<Pay<NewOptions>>(us::ref<account<NewOptions>>{"ann"}, payment(only_try))
        .wait();
  };
  EXPECT_THAT(pay(true).error_message(), HasSubstr("a field of OldOptions"));
  EXPECT_TRUE(pay(false).done());
  EXPECT_EQ(run.account_of("ann"), std::pair(std::int64_t{-30}, 1u));
}

TEST(Upgrade, MessagesTimersAndEffectsWithNewFieldsWaitForTheUpgrade) {
  mixed_cluster run{{.seed = us::test_seed(), .partitions = 2}};
  run.cluster.allow_failure("the other bank is down");
  std::map<std::uint32_t, std::string> key_in;
  for (char key = 'a'; key_in.size() < 2; ++key)
    key_in[us::partition_of({&key, 1}, 2)] = std::string(1, key);
  run.run_version(2, {"c"});
  run.lead("c", 0);
  run.lead("a", 1);
  trial_transfers = real_transfers = 0;
  transfers_fail = true;
  run.order_trial(key_in[0], key_in[1]);
  run.cluster.advance(200ms);
  EXPECT_THAT(run.blocked_at("a"), HasSubstr("sets a field of OldOptions"));
  run.order_trial(key_in[0], "");
  run.order_trial(key_in[0], "", /*to_effect=*/true);
  run.lead("a", 0);
  transfers_fail = false;
  run.cluster.advance(8s);
  for (const auto& [partition, key] : key_in)
    EXPECT_EQ(run.account_of(key), std::pair(std::int64_t{0}, 0u));
  EXPECT_EQ(trial_transfers + real_transfers, 0);

  run.run_version(2, {"b", "a"});
  run.cluster.advance(8s);
  for (const auto& [partition, key] : key_in)
    EXPECT_EQ(run.account_of(key), std::pair(std::int64_t{0}, 1u));
  EXPECT_GE(trial_transfers, 1);
  EXPECT_EQ(real_transfers, 0);
  EXPECT_EQ(run.cluster.dead_letter_count(), 0u);
}

template <class Options>
struct teller : us::actor {
  using requests = us::list<Pay<Options>>;
  void on(typename Pay<Options>::Reader) {}
};

template <class Options>
struct head_teller : teller<Options> {};

TEST(Upgrade, AnOldSingletonAndAnOldPlainActorRejectNewFields) {
  mixed_cluster run{{.seed = us::test_seed()}, [](int version) {
                      auto bank = bank_app_of(version);
                      bank.actors = {version == 1 ? us::on_each_node<teller<OldOptions>>("teller")
                                                  : us::on_each_node<teller<NewOptions>>("teller"),
                                     version == 1
                                         ? us::on_one_node<head_teller<OldOptions>>("desk")
                                         : us::on_one_node<head_teller<NewOptions>>("desk")};
                      return bank;
                    }};
  run.run_version(2, {"c"});
  run.cluster.advance(3s);
  ASSERT_NE(run.cluster.singleton_node("desk"), "c");
  for (const bool only_try : {false, true}) {
    const auto to_singleton = run.cluster.client_at("c").call<Pay<NewOptions>>(
        us::ref<head_teller<NewOptions>>{}, payment(only_try));
    const auto to_actor = run.cluster.client_at("c").call<Pay<NewOptions>>(
        us::ref<teller<NewOptions>>{"a"}, payment(only_try));
    const auto expected = only_try ? us::outcome_kind::rejected : us::outcome_kind::done;
    EXPECT_EQ(to_singleton.wait().outcome(), expected) << to_singleton.error_message();
    EXPECT_EQ(to_actor.wait().outcome(), expected) << to_actor.error_message();
  }
}

}  // namespace
}  // namespace versions

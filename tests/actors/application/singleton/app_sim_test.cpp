// Tests singletons as part of an app in the public `simulated_cluster`, and that one class behaves
// alike on each node and on one node.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "actors/node/program.hpp"
#include "tests/actors/application/singleton/desk_service.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <stdexcept>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

/// Uses each form of handler, and does not know its placement.
struct versatile_desk : ticket_desk {
  using requests = list<Take, TakeLater, Hold, Crash>;
  using ticket_desk::on;

  void stop() {
    for (const auto& [response, bytes] : held) response.reject(std::string(bytes, 'x'));
  }
  void on(Hold::Reader hold, responder<Ticket> response) {
    held.emplace_back(response, hold.getRejectionBytes());
  }
  void on(Crash::Reader) { throw std::runtime_error{"crashed on purpose"}; }

  std::vector<std::pair<responder<Ticket>, std::size_t>> held;
};

app desk_app(bool is_singleton) {
  return {.name = "desk",
          .actors = {is_singleton ? on_one_node<versatile_desk>("tickets")
                                  : on_each_node<versatile_desk>("tickets")}};
}

/// A cluster with a desk, and a client on another node than the desk.
class desk_cluster {
 public:
  explicit desk_cluster(bool is_singleton)
      : cluster{{.nodes = 3, .seed = test_seed()},
                [is_singleton] { return desk_app(is_singleton); }} {
    cluster.advance(3s);
    host = is_singleton ? cluster.singleton_node("tickets") : "c";
    if (!is_singleton) desk = ref<versatile_desk>{host};
  }

  simulated_client& client() { return cluster.client_at(host == "a" ? "b" : "a"); }
  call_result<Ticket> take() { return client().call<Take>(desk).wait(); }
  call_result<Ticket> take_after(std::uint32_t delay_ms) {
    return client().call<TakeLater>(desk, [&](auto take) { take.setAfterMillis(delay_ms); });
  }
  void request_handover() {
    auto& node = cluster.node(host);
    node.call([&] {
      post(node.context()->registry->find(replica_key("tickets")),
           active_passive::handover_command{});
    });
  }

  simulated_cluster cluster;
  std::string host;
  ref<versatile_desk> desk;
};

class EitherPlacement : public testing::TestWithParam<bool>, protected desk_cluster {
 protected:
  EitherPlacement() : desk_cluster(GetParam()) {}
};

TEST_P(EitherPlacement, RepliesAtOnceOrLaterAndExecutesDuplicatesOnce) {
  cluster.network().set_duplication(1);
  const auto first = take();
  ASSERT_TRUE(first.done()) << first.error_message();
  EXPECT_EQ(first.reply().getNode(), host.c_str());
  EXPECT_EQ(first.reply().getEpoch() > 0, GetParam());
  EXPECT_EQ(take_after(300).wait().reply().getNumber(), 2u);
  EXPECT_EQ(take().reply().getNumber(), 3u);
}

TEST_P(EitherPlacement, KeepsItsObjectAfterARejectionButNotAfterABug) {
  cluster.allow_failure("crashed on purpose");
  ASSERT_TRUE(take().done());
  const auto refused = client().call<Decline>(desk).wait();
  EXPECT_EQ(refused.reason(), message::Reason::FAILED);
  EXPECT_EQ(refused.error_message(), "refused on purpose");
  EXPECT_EQ(take().reply().getNumber(), 2u);
  const auto crashed = client().call<Crash>(desk).wait();
  EXPECT_EQ(crashed.outcome(), outcome_kind::unknown);
  EXPECT_EQ(crashed.reason(), message::Reason::INTERNAL_ERROR);
  EXPECT_THAT(crashed.error_message(), HasSubstr("internal error in Crash to tickets"));
  EXPECT_EQ(take().reply().getNumber(), 1u);
}

TEST_P(EitherPlacement, RejectsOpenRequestsInStopWithALimitedText) {
  const auto held = client().call<Hold>(desk, [](auto hold) { hold.setRejectionBytes(100'000); });
  cluster.advance(100ms);
  EXPECT_FALSE(held.completed());
  ASSERT_TRUE(cluster.node(host).stop());
  EXPECT_TRUE(held.wait().rejected());
  EXPECT_EQ(held.error_message(), std::string(4096, 'x') + "...");
}

TEST_P(EitherPlacement, TakesAnAddressWithoutANode) {
  EXPECT_TRUE(client().call<Take>(ref<versatile_desk>{}).wait().done());
  if (!GetParam()) return;
  const auto wrong = client().call<Take>(ref<versatile_desk>{"a"}).wait();
  EXPECT_TRUE(wrong.rejected());
  EXPECT_THAT(wrong.error_message(),
              HasSubstr("is a singleton: call it through ref<versatile_desk>{}"));
}

INSTANTIATE_TEST_SUITE_P(All, EitherPlacement, testing::Bool(),
                         [](const auto& with) { return with.param ? "OnOneNode" : "OnEachNode"; });

class AppSingleton : public testing::Test, protected desk_cluster {
 protected:
  AppSingleton() : desk_cluster(true) {}
};

TEST_F(AppSingleton, FailsOverToAFreshObjectWithAHigherEpoch) {
  const auto before = take();
  cluster.node(host).kill();
  cluster.advance(1s);
  const auto after = take();
  ASSERT_TRUE(after.done()) << after.error_message();
  EXPECT_NE(after.reply().getNode(), host.c_str());
  EXPECT_EQ(after.reply().getNumber(), 1u);
  EXPECT_GT(after.reply().getEpoch(), before.reply().getEpoch());
}

TEST_F(AppSingleton, MovesAfterTheDrainTimeoutIfARequestStaysOpen) {
  const auto endless = take_after(60'000);
  cluster.advance(100ms);
  request_handover();
  cluster.advance(4900ms);
  EXPECT_EQ(cluster.singleton_node("tickets"), host);
  cluster.advance(1s);
  EXPECT_EQ(endless.outcome(), outcome_kind::unknown);
  EXPECT_NE(take().reply().getNode(), host.c_str());
}

TEST_F(AppSingleton, IsNotAService) {
  const auto wrong = client().call<Take, Ticket>(service_ref{"tickets"}).wait();
  EXPECT_TRUE(wrong.rejected());
  EXPECT_THAT(wrong.error_message(), HasSubstr("call it through ref<versatile_desk>{}"));
}

TEST(SingletonDefinition, NeedsAValidNameAndAClassOfItsOwn) {
  const auto error_with = [](app_actor added) -> std::string {
    auto application = desk_app(true);
    application.services.emplace_back("till");
    application.actors.push_back(std::move(added));
    try {
      (void)make_program(application, {});
    } catch (const std::invalid_argument& e) {
      return e.what();
    }
    return {};
  };
  EXPECT_THAT(error_with(on_one_node<ticket_desk>("tickets")), HasSubstr("are named"));
  EXPECT_THAT(error_with(on_each_node<ticket_desk>("tickets")), HasSubstr("are named"));
  EXPECT_THAT(error_with(on_one_node<ticket_desk>("till")), HasSubstr("are named"));
  EXPECT_THAT(error_with(on_one_node<ticket_desk>("a/b")), HasSubstr("is invalid"));
  EXPECT_THAT(error_with(on_each_node<versatile_desk>("other")), HasSubstr("registered twice"));
}

}  // namespace
}  // namespace understudy::test

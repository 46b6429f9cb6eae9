// Tests when the attempts of an effect start and stop, in the simulated cluster.
#include "tests/actors/entity/courier_cluster.hpp"

#include <algorithm>
#include <map>
#include <stop_token>

namespace courier::attempts {
namespace {

using namespace std::chrono_literals;

/// What each attempt does, given the effect's id, the attempt's number and its stop token.
std::function<void(const std::string&, std::uint32_t, std::stop_token)> on_attempt;

struct printer : us::effect {
  using messages = us::list<Mail>;
  static constexpr bool in_order = false;
  static constexpr unsigned concurrency = 2;
  void on(Mail::Reader) { on_attempt(std::string{id()}, attempt(), stop_token()); }
};

struct office : us::entity<Source> {
  using requests = us::list<Mail, Disarm>;
  void on(Mail::Reader) { send<Mail>(us::ref<printer>{}); }
  void on(Disarm::Reader) { cancel<Mail>(); }
};

us::app office_app() {
  us::service service{"office"};
  service.add<office>("office").add<printer>("printer");
  return {.name = "office", .services = {service}};
}

struct EffectRunner : testing::Test {
  /// Lets each attempt record itself, and then run `work`.
  void attempts_run(std::function<void()> work) {
    on_attempt = [this, work](const std::string& id, std::uint32_t number, std::stop_token stop) {
      starts[id].push_back(cluster.now());
      last_number = number;
      last_stop = stop;
      work();
    };
  }
  template <class Request>
  void call() {
    ASSERT_TRUE(cluster.client_at("a").call<Request>(us::ref<office>{"k"}).wait().done());
  }

  courier_cluster cluster{{}, office_app};
  std::map<std::string, std::vector<us::duration>> starts;  ///< By the id of the effect.
  std::uint32_t last_number = 0;
  std::stop_token last_stop;
};

TEST_F(EffectRunner, RunsNoMoreAttemptsThanItsConcurrency) {
  attempts_run([] { us::simulate_work(3s); });
  for (int i = 0; i < 5; ++i) call<Mail>();
  cluster.advance(2s);
  EXPECT_EQ(starts.size(), 2u);
  cluster.advance(20s);
  EXPECT_EQ(starts.size(), 5u);
}

TEST_F(EffectRunner, FetchesTheNextEffectsInTheRoundTripOfTheResults) {
  constexpr unsigned count = 40;
  constexpr us::duration round_trip = 40ms;
  attempts_run([] {});
  cluster.advance(2s);
  cluster.network().set_delay(round_trip / 2, round_trip / 2);
  for (unsigned i = 0; i < count; ++i) cluster.client_at("a").call<Mail>(us::ref<office>{"k"});
  cluster.advance(3 * count * round_trip);
  ASSERT_EQ(starts.size(), count);

  // The simulated thread of an attempt takes about half a round trip.
  std::vector<us::duration> first_starts;
  for (const auto& each : starts) first_starts.push_back(each.second.front());
  const auto [first, last] = std::ranges::minmax(first_starts);
  const auto turns = count / printer::concurrency - 1;
  EXPECT_LT((last - first) / turns, 2.4 * round_trip);
}

TEST_F(EffectRunner, WaitsForTheDelayThatAnAttemptAsksForAlsoAfterAFailover) {
  attempts_run([] { throw us::retry_after{60s}; });
  call<Mail>();
  cluster.advance(10s);
  EXPECT_EQ(last_number, 1u);
  cluster.node(cluster.leader()).crash();
  cluster.advance(40s);
  EXPECT_EQ(last_number, 1u);
  cluster.advance(20s);
  EXPECT_EQ(last_number, 2u);
}

TEST_F(EffectRunner, StopsTheAttemptOfACancelledEffect) {
  attempts_run([] { us::simulate_work(5s); });
  call<Mail>();
  cluster.advance(2s);
  ASSERT_EQ(last_number, 1u);
  EXPECT_FALSE(last_stop.stop_requested());
  call<Disarm>();
  cluster.advance(2s);
  EXPECT_TRUE(last_stop.stop_requested());
}

TEST_F(EffectRunner, RepeatsOnlyTheCommitIfTheResultFindsNoQuorum) {
  attempts_run([] { us::simulate_work(5s); });
  call<Mail>();
  cluster.advance(2s);
  ASSERT_EQ(starts.size(), 1u);

  const auto outage_at = cluster.now();
  const auto leader = cluster.leader();
  cluster.network().isolate({leader});
  const auto other = cluster.follower();
  cluster.node(other).crash();  // No further leader can start the effect meanwhile.
  cluster.advance(30s);
  cluster.network().heal();
  cluster.advance(60s);
  EXPECT_LT(starts.begin()->second.back(), outage_at);
}

}  // namespace
}  // namespace courier::attempts

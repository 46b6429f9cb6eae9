// Tests the timeouts and failures of a plain actor in `alone`.
#include "tests/actors/application/plain/puppet.hpp"

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::ThrowsMessage;

us::call_result<us::no_reply> call_b(lone_puppet& lone, const us::submit_options& options) {
  std::optional<us::call_result<us::no_reply>> result;
  lone.run([&](puppet& self) {
    result = self.call<Play>(
        us::ref<puppet>{"b"}, [](auto) {}, options);
    result->then([&self](auto ended) { self.log(ended.error_message()); });
  });
  return *result;
}

TEST(AloneCalls, TimeOutIfTheProbeIsSilent) {
  for (const auto& [timeout, expected] : {std::pair{1s, 1s}, {0s, 5s}, {20s, 20s}}) {
    lone_puppet lone;
    const auto result = call_b(lone, {.timeout = timeout});
    lone.it.advance(expected - 1ms);
    EXPECT_FALSE(result.completed());
    lone.it.advance(1ms);
    lone.it.probe(us::ref<puppet>{"b"}).expect<Play>().reply();  // Comes too late.
    EXPECT_EQ(result.outcome(), us::outcome_kind::unknown);
    EXPECT_THAT(lone.it.log_lines(), testing::ElementsAre(HasSubstr("timed out")));
  }
}

TEST(AloneCalls, EndAsUnknownIfTheProbeFails) {
  lone_puppet lone;
  const auto result = call_b(lone, {});
  lone.it.probe(us::ref<puppet>{"b"}).expect<Play>().fail("crashed");
  EXPECT_EQ(result.outcome(), us::outcome_kind::unknown);
  EXPECT_THAT(lone.it.log_lines(), testing::ElementsAre("crashed"));
}

TEST(AloneCalls, AreRejectedForAnInvalidTimeout) {
  lone_puppet lone;
  EXPECT_TRUE(call_b(lone, {.timeout = 1h}).rejected());
  EXPECT_TRUE(lone.it.probe(us::ref<puppet>{"b"}).empty());
}

TEST(AloneActor, DrainsItsRequestsInEachPlacement) {
  const auto outcome_after_stop = [](const us::alone_options& options) {
    lone_puppet lone{options};
    const auto open = lone.it.call<Locate>([](auto) {}, {.timeout = 1min});
    lone.it.stop();
    lone.it.advance(10s);
    return open.outcome();
  };
  EXPECT_EQ(outcome_after_stop({.job_duration = 4s}), us::outcome_kind::done);
  EXPECT_EQ(outcome_after_stop({.job_duration = 6s}), us::outcome_kind::unknown);
  EXPECT_EQ(outcome_after_stop({.job_duration = 4s, .is_singleton = true}), us::outcome_kind::done);
  EXPECT_EQ(outcome_after_stop({.job_duration = 6s, .is_singleton = true}),
            us::outcome_kind::unknown);
}

struct fragile : us::actor {
  explicit fragile(std::string failing) : place(std::move(failing)) {}
  void start() {
    fail_in("start");
    after(1s, [this] { fail_in("timer"); });
    watch_nodes([this](const auto& reachable) { fail_in(*reachable.rbegin()); });
  }
  void stop() { fail_in("stop"); }
  void fail_in(const std::string& here) const {
    if (here == place) throw std::logic_error{"a bug in " + here};
  }

  std::string place;
};

TEST(AloneActor, ThrowsEachExceptionOfTheActorIntoTheTest) {
  const auto live = [](const std::string& place) {
    us::alone<fragile> it{"a", place};
    it.advance(1s);
    it.set_reachable("b", true);
    it.stop();
  };
  live("nowhere");
  for (const std::string place : {"start", "timer", "b", "stop"})
    EXPECT_THAT([&] { live(place); },
                ThrowsMessage<us::actor_failure>(HasSubstr("a bug in " + place)));
}

}  // namespace
}  // namespace plain

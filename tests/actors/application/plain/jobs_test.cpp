// Tests actor::run_job() in virtual time. tests/system/embedded has the tests with real threads.
#include "tests/actors/application/plain/puppet.hpp"

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::ThrowsMessage;

TEST(Jobs, RunInOrderWithinTheirConcurrencyAndQueue) {
  std::vector<int> finished;
  std::vector<int> rejected;
  lone_puppet lone{{.job_duration = 1s}};
  const auto submit = [&](int number) {
    lone.run([&](puppet& self) {
      self.run_job([number] { return number; }).then([&, number](auto job) {
        job.rejected() ? rejected.push_back(number) : finished.push_back(job.value());
      });
    });
  };
  for (int number = 1; number <= 6; ++number) submit(number);
  EXPECT_THAT(rejected, ElementsAre(6));
  lone.it.advance(1s - 1ns);
  EXPECT_THAT(finished, ElementsAre());
  lone.it.advance(1ns);
  EXPECT_THAT(finished, ElementsAre(1, 2));
  submit(7);
  lone.it.advance(2s);
  EXPECT_THAT(finished, ElementsAre(1, 2, 3, 4, 5, 7));
}

TEST(Jobs, TakeMoveOnlyInputsAndGiveMoveOnlyOrNoResults) {
  int sum = 0;
  lone_puppet lone;
  lone.run([&](puppet& self) {
    self.run_job([input = std::make_unique<int>(1)]() mutable { return std::move(input); })
        .then([&, own = std::make_unique<int>(10)](auto job) { sum += *job.value() + *own; });
    self.run_job([](const std::stop_token&) {}).then([&](auto) { sum += 100; });
    EXPECT_EQ(sum, 0) << "no callback runs inside run_job()";
  });
  EXPECT_EQ(sum, 111);
}

TEST(Jobs, TakeLongerBySimulatedWorkWithoutBlockingTheActor) {
  bool is_done = false;
  lone_puppet lone{{.job_duration = 1s}};
  lone.run([&](puppet& self) {
    self.run_job([] { us::simulate_work(60s); }).then([&](auto) { is_done = true; });
    self.after(30s, [&] { self.log("awake"); });
  });
  lone.it.advance(60s);
  EXPECT_THAT(lone.it.log_lines(), ElementsAre("awake"));
  EXPECT_FALSE(is_done);
  lone.it.advance(1s);
  EXPECT_TRUE(is_done);
}

TEST(Jobs, FailTheirActorByAnException) {
  lone_puppet lone{{.job_duration = 1s}};
  lone.run([](puppet& self) {
    self.run_job([] { return std::stoi("x"); }).then([](auto) { ADD_FAILURE(); });
  });
  EXPECT_THAT([&] { lone.it.advance(1s); }, ThrowsMessage<us::actor_failure>(HasSubstr("stoi")));
}

TEST(Jobs, ThatThrowAreLoggedWithTheirActor) {
  puppet_cluster puppets;
  puppets.cluster.allow_failure("stoi");
  puppets.run([](puppet& self) { self.run_job([] { std::stoi("x"); }).then([](auto) {}); });
  puppets.cluster.advance(1s);
  EXPECT_THAT(puppets.cluster.world().timeline().text(),
              HasSubstr("actor_failed actor=puppet reason=stoi"));
  EXPECT_TRUE(puppets.run([](puppet&) {}).done());
}

/// Records what becomes of five jobs that last for ever, of which two run.
struct endless_jobs {
  script start() {
    return [this](puppet& self) {
      const auto job = [this, held = input](const std::stop_token& stop) {
        stopped.push_back(stop.stop_requested());
      };
      for (int i = 0; i < 5; ++i) self.run_job(job).then([held = input](auto) { ADD_FAILURE(); });
    };
  }
  void expect_ended() const {
    EXPECT_THAT(stopped, ElementsAre(true, true)) << "the queued jobs never start";
    EXPECT_EQ(input.use_count(), 1);
  }

  std::shared_ptr<int> input = std::make_shared<int>();
  std::vector<bool> stopped;
};

TEST(Jobs, EndWithAnActorThatStopsAlone) {
  endless_jobs jobs;
  lone_puppet lone{{.job_duration = us::forever}};
  lone.run(jobs.start());
  lone.it.stop();
  jobs.expect_ended();
}

TEST(Jobs, EndWithAnActorThatCrashesOrShutsDown) {
  for (const auto where : {placement::each_node, placement::one_node})
    for (const bool crashes : {true, false}) {
      endless_jobs jobs;
      puppet_cluster puppets{where};
      puppets.cluster.world().set_job_duration(us::forever);
      ASSERT_TRUE(puppets.run(jobs.start()).done());
      if (crashes)
        puppets.crash();
      else
        EXPECT_TRUE(puppets.cluster.node(puppets.home).stop(3s));
      jobs.expect_ended();
    }
}

TEST(Jobs, EndWithASingletonThatLosesItsLease) {
  endless_jobs jobs;
  puppet_cluster puppets{placement::one_node};
  puppets.cluster.world().set_job_duration(us::forever);
  ASSERT_TRUE(puppets.run(jobs.start()).done());
  puppets.cluster.network().isolate({puppets.home});
  puppets.cluster.advance(2s);
  jobs.expect_ended();
}

TEST(Jobs, DoNotStartAfterASlowHandlerHasLostTheLease) {
  int runs = 0;
  puppet_cluster puppets{placement::one_node};
  puppets.run([&](puppet& self) {
    us::simulate_work(3s);
    self.run_job([&] { ++runs; }).then([](auto) { ADD_FAILURE(); });
  });
  puppets.cluster.advance(5s);
  EXPECT_EQ(runs, 0);
}

TEST(Jobs, RunNoCallbackAfterAPauseBeyondTheLease) {
  puppet_cluster puppets{placement::one_node};
  puppets.cluster.world().set_job_duration(100ms);
  puppets.run([](puppet& self) { self.run_job([] {}).then([](auto) { ADD_FAILURE(); }); });
  puppets.cluster.node(puppets.home).pause();
  puppets.cluster.advance(3s);
  puppets.cluster.node(puppets.home).resume();
  puppets.cluster.advance(1s);
}

TEST(Jobs, OfACrashLoopNeverExceedTheConcurrency) {
  unsigned started = 0;
  bool is_done = false;
  puppet_cluster puppets;
  puppets.cluster.world().set_job_duration([&](const auto& node, const auto& actor) {
    EXPECT_EQ(node + " " + actor, "a puppet");
    return ++started <= 2 ? 20s : 1s;
  });
  for (int i = 0; i < 4; ++i) {
    puppets.run([](puppet& self) { self.run_job([] {}).then([](auto) { ADD_FAILURE(); }); });
    puppets.crash();
  }
  puppets.run([&](puppet& self) { self.run_job([] {}).then([&](auto) { is_done = true; }); });
  EXPECT_EQ(started, puppet::concurrency);
  EXPECT_TRUE(puppets.cluster.advance_until([&] { return is_done; }, 21s));
  EXPECT_EQ(started, 3u);
}

// The singleton also waits for the open request, which must not double the time.
TEST(Jobs, ThatIgnoreTheStopDelayAShutdownAsLongAsEffects) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    puppet_cluster puppets{where};
    auto& cluster = puppets.cluster;
    cluster.world().set_job_duration(us::forever);
    cluster.client_at(puppets.home == "a" ? "b" : "a").call<Locate>(puppets.address());
    cluster.advance(100ms);
    const auto before = cluster.now();
    ASSERT_TRUE(cluster.node(puppets.home).stop(6s));
    EXPECT_GE(cluster.now() - before, 4s);
    EXPECT_THAT(cluster.world().timeline().text(), HasSubstr("stops while jobs of puppet"));
  }
}

TEST(Jobs, RunOnceAndNeverInTheSimulatorsRepeats) {
  int runs = 0;
  puppet_cluster puppets;
  for (int i = 0; i < 40; ++i) {
    puppets.run([&](puppet& self) { self.run_job([&] { ++runs; }).then([](auto) {}); });
    puppets.cluster.advance(50ms);
  }
  EXPECT_EQ(runs, 40);
}

}  // namespace
}  // namespace plain

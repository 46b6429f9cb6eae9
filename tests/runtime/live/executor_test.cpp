// Tests the live executor on real threads: job order within a lane, inline execution, and
// scheduling on the idle lane.
#include "runtime/live/live_executor.hpp"

#include <gtest/gtest.h>
#include <sched.h>

#include <filesystem>
#include <future>
#include <optional>
#include <thread>
#include <vector>

namespace understudy {
namespace {

TEST(LiveExecutor, NamesTheParallelJobThatHoldsUpTheCaller) {
  live_executor pool;
  pool.set_threads(2);
  const auto caller = std::this_thread::get_id();
  std::promise<std::size_t> elsewhere, awaited;
  const auto job_elsewhere = elsewhere.get_future().share();
  const auto run = [&](std::size_t job) {
    if (std::this_thread::get_id() == caller) return job_elsewhere.wait();
    elsewhere.set_value(job);
    EXPECT_EQ(awaited.get_future().get(), job);
  };
  unsigned blocks = 0;
  const auto supervise = [&](std::size_t job, const std::function<void()>& block) {
    if (++blocks == 2) awaited.set_value(job);
    block();
  };
  EXPECT_EQ(pool.run_parallel({2, run, supervise}).size(), 2u);
}

/// Blocks the lane with a running job until the caller sets the returned promise.
std::promise<void> keep_busy(live_executor& jobs, lane where) {
  auto started = std::make_shared<std::promise<void>>();
  std::promise<void> release;
  jobs.run(where,
           [started, until = release.get_future().share()] {
             started->set_value();
             until.wait();
           },
           {}, {});
  started->get_future().wait();
  return release;
}

TEST(LiveExecutor, RunsTheJobsOfALaneInOrder) {
  std::vector<int> ran;
  {
    live_executor jobs;
    for (int i = 0; i < 1000; ++i) jobs.run(lane::log, [&ran, i] { ran.push_back(i); }, {}, {});
  }
  ASSERT_EQ(ran.size(), 1000u);
  EXPECT_TRUE(std::is_sorted(ran.begin(), ran.end()));
}

TEST(LiveExecutor, RunsOneLaneWhileAnotherIsBlocked) {
  live_executor jobs;
  std::promise<void> release;
  std::promise<void> ran;
  jobs.run(lane::bulk, [f = release.get_future().share()] { f.wait(); }, {}, {});
  jobs.run(lane::log, [&ran] { ran.set_value(); }, {}, {});
  ran.get_future().wait();
  release.set_value();
}

TEST(LiveExecutor, FinishRunsQueuedJobsAndRejectsNewJobs) {
  int ran = 0;
  live_executor jobs;
  for (int i = 0; i < 100; ++i) jobs.run(lane::bulk, [&ran] { ++ran; }, {}, {});
  jobs.finish();
  EXPECT_EQ(ran, 100);
  jobs.run(lane::bulk, [&ran] { ++ran; }, {}, {});
  EXPECT_EQ(ran, 100);
}

TEST(LiveExecutor, RunsAJobInlineWhenAllLanesAreEmpty) {
  live_executor jobs;
  std::thread::id ran_on;
  jobs.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  EXPECT_EQ(ran_on, std::this_thread::get_id());
}

TEST(LiveExecutor, DisablesInlineExecutionAfterASlowJob) {
  live_executor jobs{std::chrono::hours{1}};
  std::promise<void> never;
  jobs.try_run_inline(
      lane::log, [&never] { never.get_future().wait_for(std::chrono::milliseconds{20}); }, {}, {});
  std::thread::id ran_on;
  jobs.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  jobs.finish();
  EXPECT_NE(ran_on, std::this_thread::get_id());
}

TEST(LiveExecutor, DoesNotRunAJobInlineWhileAnotherLaneIsBusy) {
  live_executor jobs;
  auto release = keep_busy(jobs, lane::bulk);
  std::promise<std::thread::id> ran_on;
  jobs.try_run_inline(lane::log, [&ran_on] { ran_on.set_value(std::this_thread::get_id()); }, {},
                      {});
  EXPECT_NE(ran_on.get_future().get(), std::this_thread::get_id());
  release.set_value();
}

// Loading a received snapshot takes seconds, so such a job must yield to all other work.
TEST(LiveExecutor, IdleLaneUsesSchedIdleAndDoesNotPreventInlineJobs) {
  live_executor jobs;
  std::promise<int> policy;
  jobs.run(lane::idle, [&policy] { policy.set_value(::sched_getscheduler(0)); }, {}, {});
  EXPECT_EQ(policy.get_future().get(), SCHED_IDLE);
  auto release = keep_busy(jobs, lane::idle);
  std::thread::id ran_on;
  jobs.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  EXPECT_EQ(ran_on, std::this_thread::get_id());
  release.set_value();
}

// A killed process exits only when its last thread has exited. On a busy machine, a SCHED_IDLE
// thread would keep the process's ports open for seconds and delay the failover.
TEST(LiveExecutor, NoThreadWaitsForWorkUnderSchedIdle) {
  const live_executor jobs;
  for (const auto& each : std::filesystem::directory_iterator{"/proc/self/task"})
    EXPECT_NE(::sched_getscheduler(std::stoi(each.path().filename())), SCHED_IDLE);
}

// If the machine has no idle CPU time, the remaining steps of a job run with normal priority.
TEST(LiveExecutor, StarvedStepJobMovesToTheFallbackThread) {
  const std::chrono::nanoseconds none{0};
  live_executor jobs{none, none};
  std::vector<int> policies;
  std::promise<void> never;
  jobs.run_steps(
      [&] {
        policies.push_back(::sched_getscheduler(0));
        if (policies.size() == 1) never.get_future().wait_for(std::chrono::milliseconds{20});
        return policies.size() < 3;
      },
      {}, {});
  jobs.finish();
  EXPECT_EQ(policies, (std::vector<int>{SCHED_IDLE, SCHED_OTHER, SCHED_OTHER}));
}

// A job on the idle lane can take minutes, for example to free ten million records.
TEST(LiveExecutor, StepJobDoesNotWaitForABusyIdleLane) {
  live_executor jobs;
  auto release = keep_busy(jobs, lane::idle);
  std::promise<int> policy;
  jobs.run_steps(
      [&policy] {
        policy.set_value(::sched_getscheduler(0));
        return false;
      },
      {}, {});
  EXPECT_EQ(policy.get_future().get(), SCHED_OTHER);
  release.set_value();
}

TEST(LiveExecutor, StepJobStaysOnTheIdleLaneUnlessStarved) {
  live_executor jobs{std::chrono::hours{1}, std::chrono::hours{1}};
  std::vector<int> policies;
  jobs.run_steps(
      [&policies] {
        policies.push_back(::sched_getscheduler(0));
        return policies.size() < 3;
      },
      {}, {});
  jobs.finish();
  EXPECT_EQ(policies, (std::vector<int>{SCHED_IDLE, SCHED_IDLE, SCHED_IDLE}));
}

TEST(LiveExecutor, QueuesAnInlineJobBehindARunningJob) {
  live_executor jobs;
  auto release = keep_busy(jobs, lane::log);
  std::vector<int> ran;
  jobs.run(lane::log, [&ran] { ran.push_back(1); }, {}, {});
  jobs.try_run_inline(lane::log, [&ran] { ran.push_back(2); }, {}, {});
  release.set_value();
  jobs.finish();
  EXPECT_EQ(ran, (std::vector<int>{1, 2}));
  jobs.try_run_inline(lane::log, [&ran] { ran.push_back(3); }, {}, {});
  EXPECT_EQ(ran.size(), 2u) << "a finished executor accepts no jobs";
}

TEST(LiveExecutor, MayBeDestroyedByItsOwnThread) {
  auto jobs = std::make_shared<live_executor>();
  std::promise<void> gone;
  std::promise<void> handed_over;
  auto* executor = jobs.get();
  executor->run(lane::log,
                [&gone, last = std::make_shared<std::shared_ptr<live_executor>>(jobs),
                 ready = handed_over.get_future().share()] {
                  ready.wait();
                  last->reset();
                  gone.set_value();
                },
                {}, {});
  jobs.reset();
  handed_over.set_value();
  gone.get_future().wait();
}

}  // namespace
}  // namespace understudy

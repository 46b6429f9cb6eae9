// Tests the live executor on real threads: work item order within a lane, inline execution,
// scheduling on the idle lane, and the pool for blocking work.
#include "runtime/caf/call_on_loop.hpp"
#include "runtime/live/live_executor.hpp"

#include <gtest/gtest.h>
#include <sched.h>

#include <filesystem>
#include <future>
#include <latch>
#include <optional>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

namespace understudy {
namespace {

TEST(LiveExecutor, NamesTheParallelWorkItemThatHoldsUpTheCaller) {
  live_executor pool;
  pool.set_threads(2);
  const auto caller = std::this_thread::get_id();
  std::promise<std::size_t> elsewhere, awaited;
  const auto item_elsewhere = elsewhere.get_future().share();
  const auto run = [&](std::size_t item) {
    if (std::this_thread::get_id() == caller) return item_elsewhere.wait();
    elsewhere.set_value(item);
    EXPECT_EQ(awaited.get_future().get(), item);
  };
  unsigned blocks = 0;
  const auto supervise = [&](std::size_t item, const std::function<void()>& block) {
    if (++blocks == 2) awaited.set_value(item);
    block();
  };
  EXPECT_EQ(pool.run_parallel({2, run, supervise}).size(), 2u);
}

/// Blocks the lane with a running work item until the caller sets the returned promise.
std::promise<void> keep_busy(live_executor& items, lane where) {
  auto started = std::make_shared<std::promise<void>>();
  std::promise<void> release;
  items.run(where,
            [started, until = release.get_future().share()] {
              started->set_value();
              until.wait();
            },
            {}, {});
  started->get_future().wait();
  return release;
}

TEST(LiveExecutor, RunsTheWorkItemsOfALaneInOrder) {
  std::vector<int> ran;
  {
    live_executor items;
    for (int i = 0; i < 1000; ++i) items.run(lane::log, [&ran, i] { ran.push_back(i); }, {}, {});
  }
  ASSERT_EQ(ran.size(), 1000u);
  EXPECT_TRUE(std::is_sorted(ran.begin(), ran.end()));
}

TEST(LiveExecutor, AnItemForAfterThePollKeepsItsPlaceAndWakesItsLane) {
  loop_system system{0, nullptr};
  auto& loop = *system.loop();
  std::vector<int> ran;
  std::promise<void> second_ran;
  std::promise<void> third_ran;
  live_executor items;
  items.run_after_poll(
      lane::log, [&] { ran.push_back(1); }, loop);
  items.run(lane::log, [&] { ran.push_back(2); }, {}, {});
  items.run(lane::log, [&] { second_ran.set_value(); }, {}, {});
  second_ran.get_future().wait();
  EXPECT_EQ(ran, (std::vector{1, 2}));

  // Nothing else wakes this lane.
  std::latch queued{1};
  call_on_loop(loop, [&] {
    items.run_after_poll(
        lane::sync, [&] { third_ran.set_value(); }, loop);
    queued.count_down();
  });
  queued.wait();
  third_ran.get_future().wait();
}

TEST(LiveExecutor, RunsOneLaneWhileAnotherIsBlocked) {
  live_executor items;
  std::promise<void> release;
  std::promise<void> ran;
  items.run(lane::bulk, [f = release.get_future().share()] { f.wait(); }, {}, {});
  items.run(lane::log, [&ran] { ran.set_value(); }, {}, {});
  ran.get_future().wait();
  release.set_value();
}

TEST(LiveExecutor, FinishRunsQueuedWorkItemsAndRejectsNewWorkItems) {
  int ran = 0;
  live_executor items;
  for (int i = 0; i < 100; ++i) items.run(lane::bulk, [&ran] { ++ran; }, {}, {});
  items.finish();
  EXPECT_EQ(ran, 100);
  items.run(lane::bulk, [&ran] { ++ran; }, {}, {});
  EXPECT_EQ(ran, 100);
}

TEST(LiveExecutor, RunsAWorkItemInlineWhenAllLanesAreEmpty) {
  live_executor items;
  std::thread::id ran_on;
  items.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  EXPECT_EQ(ran_on, std::this_thread::get_id());
}

TEST(LiveExecutor, DisablesInlineExecutionAfterASlowWorkItem) {
  live_executor items{std::chrono::hours{1}};
  std::promise<void> never;
  items.try_run_inline(
      lane::log, [&never] { never.get_future().wait_for(std::chrono::milliseconds{20}); }, {}, {});
  std::thread::id ran_on;
  items.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  items.finish();
  EXPECT_NE(ran_on, std::this_thread::get_id());
}

TEST(LiveExecutor, DoesNotRunAWorkItemInlineWhileAnotherLaneIsBusy) {
  live_executor items;
  auto release = keep_busy(items, lane::bulk);
  std::promise<std::thread::id> ran_on;
  items.try_run_inline(lane::log, [&ran_on] { ran_on.set_value(std::this_thread::get_id()); }, {},
                       {});
  EXPECT_NE(ran_on.get_future().get(), std::this_thread::get_id());
  release.set_value();
}

// Loading a received snapshot takes seconds, so such a work item must yield to all other work.
TEST(LiveExecutor, IdleLaneUsesSchedIdleAndDoesNotPreventInlineWorkItems) {
  live_executor items;
  std::promise<int> policy;
  items.run(lane::idle, [&policy] { policy.set_value(::sched_getscheduler(0)); }, {}, {});
  EXPECT_EQ(policy.get_future().get(), SCHED_IDLE);
  auto release = keep_busy(items, lane::idle);
  std::thread::id ran_on;
  items.try_run_inline(lane::log, [&ran_on] { ran_on = std::this_thread::get_id(); }, {}, {});
  EXPECT_EQ(ran_on, std::this_thread::get_id());
  release.set_value();
}

// A killed process exits only when its last thread has exited. On a busy machine, a SCHED_IDLE
// thread would keep the process's ports open for seconds and delay the failover.
TEST(LiveExecutor, NoThreadWaitsForWorkUnderSchedIdle) {
  const live_executor items;
  for (const auto& each : std::filesystem::directory_iterator{"/proc/self/task"})
    EXPECT_NE(::sched_getscheduler(std::stoi(each.path().filename())), SCHED_IDLE);
}

// If the machine has no idle CPU time, the remaining steps of a work item run with normal priority.
TEST(LiveExecutor, StarvedStepWorkItemMovesToTheFallbackThread) {
  const std::chrono::nanoseconds none{0};
  live_executor items{none, none};
  std::vector<int> policies;
  std::promise<void> never;
  items.run_steps(
      [&] {
        policies.push_back(::sched_getscheduler(0));
        if (policies.size() == 1) never.get_future().wait_for(std::chrono::milliseconds{20});
        return policies.size() < 3;
      },
      {}, {});
  items.finish();
  EXPECT_EQ(policies, (std::vector<int>{SCHED_IDLE, SCHED_OTHER, SCHED_OTHER}));
}

// A work item on the idle lane can take minutes, for example to free ten million records.
TEST(LiveExecutor, StepWorkItemDoesNotWaitForABusyIdleLane) {
  live_executor items;
  auto release = keep_busy(items, lane::idle);
  std::promise<int> policy;
  items.run_steps(
      [&policy] {
        policy.set_value(::sched_getscheduler(0));
        return false;
      },
      {}, {});
  EXPECT_EQ(policy.get_future().get(), SCHED_OTHER);
  release.set_value();
}

TEST(LiveExecutor, StepWorkItemStaysOnTheIdleLaneUnlessStarved) {
  live_executor items{std::chrono::hours{1}, std::chrono::hours{1}};
  std::vector<int> policies;
  items.run_steps(
      [&policies] {
        policies.push_back(::sched_getscheduler(0));
        return policies.size() < 3;
      },
      {}, {});
  items.finish();
  EXPECT_EQ(policies, (std::vector<int>{SCHED_IDLE, SCHED_IDLE, SCHED_IDLE}));
}

TEST(LiveExecutor, QueuesAnInlineWorkItemBehindARunningWorkItem) {
  live_executor items;
  auto release = keep_busy(items, lane::log);
  std::vector<int> ran;
  items.run(lane::log, [&ran] { ran.push_back(1); }, {}, {});
  items.try_run_inline(lane::log, [&ran] { ran.push_back(2); }, {}, {});
  release.set_value();
  items.finish();
  EXPECT_EQ(ran, (std::vector<int>{1, 2}));
  items.try_run_inline(lane::log, [&ran] { ran.push_back(3); }, {}, {});
  EXPECT_EQ(ran.size(), 2u) << "a finished executor accepts no jobs";
}

/// Runs `item` as a blocking work item, and returns its future result.
template <class Item>
auto run_blocking_item(live_executor& items, Item item) {
  const auto packaged = std::make_shared<std::packaged_task<decltype(item())()>>(std::move(item));
  auto result = packaged->get_future();
  items.run_blocking([packaged] { (*packaged)(); }, {}, {});
  return result;
}

/// Runs blocking work items until one finds that its thread has run another. A thread is not yet
/// back in the pool when its result is visible, so that may take several items.
bool reuses_a_thread(live_executor& items) {
  const auto is_reused = [] {
    thread_local bool has_run = false;
    return std::exchange(has_run, true);
  };
  for (int i = 0; i < 1000; ++i)
    if (run_blocking_item(items, is_reused).get()) return true;
  return false;
}

TEST(LiveExecutor, ReusesTheThreadsOfBlockingWorkItemsButQueuesNoneBehindAnother) {
  live_executor items;
  ASSERT_TRUE(reuses_a_thread(items));

  // Each item ends only once all have started.
  constexpr int count = 40;
  const auto started = std::make_shared<std::latch>(count);
  std::vector<std::future<void>> ends;
  for (int i = 0; i < count; ++i)
    ends.push_back(run_blocking_item(items, [started] { started->arrive_and_wait(); }));
  for (auto& each : ends) each.get();
}

TEST(LiveExecutor, PassesOnNoThreadWhosePriorityAWorkItemHasLowered) {
  live_executor items;
  const auto niceness = [] { return ::nice(0); };
  for (int i = 0; i < 20; ++i) {
    run_blocking_item(items, [] { return ::nice(1); }).get();
    EXPECT_EQ(run_blocking_item(items, niceness).get(), niceness());
  }
}

TEST(LiveExecutor, LeavesTheLowPriorityOfAJobToNoOtherWorkItem) {
  live_executor items;
  const auto niceness = [] { return ::nice(0); };
  for (int i = 0; i < 20; ++i) {
    const auto ended = std::make_shared<std::promise<void>>();
    items.run_job({[ended] { ended->set_value(); }, "actor", {}}, {}, {});
    ended->get_future().wait();
    EXPECT_EQ(run_blocking_item(items, niceness).get(), niceness());
  }
}

TEST(LiveExecutor, MayBeDestroyedByItsOwnThread) {
  auto items = std::make_shared<live_executor>();
  std::promise<void> gone;
  std::promise<void> handed_over;
  auto* executor = items.get();
  executor->run(lane::log,
                [&gone, last = std::make_shared<std::shared_ptr<live_executor>>(items),
                 ready = handed_over.get_future().share()] {
                  ready.wait();
                  last->reset();
                  gone.set_value();
                },
                {}, {});
  items.reset();
  handed_over.set_value();
  gone.get_future().wait();
}

}  // namespace
}  // namespace understudy

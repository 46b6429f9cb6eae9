// Tests node actors on the event loop of CAF's middleman. runtime/live/live_system.hpp explains the
// design.
#include "tests/runtime/live/live_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <future>
#include <latch>
#include <stdexcept>
#include <thread>

namespace understudy {
namespace {

using std::chrono::milliseconds;
using test::event_recorder;

struct Loop : testing::Test {
  test::temporary_directory home;
  live_system system;
  cluster_config cluster = test::make_cluster({"a"}, home.path());
  std::shared_ptr<local_network> local = std::make_shared<local_network>();
  test::running_node a = test::start_node(system, cluster, "a", local);
  std::shared_ptr<event_recorder> events = std::make_shared<event_recorder>();
};

TEST(LiveNode, WarnsOfAUsersFileThatOthersCanChange) {
  const test::temporary_directory home;
  live_system system;
  auto cluster = test::make_cluster({"a"}, home.path());
  cluster.users = home / "users.toml";
  std::ofstream{cluster.users} << "[user.ann]\nrole = \"operate\"\n";
  for (const auto mode : {0640, 0666}) {
    std::filesystem::permissions(cluster.users, static_cast<std::filesystem::perms>(mode));
    const auto a = test::start_node(system, cluster, "a", std::make_shared<local_network>());
    EXPECT_EQ(a.log->count("file_mode_unsafe"), mode == 0666 ? 1u : 0u);
    EXPECT_EQ(a.log->count("users.toml mode=0666"), mode == 0666 ? 1u : 0u);
  }
}

// An actor without message handlers, which only runs the tasks that a test sends.
class worker final : public node_actor {
 public:
  using node_actor::node_actor;
  caf::behavior make_behavior() override { return serve(dispatch_table{}); }
};

std::thread::id thread_of(const caf::actor& actor) {
  std::promise<std::thread::id> ran;
  caf::anon_send(actor, task{[&ran] { ran.set_value(std::this_thread::get_id()); }});
  return ran.get_future().get();
}

TEST_F(Loop, RunsAllActorsOfANodeOnOneDedicatedThread) {
  auto one = system.actors().spawn<worker>(a.node());
  auto two = system.actors().spawn<worker>(a.node());
  auto thread = thread_of(one);
  EXPECT_EQ(thread, thread_of(two));
  EXPECT_NE(thread, std::this_thread::get_id());
  test::stop_actors(system, {one, two});
}

// So it is with the actors of many connections after a pause of the process.
TEST_F(Loop, SurvivesMoreActorsWithADueTimerThanItsPipeHolds) {
  constexpr std::ptrdiff_t actor_count = 20'000;
  std::vector<caf::actor> actors;
  std::generate_n(std::back_inserter(actors), actor_count,
                  [&] { return system.actors().spawn<worker>(a.node()); });
  std::latch rung{actor_count};
  auto& timers = system.actors();
  const auto set_timers = [&] {
    const auto due = std::chrono::steady_clock::now() + milliseconds{500};
    for (const auto& each : actors) {
      const auto set_next_timer = [&, each] {
        post_after(milliseconds{1}, timers, each, task{[&] { rung.count_down(); }});
      };
      post_after(due - std::chrono::steady_clock::now(), timers, each, task{set_next_timer});
    }
    // Blocks the loop until all timers are due.
    while (std::chrono::steady_clock::now() < due + milliseconds{100}) std::this_thread::yield();
  };
  post(actors.front(), task{set_timers});
  rung.wait();
  for (const auto& each : actors) kill_now(each);
}

class sliced_worker final : public node_actor {
 public:
  sliced_worker(caf::actor_config& config, node_ptr node) : node_actor(config, std::move(node)) {
    run_in_slices();
  }
  caf::behavior make_behavior() override { return serve(dispatch_table{}); }
};

// Many slow handlers in a row would otherwise add up to a missed heartbeat, or a lost lease.
TEST_F(Loop, RunsTheOtherActorsBetweenTheSlowMessagesOfASlicedActor) {
  const auto busy = system.actors().spawn<sliced_worker>(a.node());
  const auto other = system.actors().spawn<worker>(a.node());
  std::string order;  // accessed only on the loop's thread
  std::promise<void> finished;
  const task slow{[&] {
    order += 's';
    for (const auto end = std::chrono::steady_clock::now() + milliseconds{1};
         std::chrono::steady_clock::now() < end;) {
    }
    post(other, task{[&] {
           order += 'o';
           if (order.size() == 8) finished.set_value();
         }});
  }};
  post(other, task{[&] {
         for (int i = 0; i < 4; ++i) post(busy, slow);
       }});
  finished.get_future().wait();
  EXPECT_EQ(order, "sosososo");
  test::stop_actors(system, {busy, other});
}

TEST_F(Loop, DeliversAllMessagesFromManyThreads) {
  auto one = system.actors().spawn<worker>(a.node());
  constexpr int threads = 4;
  constexpr int each = 20'000;
  auto count = std::make_shared<int>(0);  // accessed only on the loop's thread
  {
    std::vector<std::jthread> senders;
    for (int t = 0; t < threads; ++t)
      senders.emplace_back([&] {
        for (int i = 0; i < each; ++i) caf::anon_send(one, task{[count] { ++*count; }});
      });
  }
  std::promise<int> result;
  caf::anon_send(one, task{[&] { result.set_value(*count); }});
  EXPECT_EQ(result.get_future().get(), threads * each);
  test::stop_actors(system, {one});
}

TEST_F(Loop, SpawnsActorsFromTheLoopAndFromOutside) {
  auto one = system.actors().spawn<worker>(a.node());
  std::promise<caf::actor> spawned;
  caf::anon_send(one, task{[&] { spawned.set_value(system.actors().spawn<worker>(a.node())); }});
  auto two = spawned.get_future().get();
  EXPECT_EQ(thread_of(one), thread_of(two));
  test::stop_actors(system, {one, two});
}

TEST_F(Loop, RunsTimersInDeadlineOrder) {
  auto one = system.actors().spawn<worker>(a.node());
  auto note = [&](const char* text) { return task{[to = events, text] { to->add(text); }}; };
  a.node()->ports.clock->after(milliseconds{20}, one, note("second"));
  a.node()->ports.clock->after(milliseconds{1}, one, note("first"));
  a.node()->ports.clock->after(milliseconds{0}, one, note("at once"));
  EXPECT_TRUE(events->wait_for("at once"));
  EXPECT_TRUE(events->wait_for("first"));
  EXPECT_TRUE(events->wait_for("second"));
  test::stop_actors(system, {one});
}

// `two` represents a frontend that forwards the requests that it has read.
TEST_F(Loop, RunsOtherActorsBeforeAfterPollCallbacks) {
  auto one = system.actors().spawn<worker>(a.node());
  auto two = system.actors().spawn<worker>(a.node());
  auto* self = caf::actor_cast<worker*>(one);
  (void)thread_of(two);
  std::promise<std::string> order;
  std::string seen;  // accessed only on the loop's thread
  caf::anon_send(one, task{[&] {
                   self->after_poll([&] { order.set_value(seen + "polled"); });
                   self->defer([&] { seen += "deferred, "; });
                   post(two, task{[&] { post(one, task{[&] { seen += "passed on, "; }}); }});
                 }});
  EXPECT_EQ(order.get_future().get(), "deferred, passed on, polled");
  test::stop_actors(system, {one, two});
}

TEST_F(Loop, RunsTheOtherActorsBetweenTheRoundsOfOneActor) {
  auto one = system.actors().spawn<worker>(a.node());
  auto two = system.actors().spawn<worker>(a.node());
  auto* self = caf::actor_cast<worker*>(one);
  (void)thread_of(two);
  std::promise<std::string> order;
  std::string seen;  // accessed only on the loop's thread
  post(one, task{[&] {
         self->in_next_round([&] {
           seen += "first, ";
           post(two, task{[&] { seen += "other, "; }});
           self->in_next_round([&] { order.set_value(seen + "second"); });
         });
       }});
  EXPECT_EQ(order.get_future().get(), "first, other, second");
  test::stop_actors(system, {one, two});
}

TEST_F(Loop, EndsAnActorThatThrowsInItsRoundBeforeItRunsAnythingElse) {
  const auto one = system.actors().spawn<worker>(a.node());
  auto* self = caf::actor_cast<worker*>(one);
  one->attach_functor([to = events] { to->add("ended"); });
  std::atomic<int> later_runs{0};
  post(one, task{[&] {
         self->in_next_round([&] {
           self->defer([&] { ++later_runs; });
           throw std::runtime_error{"broken"};
         });
         self->in_next_round([&] { ++later_runs; });
       }});
  ASSERT_TRUE(events->wait_for("ended"));
  EXPECT_EQ(later_runs.load(), 0);
  EXPECT_EQ(a.log->count("actor_failed"), 1u);
}

TEST_F(Loop, SkipsTheRoundOfAnActorThatHasQuit) {
  const auto one = system.actors().spawn<worker>(a.node());
  auto two = system.actors().spawn<worker>(a.node());
  auto* self = caf::actor_cast<worker*>(one);
  std::promise<bool> result;
  bool has_run = false;  // accessed only on the loop's thread
  post(one, task{[&] {
         self->in_next_round([&] { has_run = true; });
         post_after_poll(*system.loop(), two, task{[&] { result.set_value(has_run); }});
         self->quit();
       }});
  EXPECT_FALSE(result.get_future().get());
  test::stop_actors(system, {two});
}

TEST_F(Loop, RunsExecutorCompletionsOnTheLoopThread) {
  auto one = system.actors().spawn<worker>(a.node());
  auto loop = thread_of(one);
  std::promise<bool> on_loop;
  a.node()->ports.executor->run(
      lane::bulk, [] {}, one, task{[&] { on_loop.set_value(std::this_thread::get_id() == loop); }});
  EXPECT_TRUE(on_loop.get_future().get());
  test::stop_actors(system, {one});
}

TEST_F(Loop, ShutsDownWithPendingTimersAndMessages) {
  auto one = system.actors().spawn<worker>(a.node());
  for (int i = 0; i < 1000; ++i) {
    a.node()->ports.clock->after(milliseconds{i}, one, task{[] {}});
    caf::anon_send(one, task{[] {}});
  }
  test::stop_actors(system, {one});
  for (int i = 0; i < 1000; ++i) caf::anon_send(one, task{[] {}});
}

TEST_F(Loop, DeliversFramesBetweenNodesInOneProcess) {
  auto two_nodes = test::make_cluster({"b", "c"}, home.path());
  auto b = test::start_node(system, two_nodes, "b", local);
  auto c = test::start_node(system, two_nodes, "c", local);
  auto listener = test::spawn_listener(system, b.node(), "listener", events);
  auto echo = test::spawn_echo(system, c.node(), "echo");
  auto heartbeat = test::make_heartbeat(b.node(), "listener", "echo", 1);
  EXPECT_EQ(b.node()->send(c.node()->id, heartbeat), errc::none);
  EXPECT_TRUE(events->wait_for("received 1."));
  test::stop_actors(system, {listener, echo});
  // The actor's removal from the registry runs concurrently with its exit notification.
  while (c.node()->registry->find(actor_key_of("echo"))) std::this_thread::yield();
  EXPECT_EQ(b.node()->send(c.node()->id, heartbeat), errc::none);
  EXPECT_TRUE(c.log->wait_for("frame_dropped reason=no_actor"));
  auto gone = c.node()->id;
  c.live->stop();
  EXPECT_EQ(b.node()->send(gone, heartbeat), errc::unreachable);
}

}  // namespace
}  // namespace understudy

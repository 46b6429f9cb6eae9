// loop_system starts CAF with its I/O module, the *middleman*, whose thread is the node's event
// loop. With CAF 1.x, it also replaces CAF's clock. stepped_system is in stepped_system.cpp.
#include "runtime/caf/systems.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/caf/post.hpp"

#include <caf/actor_registry.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/io/middleman.hpp>
#include <caf/io/network/multiplexer.hpp>

#include <algorithm>
#include <future>
#include <latch>
#include <thread>
#include <tuple>
#include <unistd.h>
#include <utility>

#if UNDERSTUDY_CAF_1
#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/detail/actor_system_access.hpp>
#include <kj/mutex.h>

#include <map>
#include <vector>
#endif

namespace understudy {

namespace {

std::unique_ptr<caf::actor_system_config> loop_config(unsigned workers) {
  register_caf_types();
  auto config = std::make_unique<caf::actor_system_config>();
  config->load<caf::io::middleman>();
#if UNDERSTUDY_CAF_1
  const std::string prefix = "caf.";
  config->set("caf.scheduler.policy", "sharing");
#else
  const std::string prefix;
  config->set("scheduler.policy", caf::atom("sharing"));
#endif
  // With work sharing, an idle worker sleeps. With work stealing, it would poll.
  config->set(prefix + "scheduler.max-threads", std::max(static_cast<int>(workers), 1));
  config->set(prefix + "middleman.workers", 0);
  // Limit the messages per resume, so that an actor that sends messages to itself cannot starve the
  // sockets.
  config->set(prefix + "scheduler.max-throughput", messages_per_turn);
  // Read once per readiness event. A second read costs a system call and almost never returns data.
  config->set(prefix + "middleman.max-consecutive-reads", 1);
  return config;
}

#if UNDERSTUDY_CAF_1

/// Replaces the clock of CAF 1.1, which waits on a std::condition_variable. Some standard
/// libraries, such as conda-forge's, implement that wait with the wall clock. If the wall clock
/// stepped back by an hour, all timers of the node would stop for that hour.
class steady_actor_clock final : public caf::actor_clock {
 public:
  using actor_clock::schedule;

  ~steady_actor_clock() override { state_.lockExclusive()->is_stopping = true; }

  caf::disposable schedule(time_point due, caf::action f) override {
    // Destroying a timer can terminate an actor, so `cancelled` must outlive the lock.
    std::vector<caf::action> cancelled;
    auto locked = state_.lockExclusive();
    locked->pending.emplace(due, f);
    if (locked->pending.size() > 2 * locked->size_after_sweep) cancelled = locked->sweep();
    return std::move(f).as_disposable();
  }

 private:
  struct state {
    std::multimap<time_point, caf::action> pending;
    std::size_t size_after_sweep = 0;
    bool is_stopping = false;

    /// Removes and returns the cancelled timers. CAF only marks them, and leaves the removal to the
    /// clock. Each answered request would otherwise hold memory for the rest of its timeout.
    std::vector<caf::action> sweep() {
      std::vector<caf::action> cancelled;
      std::erase_if(pending, [&](const auto& timer) {
        if (!timer.second.disposed()) return false;
        cancelled.push_back(timer.second);
        return true;
      });
      size_after_sweep = pending.size();
      return cancelled;
    }
  };

  /// The timer thread: runs each action when it is due, until the destructor stops it.
  void run() {
    for (;;) {
      auto locked = state_.lockExclusive();
      if (locked->is_stopping) return;

      // Sleep until the first timer is due. An earlier timer, or the destructor, ends the sleep.
      const auto next_due = [](const state& current, time_point otherwise) {
        return current.pending.empty() ? otherwise : current.pending.begin()->first;
      };
      const auto due = next_due(*locked, now() + std::chrono::hours{1});
      if (const auto delay = due - now(); delay.count() > 0) {
        locked.wait(
            [&](const state& current) {
              return current.is_stopping || next_due(current, due) < due;
            },
            std::chrono::nanoseconds{delay}.count() * kj::NANOSECONDS);
        continue;
      }

      // The action runs without the lock, because it may schedule another timer.
      const auto first = locked->pending.extract(locked->pending.begin());
      locked.release();
      first.mapped().run();
    }
  }

  kj::MutexGuarded<state> state_;
  std::jthread thread_{[this] { run(); }};
};

std::unique_ptr<caf::actor_system> make_loop_actors(caf::actor_system_config& config) {
  const auto setup = [](caf::actor_system& system, caf::actor_system_config&, void*) {
    caf::detail::actor_system_access{system}.clock(std::make_unique<steady_actor_clock>());
  };
  return std::make_unique<caf::actor_system>(config, +setup, nullptr);
}

#else

std::unique_ptr<caf::actor_system> make_loop_actors(caf::actor_system_config& config) {
  return std::make_unique<caf::actor_system>(config);
}

#endif

}  // namespace

/// CAF polls the sockets between two rounds of functions that were posted to the multiplexer.
void post_after_poll(actor_loop& loop, caf::actor to, task msg) {
  call_on_loop(loop, [to = std::move(to), msg = std::move(msg)] { post(to, msg); });
}

void call_on_loop(actor_loop& loop, std::function<void()> f) {
  static_cast<caf::io::network::multiplexer&>(loop).post(std::move(f));
}

loop_system::loop_system(unsigned workers, std::function<void(std::size_t)> on_abandoned,
                         void (*on_worker_start)())
    : config_(loop_config(workers)),
      actors_(make_loop_actors(*config_)),
      on_abandoned_(std::move(on_abandoned)) {
  // Lower the priority of CAF's workers. A thread can change only its own nice value, so one actor
  // is spawned for each worker. The latch blocks each actor until all are running, which ensures
  // that no worker runs two of them.
  const auto all_running = std::make_shared<std::latch>(workers);
  const auto lower_priority = [all_running, on_worker_start](int increment) {
    if (on_worker_start != nullptr) on_worker_start();
    [[maybe_unused]] const int niceness = ::nice(increment);
    all_running->arrive_and_wait();
  };
  // The increment is an argument, because CAF 0.17 dereferences a null pointer when it spawns a
  // function without arguments.
  for (unsigned i = 0; i < workers; ++i) actors_->spawn(lower_priority, /*increment=*/10);
}

loop_system::~loop_system() {
  constexpr std::chrono::seconds wait_max{5};  // As for a job that ignores its stop token.
  // CAF cannot wait for its actors with a timeout, so another thread waits, and this one times it.
  std::packaged_task<void()> await_actors{
      [&registry = actors_->registry()] { registry.await_running_count_equal(0); }};
  const auto all_ended = await_actors.get_future();
  std::thread waiter{std::move(await_actors)};
  if (all_ended.wait_for(wait_max) == std::future_status::ready) {
    waiter.join();
    return;
  }
  // Some actors are still running. Destroying the system would wait for them, perhaps for ever, so
  // it is leaked instead.
  waiter.detach();
  if (on_abandoned_) on_abandoned_(actors_->registry().running());
  std::ignore = actors_.release();
  std::ignore = config_.release();
}

actor_loop* loop_system::loop() {
  return &actors_->middleman().backend();
}

}  // namespace understudy

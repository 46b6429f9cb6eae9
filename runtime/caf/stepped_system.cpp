// The stepped scheduler and its clocks, for CAF 1.x and for CAF 0.17.
//
// CAF's own deterministic scheduler has one clock for the whole actor system, whereas each
// simulated process needs its own time and its own timers, which end with the process. CAF has no
// public way to replace the clock, so this file uses `caf::detail`.
#include "runtime/caf/caf_message.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/caf/systems.hpp"

#include <caf/sec.hpp>

#include <utility>

namespace understudy {
namespace {

/// Returns true if `reason` only wraps a text, such as that of an exception.
bool has_only_text(const caf::error& reason) {
  return reason == caf::sec::runtime_error && reason.context().match_elements<std::string>();
}

/// An actor keeps its turn until its mailbox is empty. If it keeps sending to itself, this class
/// lets the other actors run, so that at least its supervisor can end it.
class turn_limit {
 public:
  /// Call before each step. `jobs` is the scheduler's queue.
  template <class Queue>
  void enforce(Queue& jobs) {
    const void* next = jobs.empty() ? nullptr : jobs.front();
    const bool keeps_turn = next != nullptr && next == running_;
    if (next != nullptr) running_ = next;
    steps_ = keeps_turn ? steps_ + 1 : 0;
    if (steps_ < steps_max) return;

    // The actor has used up its turn, and goes to the back.
    jobs.push_back(jobs.front());
    jobs.pop_front();
    steps_ = 0;
  }

 private:
  static constexpr std::size_t steps_max = 100'000;

  const void* running_ = nullptr;
  std::size_t steps_ = 0;
};

}  // namespace
}  // namespace understudy

#if UNDERSTUDY_CAF_1

#include <caf/action.hpp>
#include <caf/actor_clock.hpp>
#include <caf/actor_system_config.hpp>
#include <caf/detail/actor_system_access.hpp>
#include <caf/init_global_meta_objects.hpp>
#include <caf/io/middleman.hpp>
#include <caf/logger.hpp>
#include <caf/resumable.hpp>
#include <caf/scheduler.hpp>

#include <deque>
#include <utility>

namespace understudy {

namespace {

struct timer_list {
  std::chrono::steady_clock::time_point now;
  std::multimap<std::chrono::steady_clock::time_point, caf::action> pending;
};

/// Passes CAF's timers to the selected list. Without a list, the time stands still.
class selecting_clock final : public caf::actor_clock {
 public:
  using actor_clock::schedule;

  void select(timer_list* timers) { timers_ = timers; }
  time_point now() const noexcept override { return timers_ ? timers_->now : time_point{}; }
  caf::disposable schedule(time_point due, caf::action f) override {
    if (timers_ != nullptr) timers_->pending.emplace(due, f);
    return std::move(f).as_disposable();
  }

 private:
  timer_list* timers_ = nullptr;
};

selecting_clock& clock_of(stepped_system& system) {
  return static_cast<selecting_clock&>(system.actors().clock());
}

}  // namespace

/// Runs one message at a time, in the same order as the test scheduler of CAF 0.17.
class stepped_scheduler final : public caf::scheduler {
 public:
  void schedule(caf::resumable* job) override { jobs_.push_back(job); }
  void delay(caf::resumable* job) override { jobs_.push_back(job); }
  void start() override {}
  void stop() override {
    while (step()) {
    }
  }

  bool step() {
    turns_.enforce(jobs_);
    if (jobs_.empty()) return false;
    auto* job = jobs_.front();
    jobs_.pop_front();
    // An actor with further messages keeps its turn. Otherwise, the queue gives up its reference.
    if (job->resume(this, 1) == caf::resumable::resume_later)
      jobs_.push_front(job);
    else
      job->deref_resumable();
    return true;
  }

 private:
  std::deque<caf::resumable*> jobs_;
  turn_limit turns_;
};

void register_caf_types() {
  [[maybe_unused]] static const bool is_registered = [] {
    caf::core::init_global_meta_objects();
    caf::io::middleman::init_global_meta_objects();
    caf::init_global_meta_objects<caf::id_block::understudy>();
    return true;
  }();
}

std::string exit_reason_text(caf::actor_system&, const caf::error& reason) {
  return has_only_text(reason) ? reason.context().get_as<std::string>(0) : caf::to_string(reason);
}

stepped_system::stepped_system() {
  register_caf_types();
  config_ = std::make_unique<caf::actor_system_config>();
  // This hook is the only moment at which CAF lets us replace its clock and its scheduler.
  const auto setup = [](caf::actor_system& system, caf::actor_system_config&, void*) {
    caf::detail::actor_system_access access{system};
    access.clock(std::make_unique<selecting_clock>());
    access.scheduler(std::make_unique<stepped_scheduler>());
  };
  actors_ = std::make_unique<caf::actor_system>(*config_, +setup, nullptr);
  actors_->await_actors_before_shutdown(false);
  scheduler_ = &static_cast<stepped_scheduler&>(actors_->scheduler());
}

stepped_system::~stepped_system() = default;

bool stepped_system::step() {
  return scheduler_->step();
}

class stepped_timers::process_clock final : public timer_list {};

stepped_timers::scope::scope(stepped_system& system, stepped_timers& timers, time_point now)
    : system_(system) {
  caf::logger::current_logger(nullptr);  // Otherwise CAF calls the logger for each message.
  timers.clock_->now = now;
  clock_of(system_).select(timers.clock_.get());
}

stepped_timers::scope::~scope() {
  clock_of(system_).select(nullptr);
}

stepped_timers::stepped_timers() : clock_(std::make_unique<process_clock>()) {}

stepped_timers::~stepped_timers() = default;

std::optional<stepped_timers::time_point> stepped_timers::next_deadline() const {
  for (const auto& [due, f] : clock_->pending)
    if (!f.disposed()) return due;
  return std::nullopt;
}

void stepped_timers::fire_due() {
  auto& timers = clock_->pending;
  while (!timers.empty() && timers.begin()->first <= clock_->now)
    timers.extract(timers.begin()).mapped().run();
}

void stepped_timers::clear() {
  for (auto& [due, f] : std::exchange(clock_->pending, {})) f.dispose();
}

}  // namespace understudy

#else  // CAF 0.17

#include <caf/actor_system_config.hpp>
#include <caf/atom.hpp>
#include <caf/detail/test_actor_clock.hpp>
#include <caf/logger.hpp>
#include <caf/scheduler/test_coordinator.hpp>

#include <utility>

namespace understudy {

/// CAF's deterministic scheduler with a replaceable clock. CAF 0.17 asks the scheduler for the
/// clock whenever an actor reads the time, sets a timer or cancels a timer.
class stepped_scheduler final : public caf::scheduler::test_coordinator {
 public:
  using test_coordinator::test_coordinator;

  /// Replaces the clock. Null selects the scheduler's own clock, which never advances.
  void select_clock(caf::detail::test_actor_clock* selected) { selected_ = selected; }
  caf::detail::test_actor_clock& clock() noexcept override {
    return selected_ != nullptr ? *selected_ : test_coordinator::clock();
  }

  bool step() {
    turns_.enforce(jobs);
    return try_run_once();
  }

 private:
  caf::detail::test_actor_clock* selected_ = nullptr;
  turn_limit turns_;
};

namespace {

stepped_scheduler& scheduler_of(stepped_system& system) {
  return static_cast<stepped_scheduler&>(system.actors().scheduler());
}

std::unique_ptr<caf::actor_system_config> stepped_config() {
  auto config = std::make_unique<caf::actor_system_config>();
  config->set("scheduler.policy", caf::atom("testing"));
  config->module_factories.emplace_back(
      [](caf::actor_system& system) { return new stepped_scheduler(system); });
  config->set("logger.verbosity", caf::atom("quiet"));
  return config;
}

}  // namespace

void register_caf_types() {}

std::string exit_reason_text(caf::actor_system& system, const caf::error& reason) {
  return has_only_text(reason) ? reason.context().get_as<std::string>(0) : system.render(reason);
}

stepped_system::stepped_system()
    : config_(stepped_config()),
      actors_(std::make_unique<caf::actor_system>(*config_)),
      scheduler_(&dynamic_cast<stepped_scheduler&>(actors_->scheduler())) {}

stepped_system::~stepped_system() = default;

bool stepped_system::step() {
  return scheduler_->step();
}

class stepped_timers::process_clock final : public caf::detail::test_actor_clock {
 public:
  /// Empties the schedule before destroying the timers, because destroying a timer can terminate an
  /// actor, which then calls this clock.
  void cancel_all() override {
    actor_lookup_.clear();
    schedule_map dropped;
    dropped.swap(schedule_);
  }
};

stepped_timers::scope::scope(stepped_system& system, stepped_timers& timers, time_point now)
    : system_(system) {
  // Otherwise CAF calls the logger for each message.
  caf::logger::set_current_actor_system(nullptr);
  timers.clock_->current_time = now;
  scheduler_of(system_).select_clock(timers.clock_.get());
}

stepped_timers::scope::~scope() {
  scheduler_of(system_).select_clock(nullptr);
}

stepped_timers::stepped_timers() : clock_(std::make_unique<process_clock>()) {}

stepped_timers::~stepped_timers() = default;

std::optional<stepped_timers::time_point> stepped_timers::next_deadline() const {
  if (clock_->schedule().empty()) return std::nullopt;
  return clock_->schedule().begin()->first;
}

void stepped_timers::fire_due() {
  clock_->trigger_expired_timeouts();
}

void stepped_timers::clear() {
  clock_->cancel_all();
}

}  // namespace understudy

#endif

#include "runtime/caf/systems.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/caf/post.hpp"

#include <caf/actor_system_config.hpp>
#include <caf/atom.hpp>
#include <caf/detail/test_actor_clock.hpp>
#include <caf/io/middleman.hpp>
#include <caf/mailbox_element.hpp>
#include <caf/scheduled_actor.hpp>
#include <caf/scheduler/test_coordinator.hpp>

#include <utility>

namespace understudy {

namespace {

std::unique_ptr<caf::actor_system_config> loop_config() {
  auto config = std::make_unique<caf::actor_system_config>();
  config->load<caf::io::middleman>();
  // The node's actors run on the event loop, so one scheduler thread suffices for CAF's internal
  // actors. The work-sharing policy avoids the polling that work stealing requires.
  config->set("scheduler.max-threads", 1);
  config->set("scheduler.policy", caf::atom("sharing"));
  config->set("middleman.workers", 0);
  // Limit the messages per resume, so that an actor that sends messages to itself cannot starve the
  // sockets.
  config->set("scheduler.max-throughput", 1000);
  // Read once per readiness event. A second read costs a system call and almost never returns data.
  config->set("middleman.max-consecutive-reads", 1);
  return config;
}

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

 private:
  caf::detail::test_actor_clock* selected_ = nullptr;
};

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

template <class Message>
void handle_now(caf::execution_unit* unit, const caf::actor& receiver, Message msg) {
  if (!receiver) return;
  caf::mailbox_element_vals<Message> message{nullptr, caf::make_message_id(), {}, std::move(msg)};
  auto* actor = static_cast<caf::scheduled_actor*>(caf::actor_cast<caf::abstract_actor*>(receiver));
  (void)actor->activate(unit, message);
}

}  // namespace

/// CAF 0.17 polls the sockets between two rounds of functions that were posted to the multiplexer.
void post_after_poll(actor_loop& loop, caf::actor to, task msg) {
  call_on_loop(loop, [to = std::move(to), msg = std::move(msg)] { post(to, msg); });
}

void call_on_loop(actor_loop& loop, std::function<void()> f) {
  static_cast<caf::io::network::multiplexer&>(loop).post(std::move(f));
}

loop_system::loop_system()
    : config_(loop_config()), actors_(std::make_unique<caf::actor_system>(*config_)) {}

loop_system::~loop_system() = default;

actor_loop* loop_system::loop() {
  return &actors_->middleman().backend();
}

stepped_system::stepped_system()
    : config_(stepped_config()),
      actors_(std::make_unique<caf::actor_system>(*config_)),
      scheduler_(&dynamic_cast<caf::scheduler::test_coordinator&>(actors_->scheduler())) {}

stepped_system::~stepped_system() = default;

bool stepped_system::step() {
  return scheduler_->try_run_once();
}

void stepped_system::deliver_now(const caf::actor& to, frame msg) {
  handle_now(actors_->dummy_execution_unit(), to, std::move(msg));
}

void stepped_system::deliver_now(const caf::actor& to, task msg) {
  handle_now(actors_->dummy_execution_unit(), to, std::move(msg));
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

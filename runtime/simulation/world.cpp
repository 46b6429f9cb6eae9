// The path of one event:
//
// 1. step() takes the earliest event from the queue, and sets the virtual time to it.
// 2. dispatch_to_node() drops the event if its process has ended, and holds it back while the
//    process is paused or busy.
// 3. run_iteration() hands the event to the process, and runs its actors until they are idle. That
//    is one iteration of the process's event loop.
// 4. run_checks() fails the run if an invariant is violated.
//
// Code takes no virtual time unless it calls simulate_work(). spend_time() then lets the process
// run ahead of the simulation, and the process is "busy" until the simulation has caught up.
#include "runtime/simulation/world.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/machine/sim_executor.hpp"

#include <caf/actor_registry.hpp>
#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <exception>

namespace understudy::sim {

namespace {

/// An iteration that runs this many actor steps is treated as a livelock.
constexpr std::size_t iteration_steps_max = 1'000'000;

/// The longest wait for a wakeup. A CAF timer may lie so far ahead that its virtual time would
/// overflow, so such a timer is reached by several wakeups.
constexpr duration caf_wakeup_delay_max = std::chrono::hours{24};

/// The process whose event loop is running on this thread, or null.
thread_local incarnation* running_process = nullptr;

/// The exception that unwinds a handler which has crashed or would never return. It does not derive
/// from std::exception, because the handler might catch that and carry on.
struct handler_frozen {};

}  // namespace

// -- The nodes

world::world(simulation_options options)
    : options_(std::move(options)),
      seeds_(options_.seed),
      workload_random_(seeds_.stream("workload")),
      foreign_(*this),
      network_(*this) {
  system().await_actors_before_shutdown(false);
}

world::~world() {
  // Kill the nodes first, so that no actor outlives the ports that it uses.
  const auto failed_before = failed_;
  for (auto& each : nodes_) {
    try {
      each->kill();
    } catch (const std::exception& e) {
      // A leaked actor would crash the process later, at an unrelated place. Report the leak here.
      std::fprintf(stderr, "%s\n", e.what());
      if (!failed_before) std::abort();
    }
  }
  queue_.clear();
  nodes_.clear();
}

node& world::add_node(const std::string& name, node_program program, bool is_member) {
  names_.insert(std::lower_bound(names_.begin(), names_.end(), name), name);
  nodes_.push_back(
      std::make_unique<node>(*this, nodes_.size(), name, std::move(program), is_member));
  network_.grow(nodes_.size());
  return *nodes_.back();
}

node& world::find(std::string_view name) {
  for (auto& each : nodes_)
    if (each->name() == name) return *each;
  fail("there is no node " + std::string{name});
}

node* world::find(node_id id) {
  for (auto& each : nodes_)
    if (each->id() == id) return each.get();
  return nullptr;
}

std::string world::leader() const {
  auto leader_name = hooks_.leader_locator ? hooks_.leader_locator() : std::string{};
  return leader_name.empty() && !names_.empty() ? names_.front() : leader_name;
}

node& world::add_foreign_node(const std::string& name, node_program program,
                              foreign_identity identity) {
  // A foreign node is not in `names_`, so that tests and fault plans do not see it.
  nodes_.push_back(std::make_unique<node>(*this, nodes_.size(), name, std::move(program),
                                          /*is_member=*/false, std::move(identity)));
  network_.grow(nodes_.size());
  return *nodes_.back();
}

std::vector<peer> world::members() const {
  std::vector<peer> peers;
  for (const auto& each : nodes_)
    if (each->is_member()) peers.push_back({each->id(), each->name()});
  std::ranges::sort(peers, {}, &peer::name);
  return peers;
}

// -- Scheduling events

void world::schedule_frame(std::uint32_t from, std::uint32_t to, duration delay, frame f,
                           bool damaged) {
  queue_.push(now_ + delay, {.kind = damaged ? event_kind::damaged_frame : event_kind::frame,
                             .from = from,
                             .to = to,
                             .payload = std::move(f),
                             .sent_at = now_});
}

void world::schedule_timer(const incarnation& process, duration local_delay, caf::actor receiver,
                           task work) {
  // The delay is measured on the node's clock, which may run faster or slower than virtual time.
  queue_.push(now_ + process.clock->virtual_delay(local_delay),
              {.kind = event_kind::timer,
               .to = process.node_index,
               .start_count = process.start_count,
               .deadline = process.clock->now() + local_delay,
               .receiver = receiver.address(),
               .work = std::move(work)});
}

void world::schedule_disk_item(const incarnation& process, std::size_t lane, duration delay) {
  queue_.push(now_ + delay, {.kind = event_kind::disk_work,
                             .from = static_cast<std::uint32_t>(lane),
                             .to = process.node_index,
                             .start_count = process.start_count});
}

void world::schedule_call(duration delay, std::function<void()> f) {
  queue_.push(now_ + std::max(delay, duration{0}),
              {.kind = event_kind::call, .work = task{std::move(f)}});
}

void world::requeue(const incarnation& process, std::vector<event> deferred) {
  for (auto& each : deferred) queue_.push(now_, std::move(each));
  if (!process.alive) drop_frames_of(process);
}

void world::drop_frames_of(const incarnation& process) {
  // A frame that has arrived, and waits for the process, was in its socket buffer. A frame with a
  // send time in the future comes from a handler that ran ahead, and the process has ended before
  // that time.
  const auto is_lost = [&](const event& each) {
    const bool has_waited = each.to == process.node_index && each.has_arrived;
    const bool is_unsent = each.from == process.node_index && each.sent_at > now_;
    return !each.payload.empty() && (has_waited || is_unsent);
  };
  for (const auto& each : queue_.take_if(is_lost))
    network_.on_dropped(each.from, each.to, each.payload, each.sent_at > now_);
}

// -- Dispatching events

bool world::step(duration limit) {
  if (queue_.empty() || queue_.next_time() > limit) return false;

  // Events that keep scheduling each other without a delay would never reach `limit`.
  if (queue_.next_time() == now_)
    ++events_at_current_time_;
  else
    events_at_current_time_ = 0;
  if (events_at_current_time_ > iteration_steps_max)
    fail("livelock: zero-delay timers prevent virtual time from advancing");
  now_ = queue_.next_time();
  dispatch(queue_.pop());
  return true;
}

void world::dispatch(event e) {
  ++event_count_;
  hash_event(e);
  if (e.kind == event_kind::call)
    e.work();
  else
    dispatch_to_node(*nodes_[e.to], e);
  run_checks();
}

void world::dispatch_to_node(node& target, event& e) {
  auto* process = target.current_incarnation();

  // Timers and disk work end with the process that has started them. Frames reach any process.
  const bool bound_to_incarnation = e.kind == event_kind::timer ||
                                    e.kind == event_kind::caf_timer ||
                                    e.kind == event_kind::disk_work;
  const bool is_same_process = process != nullptr && process->start_count == e.start_count;
  if (bound_to_incarnation && !is_same_process) return;

  // The event waits while the process is paused, or busy with a handler that takes time.
  e.has_arrived = true;
  if (target.paused()) {
    target.defer(std::move(e));
    return;
  }
  if (process != nullptr && now_ < process->busy_until) {
    queue_.push(process->busy_until, std::move(e));
    return;
  }

  switch (e.kind) {
    case event_kind::frame:
      network_.on_arrival(e.from, e.to, std::move(e.payload), /*damaged=*/false);
      break;
    case event_kind::damaged_frame:
      network_.on_arrival(e.from, e.to, std::move(e.payload), /*damaged=*/true);
      break;
    case event_kind::timer: fire_timer(target, e); break;
    case event_kind::caf_timer: fire_caf_timers(target, *process); break;
    case event_kind::disk_work:
      target.run_iteration([&] { process->executor->finish_item(e.from); });
      break;
    case event_kind::call: break;  // dispatch() runs calls itself.
  }
}

void world::fire_timer(node& target, event& e) {
  auto& clock = target.clock();
  // If a fault has slowed the node's clock since the timer was set, the event comes before the
  // deadline on that clock. Queue it again for the rest of the time.
  if (auto remaining = e.deadline - clock.now(); remaining > duration{0}) {
    queue_.push(now_ + std::max(clock.virtual_delay(remaining), duration{1}), std::move(e));
    return;
  }
  target.run_iteration([&] { post(caf::actor_cast<caf::actor>(e.receiver), std::move(e.work)); });
}

/// Schedules an event for the earliest CAF timer of `process`, unless an event is already scheduled
/// for that time or earlier. A process without CAF timers causes no events.
void world::schedule_caf_wakeup(incarnation& process) {
  const auto deadline = process.caf_timers.next_deadline();
  if (!deadline || !process.alive) return;

  // Convert the deadline from the node's clock to virtual time.
  const auto local_now = process.clock->now();
  const auto local_delay =
      std::clamp<time_point>(*deadline, local_now, local_now + caf_wakeup_delay_max) - local_now;
  const auto wakeup = now_ + process.clock->virtual_delay(local_delay);
  if (process.caf_wakeup && *process.caf_wakeup <= wakeup) return;
  process.caf_wakeup = wakeup;
  queue_.push(wakeup, {.kind = event_kind::caf_timer,
                       .to = process.node_index,
                       .start_count = process.start_count});
}

/// Fires the CAF timers that are due. The iteration then schedules the next wakeup.
void world::fire_caf_timers(node& target, incarnation& process) {
  // An event cannot be cancelled. If an earlier timer was set after this wakeup was scheduled, that
  // timer's wakeup has replaced this one, and this event is left over.
  if (!process.caf_wakeup || *process.caf_wakeup > now_) return;
  process.caf_wakeup.reset();
  target.run_iteration([&] { process.caf_timers.fire_due(); });
}

// -- Checks

/// Adds `e` to the trace hash, by which tests verify that two runs of a seed are identical.
void world::hash_event(const event& e) {
  hash_.add(static_cast<std::uint64_t>(now_.count()));
  hash_.add(static_cast<std::uint64_t>(e.kind) << 32 | e.from);
  hash_.add(e.start_count << 32 | e.to);
  if (e.payload.empty()) return;
  hash_.add(e.payload.type());
  e.payload.for_each_fragment(0, e.payload.size(), [this](auto bytes) { hash_.add(bytes); });
}

void world::run_checks() {
  if (violation_) fail(*violation_);
  for (const auto& [name, check] : hooks_.checks)
    if (auto violation = check()) fail(name + ": " + *violation);
}

void world::check_replicas(node& target) {
  try {
    for (const auto* replica : target.context()->ports.inspector->take_dirty()) {
      replica->check_invariants();
      // A foreign node belongs to another cluster, so it is not compared with our replicas.
      if (target.foreign()) continue;
      for (const auto& check : hooks_.replica_checks)
        if (auto violation = check(target, *replica))
          report_violation(target.name() + ": " + *violation);
    }
  } catch (const invariant_violation& e) {
    report_violation(target.name() + ": " + e.what());
  }
}

// -- Running the simulation, and one iteration of a process

void world::run_to(duration end) {
  while (step(end)) {
  }
  now_ = std::max(now_, end);
}

bool world::run_until(const std::function<bool()>& done, duration limit) {
  const auto end = now_ + std::min(limit, duration::max() / 2);  // Prevents an overflow.
  while (!done()) {
    if (step(end)) continue;
    // No further event is due in time. `done()` may depend on the time, so ask once more.
    now_ = end;
    return done();
  }
  return true;
}

void world::run_iteration(incarnation& process, const std::function<void()>& f) {
  if (in_iteration_) {
    // CAF catches exceptions from actors, so also record the violation to make sure that the run
    // fails.
    report_violation("the simulation was called from within an actor of " + process.name);
    fail(*violation_);
  }
  in_iteration_ = true;
  // If the process is still busy with a handler that has run ahead, a call from the test takes
  // effect after that handler. In any case, the time returns to that of the event afterwards.
  const auto event_time = std::exchange(now_, std::max(now_, process.busy_until));
  iteration_started_at_ = now_;
  running_process = &process;
  const auto restore = kj::defer([&] {
    now_ = event_time;
    running_process = nullptr;
  });

  // Let coverage marks and CAF's clock refer to this simulation and this process.
  const coverage_scope coverage_guard{coverage_};
  const stepped_timers::scope clock_guard{system_, process.caf_timers, process.clock->now()};

  // All nodes share one actor system, so the change in its number of actors belongs to this
  // process.
  const auto actors_before = static_cast<std::int64_t>(system().registry().running());
  f();
  const auto steps = run_actors(process);
  process.live_actors += static_cast<std::int64_t>(system().registry().running()) - actors_before;
  schedule_caf_wakeup(process);
  in_iteration_ = false;
  if (steps >= iteration_steps_max)
    fail("the actors of " + process.name +
         " never become idle (livelock); a message within a node takes no virtual time, so if "
         "actors call each other without a pause, let one of them wait with after()");
}

void world::spend_time(incarnation& process, duration length) {
  // An effect or a job has its own thread, and so does not hold up the event loop.
  if (process.blocking_time != nullptr) {
    *process.blocking_time += length;
    return;
  }
  if (!process.alive) throw handler_frozen{};

  // Run ahead of the simulation, but only until the handler would time out.
  const auto started_at = process.handler_started_at.value_or(now_);
  const auto limit = started_at + process.context->timing.handler_timeout();
  now_ = std::min(now_ + length, limit);
  process.busy_until = now_;

  // An event loop that is blocked for long sends busy heartbeats, for at most `stall_timeout`.
  const auto blocked_threshold = 2 * options_.timing.heartbeat;
  if (now_ - iteration_started_at_ > blocked_threshold)
    process.busy_heartbeats_until =
        std::min(now_, iteration_started_at_ + options_.timing.stall_timeout);

  // The busy heartbeats also name the handler if it alone has been that slow. Record it for the
  // peers. A handler that spends time in several steps replaces its own earlier entry, and entries
  // that ended before this iteration are no longer needed.
  if (process.handler_started_at && now_ - started_at > blocked_threshold) {
    std::erase_if(process.slow_handlers, [&](const auto& each) {
      return each.until < iteration_started_at_ || each.from == started_at;
    });
    process.slow_handlers.push_back({current_work(), started_at, now_});
  }

  // A handler that has reached its timeout counts as hung, and the process aborts.
  if (now_ >= limit) crash_in_handler(process, message::Crash::Cause::HANG);
}

void world::crash_in_handler(incarnation& process, message::Crash::Cause cause) {
  if (process.alive) {
    process.busy_until = now_;
    nodes_[process.node_index]->freeze(cause);
  }
  throw handler_frozen{};
}

/// Runs the actors until all are idle, or up to the livelock limit. Returns the number of steps.
std::size_t world::run_actors(const incarnation& process) {
  std::size_t steps = 0;
  while (steps < iteration_steps_max && system_.step()) {
    ++steps;
    if (hooks_.on_step) hooks_.on_step(process.name);
  }
  return steps;
}

// -- The timeline, and failures

void world::log_event(std::string message, severity level) {
  hash_.add(message);
  timeline_.add({now_, {}, level, std::move(message)});
}

void world::log(const incarnation& process, severity level, std::string message, bool is_call,
                std::string_view name, std::initializer_list<log_field> fields) {
  hash_.add(message);
  timeline_entry entry{now_, process.name, level, std::move(message)};
  for (const auto& each : fields) entry.fields.emplace(each.name, each.value);
  entry.name = level == severity::event ? entry.field("event") : name;
  if (is_call)
    timeline_.add_call(std::move(entry));
  else
    timeline_.add(std::move(entry));
}

void world::report_violation(std::string message) {
  if (!violation_) violation_ = std::move(message);
}

void world::fail(const std::string& message) {
  failed_ = true;
  throw simulation_failure{
      fmt::format("seed {}, event {}, {:.6f} s: {}", options_.seed, event_count_,
                  std::chrono::duration<double>(now_).count(), message),
      timeline_.text()};
}

}  // namespace understudy::sim

void understudy::simulate_work(duration length) {
  if (auto* process = sim::running_process) process->sim->spend_time(*process, length);
}

void understudy::simulate_crash() {
  if (auto* process = sim::running_process)
    process->sim->crash_in_handler(*process, message::Crash::Cause::SEGMENTATION_FAULT);
}

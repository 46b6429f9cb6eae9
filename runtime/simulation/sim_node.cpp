// A node is a machine. Each start creates a new process on it, which the code calls an incarnation.
// The state of a node follows from these members:
//
//   down      no `incarnation_`. `powered_off_` tells a power loss from the end of a process.
//   running   `incarnation_` is set and alive.
//   paused    `paused_`, from pause() until resume(). Events wait in `deferred_events_`.
//   stalled   Like paused, but `stall_started_at_` is set too, and busy heartbeats go out.
//   stopping  `stopping_`, from request_stop() until the next start. If start() is called while the
//             process still runs, it sets `restart_pending_`.
//   frozen    `incarnation_` is set but not alive, from freeze() until abort_frozen(). A handler
//             has crashed or hangs, and the process is about to exit.
//
// Every process ends in terminate(): through crash() or kill(), because its root actor has exited
// (handle_root_exit()), or because it was frozen.
#include "runtime/simulation/sim_node.hpp"

#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/event_queue.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/machine/process_ports.hpp"
#include "runtime/simulation/machine/sim_executor.hpp"
#include "runtime/simulation/machine/sim_memory.hpp"
#include "runtime/simulation/machine/sim_observer.hpp"
#include "runtime/simulation/world.hpp"

#include <caf/send.hpp>

#include <algorithm>
#include <exception>
#include <stdexcept>
#include <utility>

namespace understudy::sim {

node::node(world& sim, std::size_t index, std::string name, node_program program, bool is_member,
           std::optional<foreign_identity> identity)
    : world_(sim),
      index_(index),
      name_(std::move(name)),
      foreign_(std::move(identity)),
      id_(node_id_of(foreign_ ? foreign_->claimed_name : name_)),
      is_member_(is_member),
      program_(std::move(program)),
      seeds_(sim.seeds().branch("node/" + name_)),
      lifecycle_random_(seeds_.stream("life")),
      executor_random_(seeds_.stream("executor")),
      clock_(sim.now()),
      disk_(std::make_unique<disk_image>(seeds_.stream("disk"))) {
  // The work items that a hung disk has blocked continue once the disk responds again.
  disk_->on_unhang([this] {
    if (incarnation_) incarnation_->executor->resume_parked();
  });
}

node::~node() = default;

const node_ptr& node::context() const {
  // The caller gets a reference, so the null pointer must outlive every node.
  static const auto& none = *new node_ptr{};
  return incarnation_ ? incarnation_->context : none;
}

caf::actor node::root() const {
  return incarnation_ ? incarnation_->root : caf::actor{};
}

std::vector<const inspectable*> node::replicas() const {
  if (!incarnation_) return {};
  auto found = incarnation_->context->ports.inspector->replicas();
  std::erase_if(found,
                [](const auto* each) { return each->view().service == metadata_group_name; });
  return found;
}

// -- Starting a process

std::shared_ptr<incarnation> node::make_incarnation(const starting_node_ptr& context) {
  // The simulator's state of the process.
  auto process = std::make_shared<incarnation>();
  process->sim = &world_;
  process->node_index = static_cast<std::uint32_t>(index_);
  process->start_count = ++start_count_;
  process->name = name_;
  process->clock = &clock_;
  process->disk = std::make_shared<disk_access>(*disk_);
  process->disk_errors_at_start = disk_->stats().errors;
  process->executor = std::make_shared<executor_port>(process, executor_random_, *disk_);

  // The node's identity and configuration. `incarnation` is a random number by which peers tell the
  // processes of this node apart. Setting its lowest bit keeps it from being 0.
  context->cluster = world_.options().cluster;
  context->name = foreign_ ? foreign_->claimed_name : name_;
  context->id = id_;
  context->incarnation = lifecycle_random_.next() | 1;
  context->views->publish({.nodes = world_.members()});
  context->timing = world_.options().timing;

  // The ports. Each start has its own random stream, so that the draws of one process do not affect
  // the next.
  context->ports = make_process_ports(
      process,
      std::make_shared<random_stream>(seeds_.stream("random/" + std::to_string(start_count_))));
  context->ports.http = world_.options().http;
  context->telemetry = std::make_shared<telemetry>(context->ports.clock, context->metrics);
  context->ports.log = make_recording_sink(context->ports.log, context->telemetry);
  context->ports.inspector = std::make_shared<understudy::replica_inspector>();
  context->ports.observer = process->observer = std::make_shared<observer_port>(process);
  context->memory = std::make_shared<memory_limit>(
      context->name,
      std::make_shared<sim_memory_probe>(memory_capacity_, context->ports.inspector));
  context->identity->set_id(load_cluster_id(*context->ports.disk));
  process->context = context;
  return process;
}

void node::start() {
  // If the node is still shutting down, restart the node after the shutdown completes.
  if (incarnation_) {
    restart_pending_ = stopping_;
    return;
  }

  // The machine's monotonic clock starts at an arbitrary value, as after a real boot.
  using std::chrono::seconds;
  clock_.boot(lifecycle_random_.between(seconds{1}, seconds{100'000}));
  exit_message_.clear();
  paused_ = false;
  stopping_ = false;
  restart_pending_ = false;
  powered_off_ = false;
  stall_started_at_.reset();
  last_busy_heartbeat_.reset();

  auto starting = std::make_shared<node_context>();
  incarnation_ = make_incarnation(starting);
  world_.log_event("start " + name_);

  // Run the program. A program that fails to start counts as a root actor that has exited.
  auto process = incarnation_;
  run_iteration([&] {
    try {
      process->root = program_(world_.system(), std::exchange(starting, nullptr));
      if (!process->root) process->exit_reason = "the program returned no root actor";
    } catch (const std::exception& e) {
      process->exit_reason = e.what();
    }
    if (!process->root) {
      process->root_exited = true;
      return;
    }
    process->root->attach_functor([process](const caf::error& reason) {
      process->root_exited = true;
      process->graceful_exit = !reason || reason == caf::exit_reason::user_shutdown;
      process->exit_reason = to_string(reason);
    });
  });
}

// -- Crashes, pauses and stalls

void node::crash() {
  if (!incarnation_) return;
  world_.log_event("crash " + name_);
  terminate(exit_kind::power_loss);
}

void node::kill() {
  if (!incarnation_) return;
  world_.log_event("kill " + name_);
  terminate(exit_kind::process_crash);
}

void node::restart() {
  crash();
  start();
}

void node::restart_empty() {
  crash();
  world_.log_event("new disk for " + name_);
  disk_->wipe();
  start();
}

void node::pause() {
  // Ignore a node that is down or paused. A stalled node can still be paused, which then also ends
  // its busy heartbeats.
  const bool is_stalled = stall_started_at_.has_value();
  if (!incarnation_ || (paused_ && !is_stalled)) return;
  world_.log_event("pause " + name_);
  paused_ = true;
  end_stall();
}

void node::stall() {
  if (!incarnation_ || paused_) return;
  world_.log_event("stall " + name_);
  paused_ = true;
  stall_started_at_ = world_.now();
}

std::optional<duration> node::last_busy_heartbeat() const {
  if (!incarnation_) return std::nullopt;

  // A handler is taking time through simulate_work().
  if (const auto until = incarnation_->busy_heartbeats_until; until && !paused_)
    return std::max(last_busy_heartbeat_, std::optional{std::min(world_.now(), *until)});

  // A stalled process sends busy heartbeats for at most `stall_timeout`.
  if (!stall_started_at_) return last_busy_heartbeat_;
  return std::min(world_.now(), *stall_started_at_ + world_.options().timing.stall_timeout);
}

void node::end_stall() {
  // Keep the time of the last busy heartbeat, which is computed from the start of the stall.
  last_busy_heartbeat_ = last_busy_heartbeat();
  stall_started_at_.reset();
}

void node::resume() {
  if (!paused_) return;
  world_.log_event("resume " + name_);
  paused_ = false;
  end_stall();
  world_.requeue(*incarnation_, std::exchange(deferred_events_, {}));
}

void node::defer(event e) {
  deferred_events_.push_back(std::move(e));
}

// -- Handlers that crash or hang

void node::freeze(crash_cause cause) {
  // A real process would end inside the handler. The simulator cannot end it there, because it is
  // in the middle of an iteration. It therefore cuts the process off from its ports, so that
  // whatever the actors do in the rest of the iteration has no effect.
  incarnation_->died_at = clock_.now();
  incarnation_->alive = false;
  // The disk work ends now too. It might otherwise pick up a log entry that no real process has
  // made.
  incarnation_->executor->crash();
  incarnation_->disk->fail_after(0);

  // Of all code of the application, only an ordinary CAF actor runs outside a scope.
  const auto work = current_work().handler != nullptr ? current_work() : work_of_caf_actors;

  // The process exits in an event of its own, unless the test has ended it by then.
  world_.schedule_call({}, [this, start = start_count_, work, cause] {
    if (incarnation_ && start_count_ == start) abort_frozen(work, cause);
  });
  incarnation_->busy_until += duration{1};  // No event may come before the exit.
}

/// Ends the process that freeze() has frozen in `work`, and schedules its restart.
void node::abort_frozen(const running_work& work, crash_cause cause) {
  const auto description = name_ + " aborts, because the handler " + work.handler +
                           (cause == crash_cause::HANG ? " has not returned" : " has crashed");
  ++crash_count_;
  exit_message_ = description;
  world_.log_event(description, severity::event);
  if (const auto& report = world_.options().on_failure) report("node " + description);

  // Record which work has caused the crash, while the disk port is still open.
  incarnation_->disk->fail_after(UINT64_MAX);
  record_crash(work, cause);
  terminate(exit_kind::process_crash);
  schedule_restart();
}

/// Leaves the evidence that a real crash would leave. In production, live_crash_recorder writes the
/// crash file, and the thread that sends the busy heartbeats tells the peers.
void node::record_crash(const running_work& work, crash_cause cause) {
  // Append the crash to the node's crash file.
  crash_entry entry{.node = id_,
                    .incarnation = context()->incarnation,
                    .wall_ms = clock_.wall_ms(),
                    .cause = cause,
                    .release = context()->crashes->release()};
  entry.set_work(work.handler, work.subject);
  auto& storage = *context()->ports.disk;
  const auto earlier = read_whole_file(storage, crash_file_name, crash_file_bytes_max);
  // On a full disk, the evidence is lost.
  (void)replace_file(storage, crash_file_name,
                     (earlier ? *earlier : "") + std::string{entry.bytes()});

  // Announce the crash to each running node of this cluster that is reachable.
  for (const auto& peer : world_.nodes()) {
    const bool is_alive = peer->running() && peer->incarnation_->alive;
    if (!is_alive || peer->foreign() || foreign()) continue;
    if (world_.network().is_cut(index_, peer->index())) continue;
    const auto& receiver = *peer->context();
    auto crash = entry.to_record(*receiver.ports.clock);
    crash.at = receiver.ports.clock->now();
    accept_announced_crash(receiver, crash);
  }
}

// -- Upgrades, graceful stops, and calls from the test

void node::upgrade() {
  if (!next_program_) return;
  world_.log_event("upgrade " + name_);
  program_ = std::exchange(next_program_, {});
}

void node::request_stop() {
  if (!incarnation_) return;
  world_.log_event("stop " + name_);
  stopping_ = true;
  // A paused process could not handle the request.
  resume();
  auto root = incarnation_->root;
  run_iteration([&] { caf::anon_send_exit(root, caf::exit_reason::user_shutdown); });
}

bool node::stop(duration limit) {
  request_stop();
  return world_.run_until([this] { return !incarnation_; }, limit);
}

caf::actor node::spawn(
    const std::function<caf::actor(caf::actor_system&, const node_ptr&)>& factory) {
  if (!incarnation_) world_.fail("node " + name_ + " is down and cannot spawn an actor");
  auto process = incarnation_;
  caf::actor actor;
  run_iteration([&] {
    actor = factory(world_.system(), process->context);
    process->extra_actors.push_back(actor);
  });
  return actor;
}

void node::call(const std::function<void()>& f) {
  if (!incarnation_) world_.fail("node " + name_ + " is down and cannot be called");
  run_iteration(f);
}

bool is_inside_actor(const node& any) {
  return any.world_.in_iteration_;
}

void queue_event(node& any, std::function<void()> f) {
  any.world_.schedule_call(duration{0}, std::move(f));
}

bool node::run_until(const std::function<bool()>& done, duration limit) {
  return world_.run_until(done, limit);
}

// -- Running and ending a process

void node::run_iteration(const std::function<void()>& f) {
  // Hold the process, because the iteration may end it.
  auto process = incarnation_;
  world_.run_iteration(*process, f);
  if (!process->alive) return;
  if (process->root_exited)
    handle_root_exit();
  else
    world_.check_replicas(*this);
}

/// Ends the process, whose root actor has exited, and schedules the restart.
void node::handle_root_exit() {
  auto process = incarnation_;
  const auto graceful = process->graceful_exit && stopping_;
  exit_message_ = "ended: " + process->exit_reason;
  world_.log_event(name_ + " " + exit_message_, graceful ? severity::info : severity::warning);

  // An exit that neither the test nor a fault has caused points to a bug.
  const auto& report = world_.options().on_failure;
  if (report && !graceful && !has_cause_to_exit())
    report("node " + name_ + " has exited: " + process->exit_reason);

  // Kill the test's own actors. Any actor that remains is one that the root has leaked.
  for (const auto& actor : std::exchange(process->extra_actors, {}))
    world_.run_iteration(*process, [&] { caf::anon_send_exit(actor, caf::exit_reason::kill); });
  if (process->live_actors != 0)
    world_.fail(std::to_string(process->live_actors) + " actors of " + name_ + " outlive its root");
  terminate(graceful ? exit_kind::graceful : exit_kind::process_crash);
  schedule_restart();
}

// A process has a cause to exit if it belongs to a foreign cluster, if a fault has touched its
// disk, or if the cluster has removed the node. A disk fault also excuses the next process, so this
// function updates world::last_excused_start.
bool node::has_cause_to_exit() {
  if (foreign_) return true;

  // With a disk that no fault has touched, the only cause is the node's removal from the cluster.
  auto& last_excused = world_.last_excused_start[name_];
  const bool has_disk_errors = disk_->stats().errors != incarnation_->disk_errors_at_start;
  if (start_count_ > last_excused && !has_disk_errors)
    return !check_membership(*incarnation_->context->ports.disk);

  last_excused = start_count_ + 1;  // The next process finds the same files.
  return true;
}

void node::schedule_restart() {
  // A node that the test has stopped stays down, unless start() was called during the shutdown.
  if (stopping_ && !restart_pending_) return;

  // A start that has waited for the shutdown follows at once. Otherwise the node restarts after the
  // configured delay, as under a service manager. A delay of 0 turns that off.
  const auto restart_delay = restart_pending_ ? duration{1} : world_.options().restart_delay;
  if (restart_delay <= duration{0}) return;

  world_.schedule_call(restart_delay, [this, start = start_count_] {
    // The test may have started the node meanwhile.
    if (start_count_ == start) this->start();
  });
}

namespace {

/// Returns true if `peer` would try to connect to `ended` now, and would get the refusal.
bool would_see_refusal(world& sim, const node& peer, const node& ended) {
  if (!peer.running() || peer.paused() || peer.foreign()) return false;
  if (peer.context()->observed->links.is_running(ended.id())) return false;
  return !sim.network().is_cut(peer.index(), ended.index()) &&
         !sim.network().is_cut(ended.index(), peer.index());
}

/// Tells the running nodes that the port of `ended` refuses connections. A real node learns that at
/// once. Here the news comes after the heartbeat timeout, so that a failover must work without it.
void schedule_refusals(world& sim, const node& ended) {
  const auto& times = sim.options().timing;
  sim.schedule_call(
      times.heartbeat_timeout + times.heartbeat, [&sim, &ended, start = ended.start_count()] {
        // Only the kernel of a machine that has power, and no new process, refuses connections.
        if (ended.start_count() != start || ended.powered_off() || ended.foreign()) return;
        for (std::size_t i = 0; i < sim.nodes().size(); ++i) {
          auto& peer = *sim.nodes()[i];
          if (!would_see_refusal(sim, peer, ended)) continue;
          if (const auto monitor = peer.context()->registry->find(monitor_key()))
            peer.call([&] { post(monitor, link_down{ended.id(), /*refused=*/true}); });
        }
      });
}

}  // namespace

void node::terminate(exit_kind kind) {
  // Cut the process off from the clock, the network and the log. Its disk stays open for one more
  // step.
  auto process = incarnation_;
  process->died_at = clock_.now();
  process->alive = false;

  // A graceful exit completes the disk work items, and a crash interrupts them.
  if (kind == exit_kind::graceful)
    process->executor->drain();
  else
    process->executor->crash();
  process->disk->close();

  // The node is down. The frames that have waited for the process are dropped.
  incarnation_.reset();
  paused_ = false;
  powered_off_ = kind == exit_kind::power_loss;
  world_.requeue(*process, std::exchange(deferred_events_, {}));

  // Kill the actors, and release all that could keep an actor alive.
  world_.run_iteration(*process, [&] {
    if (process->root) caf::anon_send_exit(process->root, caf::exit_reason::kill);
    for (const auto& actor : process->extra_actors)
      caf::anon_send_exit(actor, caf::exit_reason::kill);
  });
  process->root = {};
  process->extra_actors.clear();
  if (process->caf_timers.next_deadline())
    world_.run_iteration(*process, [&] { process->caf_timers.clear(); });
  process->executor.reset();
  process->context.reset();

  // After a power loss, the page cache is gone. Otherwise the kernel lives on and refuses
  // connections.
  if (kind == exit_kind::power_loss)
    disk_->lose_unsynced();
  else
    schedule_refusals(world_, *this);

  if (process->live_actors != 0)
    world_.fail(std::to_string(process->live_actors) + " actors of " + name_ +
                " are still alive after the node terminated");
}

// -- Faults of single actors, and of the memory

std::vector<std::string> running_actors(const node& target) {
  std::vector<std::string> names;
  if (const auto* process = target.current_incarnation(); process != nullptr && process->alive)
    for (const auto& each : process->observer->actors()) names.push_back(each.first);
  return names;
}

bool crash_actor(node& target, std::string_view name) {
  const bool is_running = std::ranges::count(running_actors(target), name) > 0;

  // A name that the program does not have is a mistake in the test.
  if (const auto& context = target.context(); !is_running && context) {
    if (context->program && std::ranges::count(context->program->plain_actors, name) == 0)
      throw std::invalid_argument{target.name() + " has no plain actor named " + std::string{name}};
  }

  if (!is_running || target.paused()) return false;
  const auto address = target.incarnation_->observer->actors().find(name)->second;
  target.world_.log_event("crash the actor " + std::string{name} + " on " + target.name());
  target.call([&] { kill_now(caf::actor_cast<caf::actor>(address)); });
  return true;
}

void limit_memory(node& target, std::optional<std::uint64_t> record_bytes) {
  *target.memory_capacity_ = record_bytes;
}

}  // namespace understudy::sim

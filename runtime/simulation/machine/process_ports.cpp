#include "runtime/simulation/machine/process_ports.hpp"

#include "runtime/simulation/machine/sim_executor.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "runtime/simulation/world.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace understudy::sim {

namespace {

/// The node's clock as one process sees it. The clock stands still once the process has ended.
class clock_port final : public understudy::clock {
 public:
  explicit clock_port(std::shared_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  time_point now() const override {
    return incarnation_->alive ? incarnation_->clock->take_reading() : incarnation_->died_at;
  }
  std::int64_t wall_ms() const override {
    return incarnation_->alive ? incarnation_->clock->wall_ms() : clock_state::wall_start_ms;
  }
  void after(duration delay, caf::actor receiver, task work) override {
    if (!incarnation_->alive) return;
    delay = std::max(delay, duration{0});
    incarnation_->sim->schedule_timer(*incarnation_, delay, std::move(receiver), std::move(work));
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
};

class network_port final : public understudy::network {
 public:
  explicit network_port(std::shared_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  errc send(node_id to, const frame& f) override {
    if (!incarnation_->alive) return errc::unreachable;
    return incarnation_->sim->network().send(incarnation_->node_index, to, f);
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
};

/// The simulated implementation of the `log_sink` interface. Log messages go to the run's
/// chronological log (the timeline), and into the hash that tests use to verify determinism. A log
/// message about an actor that failed an ensure() check fails the run.
class log_port final : public log_sink {
 public:
  explicit log_port(std::shared_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  void write(severity level, std::string_view message,
             std::initializer_list<log_field> fields) override {
    if (!incarnation_->alive) return;
    auto& world = *incarnation_->sim;
    if (level == severity::debug && !world.options().debug_logs) return;

    // Format the record as `message name=value ...`.
    std::string text{message};
    for (const auto& field : fields) {
      if (field.name == "event") continue;  // Only classifies a sentence; see recorded_event.
      text += ' ';
      text += field.name;
      text += '=';
      text += field.value;
    }
    const auto has_field = [fields](std::string_view name, std::string_view value) {
      return std::ranges::any_of(
          fields, [&](const log_field& each) { return each.name == name && each.value == value; });
    };
    // Fail the run, because the supervisor would otherwise restart the actor and hide the bug.
    if (has_field("kind", "invariant")) world.report_violation(incarnation_->name + ": " + text);
    // No fault of a disk, a link or a process explains a stalled replica. A test that stalls a
    // replica on purpose names the work "injected".
    if (message == "replica_stalled" && !has_field("work", "injected"))
      world.report_violation(incarnation_->name + ": " + text);
    world.log(*incarnation_, level, std::move(text), /*is_call=*/false, message, fields);
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
};

/// Simulates busy heartbeats, with which a node tells its peers that it is alive although its event
/// loop is blocked. A peer is reported as busy while the peer is stalled (node::stall()) or runs a
/// slow handler, unless the link from the peer is cut. The implementation reads the peer's state
/// directly and schedules no events.
class busy_heartbeat_port final : public understudy::busy_heartbeat {
 public:
  explicit busy_heartbeat_port(std::shared_ptr<incarnation> process)
      : incarnation_(std::move(process)) {}

  void begin_handler(const running_work& work) override {
    // The fault `slow_handlers` delays each handler once. A request may open nested scopes, and
    // only the outermost counts. Background work is the exception: each message of a delivery has a
    // nested scope, and is a handler of its own.
    const bool is_new = !incarnation_->handler_started_at || work.subject.item != 0;
    incarnation_->handler_started_at = incarnation_->sim->now();
    if (is_new && incarnation_->alive && incarnation_->handler_delay > duration{})
      simulate_work(incarnation_->handler_delay);
  }

  void end_handler(const running_work* outer) override {
    // When a nested scope ends, the time of the outer handler starts again.
    incarnation_->handler_started_at.reset();
    if (outer != nullptr) incarnation_->handler_started_at = incarnation_->sim->now();
  }

  std::vector<blocking_handler> blocking_handlers() const override {
    std::vector<blocking_handler> found;
    if (!incarnation_->alive) return found;
    auto& sim = *incarnation_->sim;
    // A slow handler is visible only while it runs, and only if its node's busy heartbeats arrive.
    for (const auto& other : sim.nodes()) {
      if (!other->running()) continue;
      for (const auto& [work, from, until] : other->current_incarnation()->slow_handlers) {
        const bool is_running = from <= sim.now() && sim.now() < until;
        if (is_running && !other->foreign() && last_busy_at(other->id()) != time_point{})
          found.push_back({other->id(), work.handler, work.subject, sim.now() - from});
      }
    }
    return found;
  }

  void set_incarnation(node_id node, std::uint64_t incarnation) override {
    known_incarnations_[node] = incarnation;
  }

  time_point last_busy_at(node_id id) const override {
    const auto known = known_incarnations_.find(id);
    if (!incarnation_->alive || known == known_incarnations_.end()) return {};
    auto& sim = *incarnation_->sim;
    const auto* other = sim.find(id);

    // A heartbeat arrives only from the known incarnation of the peer, and over an intact link.
    if (other == nullptr || !other->running()) return {};
    if (sim.network().is_cut(other->index(), incarnation_->node_index)) return {};
    if (other->context()->incarnation != known->second) return {};

    // Convert the age of the heartbeat to a time on this node's clock.
    const auto last_busy = other->last_busy_heartbeat();
    return last_busy ? incarnation_->clock->now() - (sim.now() - *last_busy) : time_point{};
  }

 private:
  std::shared_ptr<incarnation> incarnation_;
  std::map<node_id, std::uint64_t> known_incarnations_;
};

}  // namespace

ports make_process_ports(const std::shared_ptr<incarnation>& process,
                         std::shared_ptr<random_source> random) {
  return {.clock = std::make_shared<clock_port>(process),
          .random = std::move(random),
          .disk = make_disk_port(process->disk),
          .executor = process->executor,
          .network = std::make_shared<network_port>(process),
          .log = std::make_shared<log_port>(process),
          .busy_heartbeat = std::make_shared<busy_heartbeat_port>(process),
          .sockets = make_sockets_port(process)};
}

}  // namespace understudy::sim

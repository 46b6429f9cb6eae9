// A child is `waiting` (not running), `running`, or `stopping` (asked to stop, or killed). When its
// actor ends, on_child_ended() tells three cases apart:
//
// | the child | next step |
// |---|---|
// | was being stopped with others, for a group restart or a shutdown | stop_next() |
// | was asked to restart, or has asked for it | start(), or restart_one() |
// | has failed | on_child_failed() |
//
// A failure leads to a restart after a backoff, of the child alone (restart_one()) or with all
// later children (restart_group()). After too many failures, the supervisor *escalates*: it stops
// all children, and fails itself.
#include "runtime/supervision/supervisor.hpp"

#include "runtime/core/config/variables.hpp"
#include "runtime/supervision/restart_report.hpp"

#include <caf/actor_system.hpp>
#include <caf/exit_reason.hpp>
#include <caf/sec.hpp>
#include <caf/system_messages.hpp>

#include <algorithm>
#include <exception>
#include <utility>

namespace understudy {

namespace {

/// Returns true if an actor has ended by itself without an error, or because it was asked to.
bool is_clean_exit(const caf::error& reason) {
  return !reason || reason == caf::exit_reason::user_shutdown;
}

}  // namespace

/// An error code of CAF that no other failure in this program uses.
constexpr auto permanent_failure_code = caf::sec::bad_function_call;

caf::error permanent_failure(const std::string& text) {
  return make_error(permanent_failure_code, text);
}

supervisor_handle spawn_supervisor(caf::actor_system& system, const node_ptr& node,
                                   supervisor_spec spec, std::shared_ptr<child_registry> children) {
  auto root = system.spawn<supervisor>(node, std::move(spec), children);
  return {std::move(root), std::move(children)};
}

supervisor::supervisor(caf::actor_config& config, node_ptr node, supervisor_spec spec,
                       std::shared_ptr<child_registry> registry)
    : node_actor(config, std::move(node)),
      parent_actor(std::move(registry)),
      name_(std::move(spec.name)),
      strategy_(spec.strategy),
      stops_together_(spec.stops_together),
      policy_(spec.policy),
      window_(policy_) {
  children_.reserve(spec.children.size());
  for (auto& each : spec.children) children_.emplace_back().spec = std::move(each);
}

supervisor::~supervisor() = default;

caf::behavior supervisor::make_behavior() {
  // The functor runs on every termination, including a kill, which bypasses the exit handler.
  attach_functor([registry = registry_] { registry->kill_all(); });
  set_down_handler([this](const caf::down_msg& down) { on_down(down); });
  set_exit_handler([this](const caf::exit_msg& exit) { on_exit_request(exit); });

  // Export a 0, because increase() in Prometheus misses the first value of a new series. A
  // supervisor of many partitions exports only the children that have restarted.
  constexpr std::size_t idle_counters_max = 64;
  if (children_.size() <= idle_counters_max)
    for (const auto& each : children_)
      (void)supervision::restart_counter(node(), name_, each.spec.name);

  // Start the children from a separate message, because a failed first start may already terminate
  // this actor.
  defer([this] { start_waiting(0); });
  return serve({}, make_handlers());
}

// -- Starting children

/// Starts the children from `first` on that are not running, in order.
void supervisor::start_waiting(std::size_t first) {
  for (auto index = first; index < children_.size() && !shutting_down_; ++index) {
    if (children_[index].state != phase::waiting) continue;
    // After a failed start, the group restart also starts the remaining children.
    if (!start(index) && strategy_ != strategy::one_for_one) return;
  }
}

/// Runs the child's factory. Returns false if that has failed, which counts as the child's exit.
bool supervisor::start(std::size_t index) {
  auto& entry = children_[index];
  entry.started_at = now();

  // A factory may run the application's code, whose exceptions must not end the supervisor.
  caf::error reason;
  try {
    entry.actor = entry.spec.start(system());
    if (!entry.actor)
      reason = make_error(caf::sec::runtime_error, "the child's factory returned no actor");
  } catch (const std::exception& e) {
    reason = make_error(caf::sec::runtime_error, conceal_secrets(e.what()));
  } catch (...) {
    reason = make_error(caf::sec::runtime_error, "the child's factory threw an unknown exception");
  }

  // Tell the node's observer about the application's actors, which are the isolated children.
  if (entry.spec.restart == restart::isolated) {
    if (reason)
      node().ports.observer->on_exception("the actor " + entry.spec.name,
                                          exit_reason_text(system(), reason));
    else
      node().ports.observer->on_actor_started(entry.spec.name, entry.actor);
  }
  if (reason) {
    on_child_ended(index, reason);
    return false;
  }

  entry.transition_timer.cancel();
  entry.state = phase::running;
  register_started(entry);
  monitor(entry.actor);
  return true;
}

/// Enters a child that has just started into the registry, with its own children and its kind.
void supervisor::register_started(const child& entry) {
  const auto* started = caf::actor_cast<caf::abstract_actor*>(entry.actor);
  const auto* parent = dynamic_cast<const parent_actor*>(started);
  // The factory of a managed child chooses among several actors, such as a replica and a proxy.
  const auto* chosen =
      entry.spec.restart == restart::managed ? dynamic_cast<const node_actor*>(started) : nullptr;
  registry_->set(entry.spec.name, entry.actor, parent ? parent->registry_of_children() : nullptr,
                 chosen ? chosen->name() : "");
}

void supervisor::restart_child(std::size_t index) {
  if (!shutting_down_ && children_[index].state == phase::running) drain(index);
}

void supervisor::replace_child(std::size_t index, const std::string& reason,
                               const restart_policy& policy) {
  auto& entry = children_[index];
  if (shutting_down_ || entry.state != phase::running) return;

  // The delay begins when the down message arrives; see on_child_ended().
  const auto attempt = entry.streak.record_failure(policy, entry.started_at, now());
  entry.replacement_delay = entry.streak.delay(policy, node().ports.random->next());
  supervision::log_restart(node(),
                           {name_, entry.spec.name, reason, attempt, *entry.replacement_delay});
  entry.state = phase::stopping;
  kill_now(entry.actor);
}

// -- Handling terminated children

void supervisor::on_down(const caf::down_msg& down) {
  // A down message that matches no running child is stale or a duplicate.
  for (std::size_t index = 0; index < children_.size(); ++index) {
    auto& entry = children_[index];
    if (!entry.actor || entry.actor.address() != down.source) continue;
    if (answering_actor::has_served(entry.actor)) entry.streak.reset_backoff();
    entry.actor = nullptr;
    registry_->clear(entry.spec.name);
    on_child_ended(index, down.reason);
    return;
  }
}

/// Decides whether the end of a child was intended or a failure.
void supervisor::on_child_ended(std::size_t index, const caf::error& reason) {
  auto& entry = children_[index];
  entry.transition_timer.cancel();
  const auto delay = std::exchange(entry.replacement_delay, std::nullopt);
  // A child that has run for a whole window starts with a new streak of failures, even if it has
  // ended cleanly. After replace_child(), which sets `delay`, the streak is up to date already.
  if (!delay && now() - entry.started_at >= policy_.window) entry.streak = {};

  // The supervisor was stopping this child together with others. Go on with the next one.
  if (index >= stop_from_) {
    entry.state = phase::waiting;
    return stop_next();
  }

  // The child was replaced, or it or the supervisor has asked for a restart.
  const bool restarts_on_request = entry.spec.restart == restart::managed && is_clean_exit(reason);
  if (entry.state == phase::stopping || restarts_on_request) {
    entry.state = phase::waiting;
    if (delay)
      restart_one(index, *delay);
    else
      start(index);
    return;
  }

  on_child_failed(index, reason);
}

void supervisor::on_child_failed(std::size_t index, const caf::error& reason) {
  auto& entry = children_[index];
  entry.state = phase::waiting;
  registry_->record_failure(entry.spec.name, exit_reason_text(system(), reason));

  // Give up if no restart can help, or if the restarts have become too frequent.
  const bool may_escalate = !is_isolated(entry);
  if (may_escalate && reason == permanent_failure_code) {
    const auto& text = reason.context().get_as<std::string>(0);
    node().ports.log->write(severity::event, text);
    return stop_all(make_error(caf::sec::runtime_error, text));
  }
  if (may_escalate && !window_.record_restart(now())) return escalate(index, reason);

  // After earlier failures, the backoff alone keeps the restarts of a child below that frequency.
  const auto attempt = entry.streak.record_failure(policy_, entry.started_at, now());
  const bool has_failed_at_once = now() - entry.started_at < policy_.window / 10;
  if (may_escalate && has_failed_at_once && attempt / 2 > policy_.restarts_max)
    return escalate(index, reason);

  // Plan the restart, and tell the operator.
  const auto delay = entry.streak.delay(policy_, node().ports.random->next());
  const supervision::planned_restart next{name_, entry.spec.name,
                                          exit_reason_text(system(), reason), attempt, delay};
  supervision::log_restart(node(), next);
  // Report a child that keeps failing. The notice expires once the child has run for a policy's
  // window. A child that may escalate is part of the framework, and loops only if its start fails,
  // so a short run already shows that it has recovered.
  const restart_policy until_started{.window = node().timing.heartbeat_timeout};
  if (supervision::is_crash_loop(attempt))
    supervision::report_crash_loop(node(), next, may_escalate ? until_started : policy_);

  if (strategy_ == strategy::one_for_one)
    restart_one(index, delay);
  else
    restart_group(index, delay);
}

/// Returns true if the failures of `entry` must not end the supervisor.
bool supervisor::is_isolated(const child& entry) const {
  return entry.spec.restart == restart::isolated &&
         (!entry.spec.must_start || registry_->start_count(entry.spec.name) > 0);
}

void supervisor::restart_one(std::size_t index, duration delay) {
  children_[index].transition_timer.restart(*this, delay, [this, index] {
    if (children_[index].state == phase::waiting && !shutting_down_) start(index);
  });
}

/// Stops the children from `first` on, and starts them again after `delay` (rest_for_one).
void supervisor::restart_group(std::size_t first, duration delay) {
  // Another group may be stopping already. The two merge, and a pending restart is cancelled.
  stop_from_ = std::min(stop_from_, first);
  restart_delay_ = delay;
  group_restart_timer_.cancel();
  stop_next();
}

// -- Stopping children

void supervisor::on_exit_request(const caf::exit_msg& exit) {
  if (exit.reason) stop_all(exit.reason);
}

void supervisor::stop_all(caf::error reason) {
  if (shutting_down_) return;
  shutting_down_ = true;
  exit_reason_ = std::move(reason);
  group_restart_timer_.cancel();
  stop_from_ = 0;

  for (std::size_t index = 0; index < children_.size(); ++index) {
    const auto delay = children_[index].spec.stop_delay_max;
    if (!delay) continue;
    after(*delay, [this, index] {
      if (children_[index].state == phase::running) drain(index);
    });
  }
  stop_next();
}

/// Continues to stop the children from `stop_from_` on. Runs again whenever one of them has ended.
void supervisor::stop_next() {
  // Stop the last child first, because it may depend on the earlier ones.
  bool awaits_child = false;
  for (auto end = children_.size(); end > stop_from_; --end) {
    const auto index = end - 1;
    if (must_outlive_other(children_[index])) continue;
    if (children_[index].state == phase::running) drain(index);
    if (children_[index].state == phase::stopping) awaits_child = true;
    if (awaits_child && !stops_together_) break;
  }
  if (awaits_child) return;

  // All have stopped, which completes either the shutdown or the first half of a group restart.
  const auto first = std::exchange(stop_from_, no_child);
  if (shutting_down_) return quit(exit_reason_);
  group_restart_timer_.restart(*this, restart_delay_, [this, first] { start_waiting(first); });
}

/// Returns true if a shutdown must leave `entry` running, because of child_spec::outlives.
bool supervisor::must_outlive_other(const child& entry) const {
  if (!shutting_down_ || entry.spec.outlives.empty()) return false;
  return std::ranges::any_of(children_, [&](const child& other) {
    return other.spec.name == entry.spec.outlives && other.state != phase::waiting;
  });
}

/// Asks a child to stop, and kills it if it still runs after its drain timeout.
void supervisor::drain(std::size_t index) {
  auto& entry = children_[index];
  entry.state = phase::stopping;
  send_exit(entry.actor, caf::exit_reason::user_shutdown);
  entry.transition_timer.restart(*this, entry.spec.drain_timeout, [this, index] {
    const auto& current = children_[index];
    if (current.state != phase::stopping) return;
    node().ports.log->write(severity::warning, "child_killed",
                            {{"supervisor", name_},
                             {"child", current.spec.name},
                             {"reason", "did not terminate within the drain timeout"}});
    kill_now(current.actor);
  });
}

void supervisor::escalate(std::size_t index, const caf::error& reason) {
  const auto window_ms = std::chrono::duration_cast<std::chrono::milliseconds>(policy_.window);
  const auto text = "supervisor " + name_ + " of " + node().name + " gives up after " +
                    std::to_string(window_.count()) + " failures in " +
                    std::to_string(window_ms.count()) + " ms; the last failure was in " +
                    children_[index].spec.name + ": " + exit_reason_text(system(), reason);
  node().ports.log->write(severity::event, text);
  stop_all(make_error(caf::sec::runtime_error, text));
}

}  // namespace understudy

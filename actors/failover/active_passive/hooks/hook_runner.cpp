// The hook runner has four activities, which run side by side:
// - Health checks: on_check_changed() collects the results, and report_health() tells the group.
// - The hooks of the roles: each event updates `schedule_` and calls proceed(), which starts the
//   hook that is due. on_hook_ended() records the outcome, and calls proceed() again.
// - Fences: fence() runs the hook `fence` for a candidate, outside the schedule.
// - Missing programs: watch_program() checks that each hook's program exists.
//
// publish() reports the resulting state.
#include "actors/failover/active_passive/hooks/hook_runner.hpp"

#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/group_tracker.hpp"
#include "actors/health_checker/health_checker.hpp"
#include "runtime/node/findings/notice_board.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <caf/actor_system.hpp>

#include <map>
#include <utility>

namespace understudy::active_passive {

namespace {

/// Asks the hook runner to fence a node and to run `callback` in the context of `receiver`.
struct fence_order {
  fence_request request;
  caf::actor receiver;
  fence_callback callback;
};

/// How often the runner checks that the hooks' programs exist, long before a takeover needs them.
constexpr std::chrono::seconds program_search_interval{5};

class hook_runner final : public node_actor {
 public:
  hook_runner(caf::actor_config& config, node_ptr node, const group& settings,
              hooks_and_checks guard)
      : node_actor(config, std::move(node)),
        group_name_(settings.name),
        is_witness_(settings.witness),
        guard_(std::move(guard)),
        schedule_(settings.timing.heartbeat_timeout(),
                  std::max(settings.timing.heartbeat_timeout(), guard_.hook_timeout) * 2) {
    set_stop_handler([this] { proceed(); });
  }

  const char* name() const override { return "hook runner"; }

  void on_exit() override {
    node().notices->replace(name(), {});
    guard_ = {};
    node_actor::on_exit();
  }

 protected:
  caf::behavior make_behavior() override {
    // A witness never takes over, so a missing program does not matter there.
    publish();
    if (!is_witness_)
      for (const auto kind : guard_.hooks) watch_program(kind);
    return serve({}, {[this](const check_changed& change) { on_check_changed(change); },
                      [this](const role_changed& change) { on_role_changed(change); },
                      [this](const fence_order& order) { fence(order); },
                      [this](const peer_ran_hook& other) { on_peer_ran_hook(other); }});
  }

 private:
  // -- Handlers

  void on_check_changed(const check_changed& change) {
    node().ports.log->write(
        severity::event, "check " + change.target + " is " + understudy::to_string(change.state) +
                             (change.reason.empty() ? "" : ": " + change.reason));
    check_errors_[change.target] =
        change.state == check_state::up ? "" : "check " + change.target + ": " + change.reason;
    report_health();
  }

  void on_role_changed(const role_changed& change) {
    update_role_metrics(*node().metrics, change);
    // The role supervisor has started, or restarted, after the checks had their results.
    if (change.cause == obstacle_kind::checks_pending) report_health();
    schedule_.on_role_changed(change);
    proceed();
  }

  /// The peer's hook may have drawn the clients away, so this node's hook must draw them back.
  void on_peer_ran_hook(const peer_ran_hook& other) {
    schedule_.repeat_active(node().name_of(other.peer) + " may have run its hook active meanwhile");
    proceed();
  }

  /// Runs the hook `fence` at once, beside any other hook, and returns the outcome to the group.
  void fence(const fence_order& order) {
    const auto& request = order.request;
    guard_.executor->run({hook_kind::fence, request.epoch, request.reason, request.victim},
                         handle(), [this, order](const status& fenced) {
                           if (!fenced) record_failure(hook_kind::fence, fenced.error().text);
                           post(order.receiver,
                                task{[callback = order.callback, fenced] { callback(fenced); }});
                         });
  }

  void on_hook_ended(hook_kind kind, const status& outcome) {
    if (kind == hook_kind::active) ++active_runs_;
    if (!outcome) record_failure(kind, outcome.error().text);
    schedule_.on_ended(outcome, now());

    // Keep the error of a hook `active` that fails again and again, so that the operator still sees
    // it after the node has given way. Only a success of that hook clears the error.
    if (kind == hook_kind::active) {
      if (outcome)
        lasting_error_.reset();
      else if (schedule_.state() == workload_state::keeps_failing)
        lasting_error_ = outcome.error().text;
    }

    proceed();
    await_retry();
  }

  // -- Running the hooks of the roles

  /// Starts the hook that is due, and reports the state.
  void proceed() {
    // A shutdown does not wait for the retry of a failed hook.
    if (is_stopping() && schedule_.retry_at()) {
      quit();
      return;
    }

    // A hook that is not configured succeeds at once.
    if (const auto call = schedule_.start_next(now())) {
      if (guard_.hooks.contains(call->kind))
        guard_.executor->run(*call, handle(), [this, kind = call->kind](const status& outcome) {
          on_hook_ended(kind, outcome);
        });
      else
        schedule_.on_ended(understudy::done{}, now());
    }

    // A shutdown waits for a running hook, whose end calls this function again.
    if (is_stopping() && !schedule_.running())
      quit();
    else
      publish();
  }

  /// Sets a timer for the retry of a failed hook, if one is waiting.
  void await_retry() {
    const auto due = schedule_.retry_at();
    if (!due || is_stopping()) return;
    after(*due - now(), [this, due] {
      if (schedule_.retry_at() != due) return;  // A role change has cancelled the retry.
      proceed();
      await_retry();  // The timer may have fired early.
    });
  }

  // -- Reporting

  template <class Message>
  void tell_group(Message message) {
    post(node().registry->find(replica_key(group_name_)), std::move(message));
  }

  /// Looks for the program of the hook `kind` now and periodically, and reports each change.
  void watch_program(hook_kind kind) {
    if (is_stopping()) return;
    guard_.executor->find_program(kind, handle(), [this, kind](const status& found) {
      after(program_search_interval, [this, kind] { watch_program(kind); });
      std::optional<std::string> error;
      if (!found) error = found.error().text;
      auto& known_error = program_errors_[kind];
      if (known_error == error) return;
      known_error = error;
      if (error)
        node().ports.log->write(severity::event, group_name_ + ": " + missing_program(kind).reason);
      publish();
    });
  }

  finding missing_program(hook_kind kind) const {
    return findings::hook_missing({node().name}, to_string(kind), *program_errors_.at(kind));
  }

  /// Tells the group whether a takeover would lack a program, and returns a warning for each hook
  /// that lacks one.
  std::vector<finding> report_programs() {
    std::vector<finding> notices;
    obstacle found;
    for (const auto& [kind, error] : program_errors_) {
      if (!error) continue;
      const auto& missing = notices.emplace_back(missing_program(kind));
      // Only these two hooks are part of a takeover.
      if (kind == hook_kind::active)
        found = {obstacle_kind::address, missing.reason, missing.next_step};
      if (kind == hook_kind::fence)
        found = {obstacle_kind::fence, missing.reason, missing.next_step};
    }
    tell_group(hook_obstacle_changed{std::move(found)});
    return notices;
  }

  /// Tells the group the first failing check, or that all checks pass.
  void report_health() {
    // The node stays ineligible until every check has a result.
    if (check_errors_.size() < guard_.checks.size()) return;
    for (const auto& [target, error] : check_errors_) {
      if (error.empty()) continue;
      tell_group(health_changed{error});
      return;
    }
    tell_group(health_changed{});
  }

  metrics::counter failure_counter(hook_kind kind) {
    return node().metrics->make_counter("understudy_vip_hook_failures_total",
                                        "Runs of a hook that failed or timed out",
                                        {{"group", group_name_}, {"hook", to_string(kind)}});
  }

  void record_failure(hook_kind kind, const std::string& error) {
    node().ports.log->write(severity::warning, "hook_failed",
                            {{"hook", to_string(kind)}, {"reason", error}});
    failure_counter(kind).add();
  }

  void publish_metrics() {
    const bool is_failing = schedule_.last_error().has_value();
    for (const auto kind : guard_.hooks) {
      // Create the counter, so that its series exists before the first failure.
      failure_counter(kind);

      // The group repeats a failed fence by itself, and reports it as an obstacle.
      if (kind == hook_kind::fence) continue;
      const bool fails_now = is_failing && schedule_.wanted()->kind == kind;
      const bool failed_before = kind == hook_kind::active && lasting_error_;
      node()
          .metrics
          ->make_gauge("understudy_vip_hook_failing",
                       "1 from the failure of a hook until it succeeds",
                       {{"group", group_name_}, {"hook", to_string(kind)}})
          .set(fails_now || failed_before ? 1 : 0);
    }
  }

  /// Reports the state of the hooks through the metrics, the notices and the group.
  void publish() {
    publish_metrics();
    const auto& wanted = schedule_.wanted();
    if (!wanted) return;

    // Tell the operator of missing programs, and of the hook that fails now.
    const bool is_failing = schedule_.last_error().has_value();
    auto notices = report_programs();
    auto text = "the hook " + to_string(wanted->kind) + " has not ended yet";
    if (is_failing) {
      notices.push_back(
          findings::hook_failing({node().name}, to_string(wanted->kind), *schedule_.last_error()));
      text = notices.back().reason;
    }

    // An earlier failure of the hook `active` gets a notice too, unless the one above covers it.
    const bool wants_active = wanted->kind == hook_kind::active;
    if (lasting_error_ && !(is_failing && wants_active))
      notices.push_back(wants_active
                            ? findings::hook_unconfirmed({node().name}, *lasting_error_)
                            : findings::hook_failed_before({node().name}, *lasting_error_));
    node().notices->replace(name(), std::move(notices));

    // The hook `active` is the group's workload, by which it decides whether to give way.
    if (!guard_.hooks.contains(hook_kind::active)) return;
    tell_group(hook_progress{active_runs_, schedule_.running() == hook_kind::active});
    if (wants_active) tell_group(workload_changed{wanted->epoch, schedule_.state(), text});
  }

  std::string group_name_;
  bool is_witness_;
  hooks_and_checks guard_;
  /// Why the program of each hook is missing, or nullopt if it was found.
  std::map<hook_kind, std::optional<std::string>> program_errors_;
  rules::hook_schedule schedule_;
  /// For each check that has a result, the failure or an empty string.
  std::map<std::string, std::string> check_errors_;
  std::uint64_t active_runs_ = 0;  ///< The runs of the hook `active` that have ended.
  /// The error with which the hook `active` kept failing. Outlasts the role, until that hook
  /// succeeds.
  std::optional<std::string> lasting_error_;
};

// -- Connecting the runner to a group

/// The probe of the lease file costs one sync, so it is much rarer than a heartbeat: once per
/// second with the profile `local`.
constexpr int heartbeats_per_disk_probe = 50;

/// Connects `settings` to the checks and hooks of `guard`, which `runner` executes.
group with_hook_runner(group settings, const hooks_and_checks& guard, const caf::actor& runner) {
  settings.listener = runner;
  settings.reports_obstacles = true;
  settings.is_standalone = true;
  settings.timing.disk_probe_interval = settings.timing.heartbeat * heartbeats_per_disk_probe;
  if (!guard.hooks.empty()) settings.timing.hook_timeout = guard.hook_timeout;
  if (!guard.checks.empty()) settings.pending_checks = "the checks have no result yet";
  if (guard.hooks.contains(hook_kind::fence))
    settings.fence = [runner](const fence_request& request, caf::actor receiver,
                              fence_callback callback) {
      post(runner, fence_order{request, std::move(receiver), std::move(callback)});
    };
  return settings;
}

}  // namespace

std::vector<child_spec> guarded_group_children(
    const node_ptr& node, group settings, hooks_and_checks guard,
    std::function<caf::actor(caf::actor_system&, group)> spawn_group) {
  // When the hook runner restarts, the actors that use this handle restart afterwards.
  const auto runner = std::make_shared<caf::actor>();
  std::vector<child_spec> children;
  children.push_back({.name = "hook runner",
                      .start =
                          [node, settings, guard, runner](caf::actor_system& system) {
                            *runner = system.spawn<hook_runner>(node, settings, guard);
                            return *runner;
                          },
                      // A shutdown waits for two hooks: the running one, and then that of the last
                      // role.
                      .drain_timeout = guard.hook_timeout * 2 + std::chrono::seconds{1}});
  if (!guard.checks.empty())
    children.push_back(
        {.name = "checker", .start = [node, guard, runner](caf::actor_system& system) {
           return spawn_checker(system, node, guard.prober, guard.checks, *runner);
         }});
  children.push_back({.name = "role supervisor",
                      .start = [settings, guard, runner,
                                spawn = std::move(spawn_group)](caf::actor_system& system) {
                        return spawn(system, with_hook_runner(settings, guard, *runner));
                      }});
  return children;
}

}  // namespace understudy::active_passive

// The manager is in one of four states:
//
// - Inactive: `lease_` is null. acquire() takes a lease, and starts an instance.
// - Running: `instance_` is set. release() or the lease's expiry stops it.
// - Stopping: `stopping_` is true, until on_down() sees the instance end.
// - Backing off: the instance has crashed under a valid lease, and a timer will restart it.
//
// The *group* is the active-passive group that elects the singleton's node. A *crash loop* is a
// series of failures in quick succession, after which the singleton is offered to other nodes.
#include "actors/application/singleton/manager.hpp"

#include <understudy/config.hpp>

#include "actors/application/singleton/instance.hpp"
#include "actors/application/singleton/keys.hpp"
#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/supervision/restart_report.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <utility>

namespace understudy::singletons {

namespace {

using active_passive::workload_state;

/// A singleton's instance restarts by the default policy.
constexpr restart_policy instance_restarts{};

/// Returns true if `node` has a higher priority than another node.
bool is_preferred(const node_context& node) {
  const auto view = node.view();
  const auto priority = [&](node_id each) {
    const auto found = view->priorities.find(each);
    return found == view->priorities.end() ? node_config{}.priority : found->second;
  };
  return std::ranges::any_of(
      view->nodes, [&](const peer& other) { return priority(other.id) < priority(node.id); });
}

/// Returns the key under which the node keeps the warning of warn_on_preferred_node().
std::string warning_source(const std::string& singleton) {
  return "preferred node of " + singleton;
}

/// Suppose that the singleton keeps failing on the preferred node, and moves elsewhere. The cluster
/// then looks healthy, although that node does not take the singleton back. It therefore shows a
/// warning until its next instance starts.
void warn_on_preferred_node(const node_context& node, const supervision::planned_restart& next) {
  if (!is_preferred(node)) return;
  const auto error = cut_rejection_text(printable(next.reason));
  node.notices->replace(warning_source(next.child),
                        {findings::singleton_failed({node.name}, next.child, error)});
}

/// Returns why an instance starts on a node that has just become active.
start_reason reason_of_start(const active_passive::activation& activation) {
  if (activation.previous.node.is_none()) return start_reason::first;
  return activation.previous.graceful ? start_reason::takeover : start_reason::failover;
}

void run_completion(const manager::completion& to, const status& result) {
  if (to.receiver) post(to.receiver, task{[callback = to.callback, result] { callback(result); }});
}

}  // namespace

manager::manager(caf::actor_config& config, node_ptr node, app_actor definition,
                 singleton_config settings)
    : node_actor(config, std::move(node)),
      singleton_(std::move(definition)),
      config_(std::move(settings)) {
  set_down_handler([this](const caf::down_msg& down) { on_down(down); });
}

void manager::on_exit() {
  node_actor::on_exit();

  // Without the manager, nobody would stop the instance when the lease expires.
  if (lease_) lease_->revoke();
  if (instance_) caf::anon_send_exit(instance_, caf::exit_reason::kill);
  instance_ = nullptr;

  // Drop the handles of other actors, which would keep them alive.
  watch({}, {});
  release_waiters_.clear();
  pending_acquire_.reset();
}

caf::behavior manager::make_behavior() {
  register_as(manager_key(singleton_.name));
  return serve({});
}

void manager::watch(caf::actor watcher, vip_manager::event_callback f) {
  watcher_ = std::move(watcher);
  watch_callback_ = std::move(f);
}

void manager::acquire(std::shared_ptr<understudy::singleton_lease> lease, completion callback) {
  // The task may have waited in the mailbox, or for the previous instance.
  if (!lease->is_valid(now()))
    return run_completion(callback, failure{errc::io_failed, "the lease has already expired"});

  // At most one instance may exist. on_instance_stopped() repeats this call.
  if (instance_) {
    pending_acquire_.emplace(std::move(lease), std::move(callback));
    stop_instance(/*force=*/true);
    return;
  }

  lease_ = std::move(lease);
  restart_timer_.cancel();
  lease_timer_.cancel();
  watch_lease();

  streak_ = {};
  continues_crash_loop_ = activation_->has_previous_given_way;
  start_instance(reason_of_start(*activation_), activation_->previous.node);
  run_completion(callback, understudy::done{});
}

void manager::start_instance(start_reason reason, node_id from) {
  started_at_ = now();

  // The object's constructor is the user's code, so an exception counts as a crash of the instance.
  try {
    instance_ = spawn_instance(system(), shared_node(), singleton_,
                               {reason, from, activation_->epoch, lease_}, config_.heartbeat);
  } catch (const std::exception& e) {
    return on_construction_failed(conceal_secrets(e.what()));
  } catch (...) {
    return on_construction_failed("unknown exception");
  }
  on_instance_started(reason, from);
}

void manager::on_construction_failed(const std::string& reason) {
  node().ports.observer->on_exception("the actor " + singleton_.name, reason);
  on_instance_crashed(reason);
}

void manager::on_instance_started(start_reason reason, node_id from) {
  monitor(instance_);
  registry_->show_only(singleton_.name);
  node().ports.observer->on_actor_started(singleton_.name, instance_);

  // Withdraw any offer to give the singleton away. The cause of the earlier failures may be gone,
  // and a move would cost a working instance its in-memory data.
  report_to_group(workload_state::working);
  node().notices->replace(warning_source(singleton_.name), {});

  // Tell the operator.
  const auto origin_suffix = from.is_none() ? "" : " from " + node().name_of(from);
  node().ports.log->write(severity::event,
                          singleton_.name + ": instance started on " + node().name + ", epoch " +
                              to_string(activation_->epoch) + ": " + to_string(reason) +
                              origin_suffix,
                          {{"event", "singleton"}});
  node()
      .metrics
      ->make_counter("understudy_singleton_starts_total", "Instances started on this node",
                     {{"singleton", singleton_.name}, {"reason", to_string(reason)}})
      .add();
  set_live_gauge(/*is_live=*/true);
}

void manager::stop_instance(bool force) {
  stopping_ = true;
  if (force) {
    caf::anon_send_exit(instance_, caf::exit_reason::kill);
    return;
  }

  // Let the instance finish its open requests, but kill it if that takes too long.
  caf::anon_send_exit(instance_, caf::exit_reason::user_shutdown);
  after(config_.drain_timeout, [this, stopped = instance_.address()] {
    if (instance_ && instance_.address() == stopped) stop_instance(/*force=*/true);
  });
}

void manager::release(bool force, completion callback) {
  // An acquire() that still waits must not start an instance after this release.
  if (pending_acquire_)
    run_completion(std::exchange(pending_acquire_, std::nullopt)->second,
                   failure{errc::io_failed, "released"});

  // Without an instance, only the lease is left.
  if (!instance_) {
    drop_lease();
    run_completion(callback, understudy::done{});
    return;
  }

  release_waiters_.push_back(std::move(callback));
  stop_instance(force);
}

void manager::on_down(const caf::down_msg& down) {
  if (!instance_ || down.source != instance_.address()) return;
  if (answering_actor::has_served(instance_)) streak_.reset_backoff();
  instance_ = nullptr;
  registry_->show_only({});

  // An instance that has lost its lease was killed on purpose, and must not be restarted.
  const bool is_expected = stopping_ || !lease_ || !lease_->is_valid(now());
  set_live_gauge(/*is_live=*/false);
  if (is_expected)
    on_instance_stopped();
  else
    on_instance_crashed(exit_reason_text(system(), down.reason));
}

/// Cleans up after an intended stop or a lease expiry, and resumes the waiting release() and
/// acquire() calls.
void manager::on_instance_stopped() {
  stopping_ = false;
  drop_lease();
  for (const auto& each : std::exchange(release_waiters_, {}))
    run_completion(each, understudy::done{});
  auto next = std::exchange(pending_acquire_, std::nullopt);
  if (next) acquire(std::move(next->first), std::move(next->second));
}

void manager::on_instance_crashed(const std::string& reason) {
  const auto attempt = streak_.record_failure(instance_restarts, started_at_, now());
  const supervision::planned_restart next{
      "singleton " + singleton_.name, singleton_.name, reason, attempt,
      streak_.delay(instance_restarts, node().ports.random->next())};
  supervision::log_restart(node(), next);

  // A crash loop that moves between nodes must stay visible. Suppose that a bad request arrives
  // every 4 s, and that node a has passed the singleton to node b. The report of node a expires
  // after 10 s, before node b has seen its own third failure. So node b reports each failure at
  // once, until one of its instances has run for a whole window.
  if (now() - started_at_ >= instance_restarts.window) continues_crash_loop_ = false;
  if (supervision::is_crash_loop(attempt) || continues_crash_loop_)
    supervision::report_crash_loop(node(), next, instance_restarts);

  // The cause may be local, so offer the singleton to the other nodes.
  if (supervision::is_crash_loop(attempt)) {
    warn_on_preferred_node(node(), next);
    report_to_group(workload_state::keeps_failing, "the instance keeps failing");
  }

  // Restart after the backoff, unless this node has stopped being active meanwhile.
  restart_timer_.restart(*this, next.delay, [this] {
    const bool is_still_active = lease_ && lease_->is_valid(now());
    if (is_still_active && !instance_) start_instance(start_reason::restart, node().id);
  });
}

void manager::report_to_group(workload_state state, std::string error) {
  post(node().registry->find(replica_key(singleton_.name)),
       active_passive::workload_changed{activation_->epoch, state, std::move(error)});
}

void manager::drop_lease() {
  if (lease_) lease_->revoke();
  lease_.reset();
  lease_timer_.cancel();
  restart_timer_.cancel();
}

/// Checks the lease at its expiry time. Schedules another check if instance_adapter has extended
/// the lease in the meantime.
void manager::watch_lease() {
  if (!lease_) return;
  if (lease_->is_valid(now()))
    lease_timer_.restart(*this, lease_->expires_at() - now(), [this] { watch_lease(); });
  else
    on_lease_expired();
}

void manager::on_lease_expired() {
  // Another node may start an instance now, so there is no time for a graceful stop.
  lease_->revoke();
  if (instance_)
    stop_instance(/*force=*/true);
  else
    on_instance_stopped();

  // Tell the active role that it no longer holds anything.
  if (watcher_)
    post(watcher_, task{[f = watch_callback_] {
           f({vip_event_kind::expired, "the lease expired before it was renewed", {}});
         }});
}

void manager::set_live_gauge(bool is_live) {
  node()
      .metrics
      ->make_gauge("understudy_singleton_live",
                   "1 on the node that runs the singleton's instance, otherwise 0",
                   {{"singleton", singleton_.name}})
      .set(is_live ? 1 : 0);
}

}  // namespace understudy::singletons

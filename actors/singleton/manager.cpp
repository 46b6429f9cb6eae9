#include "actors/singleton/manager.hpp"

#include "actors/active_passive/roles.hpp"
#include "actors/client/service_client.hpp"
#include "actors/singleton/instance.hpp"
#include "actors/singleton/keys.hpp"
#include "messages/text.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <utility>

namespace understudy::singletons {

namespace {

using execution_state = execution_table::request_state;

/// The number of terminated instances whose execution tables are kept, because a duplicate request
/// can arrive long after its instance has terminated.
constexpr std::size_t past_instances_max = 8;

constexpr restart_policy instance_restarts{};
/// How long a node may not run the singleton after the instance has exceeded `instance_restarts`.
constexpr duration crash_loop_cooldown = std::chrono::seconds{60};

std::string start_reason_name(start_reason reason) {
  switch (reason) {
    case start_reason::first: return "first";
    case start_reason::failover: return "failover";
    case start_reason::takeover: return "takeover";
    case start_reason::restart: return "restart";
  }
  return "unknown";
}

request_result not_accepted_result() {
  return {.outcome = message::SingletonOutcome::NOT_ACCEPTED};
}

request_result unknown_result(std::string text) {
  return {message::SingletonOutcome::UNKNOWN, message::Reason::FAILED, std::move(text), {}};
}

void run_completion(const manager::completion& to, const status& result) {
  if (to.receiver) post(to.receiver, task{[callback = to.callback, result] { callback(result); }});
}

}  // namespace

manager::manager(caf::actor_config& config, node_ptr node, app_actor definition,
                 singleton_config settings)
    : node_actor(config, std::move(node)),
      singleton_(std::move(definition)),
      config_(std::move(settings)),
      restart_window_(instance_restarts) {
  set_down_handler([this](const caf::down_msg& down) { on_down(down); });
}

void manager::on_exit() {
  node_actor::on_exit();
  if (lease_) lease_->revoke();
  if (instance_) {
    node().registry->remove(instance_key(singleton_.name), instance_);
    caf::anon_send_exit(instance_, caf::exit_reason::kill);
  }
  instance_ = nullptr;
  watch({}, {});
  release_waiters_.clear();
  pending_acquire_.reset();
  deliveries_.clear();
}

caf::behavior manager::make_behavior() {
  inspect_backlog("requests of a singleton", [this] { return deliveries_.size(); });
  register_as(manager_key(singleton_.name));
  return serve(dispatch_table{{on_frame<message::SingletonRequest>(
                   std::bind_front(&manager::handle_request, this))}},
               {[this](const request_completed& completed) { on_request_completed(completed); }});
}

void manager::watch(caf::actor watcher, vip_manager::event_callback f) {
  watcher_ = std::move(watcher);
  watch_callback_ = std::move(f);
}

// -- Instance lifecycle

void manager::acquire(std::shared_ptr<understudy::singleton_lease> lease, completion callback) {
  if (!lease->is_valid(now()))
    return run_completion(callback, failure{errc::io_failed, "the lease has already expired"});
  if (instance_) {
    pending_acquire_.emplace(std::move(lease), std::move(callback));
    return stop_instance(true);
  }
  lease_ = std::move(lease);
  watch_lease(++generation_);
  const auto& previous = activation_->previous;
  const auto reason = previous.node.is_none() ? start_reason::first
                      : previous.graceful     ? start_reason::takeover
                                              : start_reason::failover;
  start_instance(reason, previous.node);
  run_completion(callback, understudy::done{});
}

void manager::start_instance(start_reason reason, node_id from) {
  started_at_ = now();
  current_ = std::make_shared<instance_record>();
  current_->instance_id = node().ports.random->next() | 1;
  current_->epoch = activation_->epoch;
  try {
    instance_ = spawn_instance(system(), shared_node(), singleton_,
                               {reason, from, activation_->epoch, lease_});
  } catch (const std::exception& e) {
    return on_instance_crashed(std::string{"the instance failed to start: "} + e.what());
  }
  on_instance_started(reason, from);
}

void manager::on_instance_started(start_reason reason, node_id from) {
  monitor(instance_);
  node().registry->add(instance_key(singleton_.name), instance_);
  const auto origin_suffix = from.is_none() ? "" : " from " + node().name_of(from);
  node().ports.log->write(severity::event,
                          singleton_.name + ": instance started on " + node().name + ", epoch " +
                              to_string(activation_->epoch) + ": " + start_reason_name(reason) +
                              origin_suffix,
                          {{"event", "singleton"}});
  node()
      .metrics
      ->make_counter("understudy_singleton_starts_total", "Instances started on this node",
                     {{"singleton", singleton_.name}, {"reason", start_reason_name(reason)}})
      .add();
  announce(true);
  schedule_announcement(current_->instance_id);
}

void manager::stop_instance(bool force) {
  stopping_ = true;
  if (force) return caf::anon_send_exit(instance_, caf::exit_reason::kill);
  caf::anon_send_exit(instance_, caf::exit_reason::user_shutdown);
  after(config_.drain_timeout, [this, instance_id = current_->instance_id] {
    if (instance_ && current_->instance_id == instance_id) stop_instance(true);
  });
  end_instance_if_drained();
}

/// Lets a stopping instance end once no request is open, so that no outcome becomes unknown.
void manager::end_instance_if_drained() {
  if (stopping_ && deliveries_.empty()) post(instance_, requests_drained{});
}

void manager::release(bool force, completion callback) {
  if (pending_acquire_)
    run_completion(std::exchange(pending_acquire_, std::nullopt)->second,
                   failure{errc::io_failed, "released"});
  if (!instance_) {
    if (lease_) lease_->revoke();
    lease_.reset();
    ++generation_;
    return run_completion(callback, understudy::done{});
  }
  release_waiters_.push_back(std::move(callback));
  stop_instance(force);
}

void manager::on_down(const caf::down_msg& down) {
  if (!instance_ || down.source != instance_.address()) return;
  node().registry->remove(instance_key(singleton_.name), instance_);
  instance_ = nullptr;
  const auto expected_exit = stopping_ || !lease_ || !lease_->is_valid(now());
  fail_open_requests();
  announce(false);
  if (expected_exit) return on_instance_stopped();
  on_instance_crashed("the instance terminated: " + caf::to_string(down.reason));
}

/// Cleans up after an intended stop or a lease expiry, and resumes the waiting release() and
/// acquire() calls.
void manager::on_instance_stopped() {
  stopping_ = false;
  if (lease_) lease_->revoke();
  lease_.reset();
  ++generation_;
  for (const auto& each : std::exchange(release_waiters_, {}))
    run_completion(each, understudy::done{});
  if (auto next = std::exchange(pending_acquire_, std::nullopt))
    acquire(std::move(next->first), std::move(next->second));
}

void manager::on_instance_crashed(const std::string& reason) {
  if (!restart_window_.record_restart(now())) return report_crash_loop(reason);
  const auto attempt = streak_.record_failure(instance_restarts, started_at_, now());
  const auto delay = supervision::backoff(instance_restarts, attempt, node().ports.random->next());
  node().ports.log->write(severity::warning, "singleton_crashed",
                          {{"singleton", singleton_.name},
                           {"reason", reason},
                           {"restart_in_ms", delay / std::chrono::milliseconds{1}}});
  after(delay, [this, generation = generation_] {
    if (generation == generation_ && lease_ && lease_->is_valid(now()) && !instance_)
      start_instance(start_reason::restart, node().id);
  });
}

/// Reports this node as unhealthy, so that the group fails over to another node. Reports the node
/// as healthy again after the cooldown.
void manager::report_crash_loop(const std::string& reason) {
  const auto report_health = [this](std::string health_error) {
    if (auto group_supervisor = node().registry->find(replica_key(singleton_.name)))
      post(group_supervisor, active_passive::health_changed{std::move(health_error)});
  };
  report_health("the instance crashes too often: " + reason);
  restart_window_ = supervision::restart_window{instance_restarts};
  after(crash_loop_cooldown, [report_health] { report_health({}); });
}

/// Checks the lease at its expiry time. Schedules another check if instance_adapter has extended
/// the lease in the meantime.
void manager::watch_lease(std::uint64_t generation) {
  if (generation != generation_ || !lease_) return;
  if (!lease_->is_valid(now())) return on_lease_expired();
  after(lease_->expires_at() - now(), [this, generation] { watch_lease(generation); });
}

void manager::on_lease_expired() {
  lease_->revoke();
  if (instance_)
    stop_instance(true);
  else
    on_instance_stopped();
  if (watcher_)
    post(watcher_, task{[f = watch_callback_] {
           f({vip_event_kind::expired, "the lease expired before it was renewed", {}});
         }});
}

// -- Requests

/// Ensures that no further request is ever delivered to the current instance.
void manager::stop_accepting() {
  if (!stopping_) lease_->revoke();
}

bool manager::is_serving() const {
  return instance_ && !stopping_ && lease_ && lease_->is_valid(now());
}

manager::instance_record_ptr manager::find_instance(std::uint64_t instance_id) const {
  if (current_ && current_->instance_id == instance_id) return current_;
  const auto it = std::ranges::find(past_, instance_id, &instance_record::instance_id);
  return it == past_.end() ? nullptr : *it;
}

void manager::handle_request(const frame& f, const understudy::sender& from) {
  if (!node().has_node(from.node)) return;
  opened_frame opened{f};
  const auto request = opened.body<message::SingletonRequest>();
  const request_id id{{from.node, request.getOrigin()}, {request.getSequence()}};
  const auto record = find_instance(request.getInstance());
  if (!record) {
    instance_record gone{request.getInstance(), from.epoch, {}};
    return send_reply(gone, id, from.reply_address(),
                      unknown_result("the instance's node restarted after the request was sent"));
  }
  if (from.epoch != record->epoch) return report_dropped(node(), f, "other_epoch");
  switch (record->executions.lookup(id, {request.getFirstOpen()})) {
    case execution_state::unseen:
      if (record == current_ && is_serving()) return deliver(f, id, from.reply_address());
      // NOT_ACCEPTED lets the proxy send the request to another instance, so this instance must
      // never execute a later duplicate, even if the lease is extended.
      if (record == current_ && lease_) stop_accepting();
      return send_reply(*record, id, from.reply_address(), not_accepted_result());
    case execution_state::completed:
      return send_reply(*record, id, from.reply_address(), *record->executions.find_result(id));
    case execution_state::full: return report_dropped(node(), f, "singleton_overloaded");
    case execution_state::in_progress:
    case execution_state::stale: return;
  }
}

void manager::deliver(const frame& f, const request_id& id, const understudy::address& from) {
  const auto ticket = ++last_ticket_;
  const pending_request request{f, handle(), ticket};
  current_->executions.mark_started(id);
  deliveries_.emplace(ticket, delivery{current_, id, from, request.phase()});
  post(instance_, request);
}

void manager::on_request_completed(const request_completed& completed) {
  auto open = deliveries_.extract(completed.ticket);
  if (!open) return;
  const auto& delivered = open.mapped();
  if (delivered.instance->executions.complete(delivered.id, completed.result))
    send_reply(*delivered.instance, delivered.id, delivered.reply_to, completed.result);
  end_instance_if_drained();
}

/// Completes the open requests of an instance that is down. An unread request is reported as not
/// accepted, and a started request as unknown. A completed request is skipped, because its result
/// is already on the way to this actor.
void manager::fail_open_requests() {
  for (auto it = deliveries_.begin(); it != deliveries_.end();) {
    auto& delivered = it->second;
    auto expected = request_phase::delivered;
    const bool untouched =
        delivered.phase->compare_exchange_strong(expected, request_phase::withdrawn);
    if (!untouched && expected == request_phase::completed) {
      ++it;
      continue;
    }
    const auto result = untouched ? not_accepted_result()
                                  : unknown_result("the instance terminated before replying");
    if (delivered.instance->executions.complete(delivered.id, result))
      send_reply(*delivered.instance, delivered.id, delivered.reply_to, result);
    it = deliveries_.erase(it);
  }
  past_.push_front(std::move(current_));
  current_ = nullptr;
  if (past_.size() > past_instances_max) past_.pop_back();
}

void manager::send_reply(const instance_record& record, const request_id& id,
                         const understudy::address& to, const request_result& result) {
  (void)send_frame<message::SingletonReply>(
      to, record.epoch,
      [&](message::SingletonReply::Builder out) {
        out.setInstance(record.instance_id);
        out.setOrigin(id.origin.incarnation);
        out.setSequence(id.sequence.value);
        out.setOutcome(result.outcome);
        out.setReason(result.reason);
        if (!result.text.empty()) out.setText(result.text);
        if (!result.reply.empty()) out.setBody(data_of(result.reply));
      },
      24 + (result.reply.size() + result.text.size()) / 8);
}

void manager::announce(bool live) {
  const auto& record = live ? *current_ : *past_.front();
  const auto f = make_frame<message::SingletonLocation>(
      {0, {node().id, key()}, proxy_key(singleton_.name), record.epoch},
      [&](message::SingletonLocation::Builder location) {
        location.setInstance(record.instance_id);
        location.setLive(live);
      },
      8);
  for (const auto& member : node().nodes()) (void)node().send(member.id, f);
  node()
      .metrics
      ->make_gauge("understudy_singleton_live",
                   "1 on the node that runs the singleton's instance, otherwise 0",
                   {{"singleton", singleton_.name}})
      .set(live ? 1 : 0);
}

/// Broadcasts the instance's location once per heartbeat interval. New proxies learn the location,
/// and the other proxies learn that the instance is still alive.
void manager::schedule_announcement(std::uint64_t instance_id) {
  after(config_.heartbeat, [this, instance_id] {
    if (!is_serving() || current_->instance_id != instance_id) return;
    announce(true);
    schedule_announcement(instance_id);
  });
}

}  // namespace understudy::singletons

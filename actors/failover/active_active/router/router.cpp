#include "actors/failover/active_active/router/router.hpp"

#include <understudy/service.hpp>

#include "messages/text.hpp"
#include "runtime/caf/post.hpp"

#include <algorithm>

namespace understudy {

namespace {

using namespace std::chrono_literals;

/// Returns true if the service itself has rejected the request, so that every node would do so.
bool is_final_rejection(message::Reason reason) {
  return is_handler_rejection(reason) || reason == message::Reason::MALFORMED ||
         reason == message::Reason::UNKNOWN_TYPE || reason == message::Reason::UNKNOWN_FIELD ||
         is_handler_bug(reason);
}

outcome routed_outcome(outcome_kind kind, message::Reply::Reader reply) {
  return {kind, reply.getReason(), reply.getText().cStr(), text_of(reply.getBody())};
}

}  // namespace

std::set<std::uint64_t> idempotent_types(const service& definition) {
  std::set<std::uint64_t> types;
  for (const auto& request : definition.requests())
    if (request.idempotent) types.insert(request.id);
  return types;
}

std::shared_ptr<router> router::make(node_ptr node, caf::actor host, actor_key key, options config,
                                     outcome_callback on_outcome) {
  std::shared_ptr<router> created{
      new router{std::move(node), std::move(host), key, std::move(config), std::move(on_outcome)}};
  created->run_health_checks();
  return created;
}

router::router(node_ptr node, caf::actor host, actor_key key, options config,
               outcome_callback on_outcome)
    : channel_(std::move(node), key, replica_key(config.service)),
      host_(std::move(host)),
      options_(std::move(config)),
      on_outcome_(std::move(on_outcome)),
      counters_(make_counters(channel_.node(), options_.service)),
      targets_(channel_.node().nodes()),
      monitor_(channel_, options_.service, targets_,
               {.on_target_up = [this] { on_target_up(); },
                .on_target_down = [this](std::size_t index) { on_target_down(index); }}),
      calls_(channel_, targets_, monitor_, options_.idempotent_types),
      budget_(now()) {}

router::counters router::make_counters(const node_context& node, const std::string& service_name) {
  const auto counter = [&](const char* name, const char* help, metrics::labels labels) {
    labels["service"] = service_name;
    return node.metrics->make_counter(name, help, labels);
  };
  const auto* requests = "understudy_router_requests_total";
  const auto* help = "Routed requests, by outcome";
  return {counter(requests, help, {{"outcome", "done"}}),
          counter(requests, help, {{"outcome", "rejected"}}),
          counter(requests, help, {{"outcome", "unknown"}}),
          counter("understudy_router_retries_total", "Requests retried at another node", {}),
          counter("understudy_router_hedges_total", "Hedged requests sent to a second node", {})};
}

std::vector<typed_handler> router::handlers() {
  auto self = shared_from_this();
  const auto worker = channel_.destination();
  return {
      on<message::ReplyBatch>([self, worker](auto replies, const sender& from) {
        if (from.actor == worker) self->on_replies(replies, from.node);
      }),
      on<message::SessionOpened>([self, worker](auto reply, const sender& from) {
        if (from.actor == worker) self->monitor_.on_session_opened(reply, from.node);
      }),
      on<message::HealthReply>([self, worker](auto reply, const sender& from) {
        if (from.actor == worker) self->monitor_.on_health_reply(reply, from.node);
      }),
      on<message::Draining>([self, worker](auto, const sender& from) {
        if (from.actor == worker) self->monitor_.on_draining(from.node);
      }),
  };
}

void router::watch_nodes() {
  if (auto heartbeats = channel_.node().registry->find(monitor_key()))
    post(heartbeats, understudy::watch_nodes{host_});
}

request_sequence router::submit(const fill_function& fill, std::chrono::milliseconds timeout,
                                std::size_t words_hint) {
  const auto id = next_id_;
  next_id_ = next_id_.next();
  if (calls_.size() >= pending_max) {
    counters_.rejected.add();
    on_outcome_(id, {outcome_kind::rejected,
                     message::Reason::OVERLOADED,
                     "too many requests wait for an outcome",
                     {}});
    return id;
  }
  budget_.deposit();
  if (timeout.count() <= 0) timeout = channel_.node().timing.request_timeout;
  schedule(id, calls_.start(id, fill, timeout, words_hint));
  return id;
}

// -- Replies and outcomes

void router::on_replies(message::ReplyBatch::Reader replies, node_id from) {
  const auto target_index = targets_.find(from);
  if (!target_index) return;
  // Sequence numbers start again with the router. Suppose that node a restarts while its request 1
  // waits at node b. Only the session tells b's reply from that to the new request 1.
  const auto find_attempt = [&](std::uint64_t sequence) {
    auto found = calls_.find_attempt(*target_index, {sequence});
    if (found && found->replied.session.value != replies.getSession()) found.reset();
    return found;
  };
  // An attempt that waits for its turn at a live worker has not timed out.
  for (const auto sequence : replies.getWaiting())
    if (const auto found = find_attempt(sequence)) found->replied.sent_at = now();
  for (auto reply : replies.getReplies())
    if (const auto found = find_attempt(reply.getSequence())) on_reply(*found, reply);
}

void router::on_reply(const call_dispatcher::match& found, message::Reply::Reader reply) {
  const auto& [id, pending, replied] = found;
  switch (reply.getOutcome()) {
    case message::Outcome::DONE:
      monitor_.record_success(replied.target);
      latencies_.add(now() - replied.sent_at);
      return complete(id, routed_outcome(outcome_kind::done, reply));
    case message::Outcome::REJECTED:
      if (reply.getReason() == message::Reason::SESSION_EXPIRED) return on_session_expired(found);
      if (is_final_rejection(reply.getReason()))
        return complete(id, routed_outcome(outcome_kind::rejected, reply));
      if (reply.getReason() != message::Reason::OVERLOADED)
        return on_attempt_rejected(found, reply.getReason());
      // The load is balanced, so a retry or an ejection would only move the overload.
      calls_.mark_rejected(replied);
      if (!pending.is_in_doubt()) complete(id, routed_outcome(outcome_kind::rejected, reply));
      return;
    case message::Outcome::REDIRECTED: return on_attempt_rejected(found, reply.getReason());
    case message::Outcome::UNKNOWN:
      if (!pending.idempotent) return complete(id, routed_outcome(outcome_kind::unknown, reply));
      replied.timed_out = true;
      return schedule(id, pending);
  }
}

/// Handles an attempt that the target will never execute. Retries the call at another target,
/// unless another attempt is still in doubt.
void router::on_attempt_rejected(const call_dispatcher::match& found, message::Reason reason) {
  const auto& [id, pending, replied] = found;
  const bool stopping = reason == message::Reason::STOPPING;
  calls_.mark_rejected(replied);
  if (stopping)
    monitor_.record_stopping(replied.target);
  else
    monitor_.record_failure(replied.target);
  if (pending.is_in_doubt()) return;
  if (stopping) budget_.force_withdraw(now());
  if (pending.attempts.size() >= attempts_max)
    return complete(
        id, {outcome_kind::rejected, reason, "the request was rejected on every attempt", {}});
  // Unless the target is stopping, the retry waits for the budget. This protects overloaded nodes.
  if (stopping || budget_.try_withdraw(now())) send_retry(id, pending);
  schedule(id, pending);
}

/// Handles a target that has restarted or has dropped the router's session. The target may have
/// executed the request before, so only an idempotent call continues.
void router::on_session_expired(const call_dispatcher::match& found) {
  const auto& [id, pending, replied] = found;
  monitor_.on_session_expired(replied.target, replied.session);
  if (!pending.idempotent)
    return complete(id,
                    {outcome_kind::unknown,
                     message::Reason::SESSION_EXPIRED,
                     targets_[replied.target].name + " restarted while the request was in flight",
                     {}});
  replied.timed_out = true;
  fail_over(id, pending);
}

void router::complete(request_sequence id, const outcome& result) {
  calls_.remove(id);
  switch (result.kind) {
    case outcome_kind::cancelled:
    case outcome_kind::accepted:
    case outcome_kind::done: counters_.done.add(); break;
    case outcome_kind::rejected: counters_.rejected.add(); break;
    case outcome_kind::unknown: counters_.unknown.add(); break;
  }
  on_outcome_(id, result);
}

// -- Changes of targets

void router::run_health_checks() {
  monitor_.set_nodes(channel_.node().view()->nodes);
  monitor_.check_all();
  auto repeat = [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->run_health_checks();
  };
  channel_.node().ports.clock->after(channel_.node().timing.heartbeat_timeout / 4, host_,
                                     task{std::move(repeat)});
}

/// Sends each call that awaits no timely reply and that is safe to send again.
void router::on_target_up() {
  for (auto& [id, pending] : calls_) {
    if (pending.latest_open_attempt() != nullptr || (pending.is_in_doubt() && !pending.idempotent))
      continue;
    if (pending.attempts.size() < attempts_max && calls_.send_to_any(id, pending))
      schedule(id, pending);
  }
}

/// Moves the idempotent calls of a failed target to other targets.
void router::on_target_down(std::size_t target_index) {
  for (const auto id : calls_.calls_at(target_index)) {
    auto* pending = calls_.find(id);
    if (pending == nullptr || !pending->idempotent) continue;
    for (auto& sent : pending->attempts)
      if (sent.target == target_index) sent.timed_out = true;
    fail_over(id, *pending);
  }
}

/// Retries an idempotent call at once, unless another attempt may still get a timely reply. The
/// retry does not wait for the budget and may overdraw the budget.
void router::fail_over(request_sequence id, call& pending) {
  if (pending.latest_open_attempt() != nullptr || pending.attempts.size() >= attempts_max) return;
  budget_.force_withdraw(now());
  send_retry(id, pending);
  schedule(id, pending);
}

// -- Retries, hedges and timeouts

call_timing router::current_times() const {
  const auto attempt_timeout = channel_.node().timing.heartbeat_timeout / 2;
  return {.attempt_timeout = attempt_timeout,
          .hedge_delay = hedge_delay(latencies_, attempt_timeout),
          .budget_poll_interval = 10ms,
          .unsent_retry_interval = 50ms};
}

/// Schedules the call's next step.
void router::schedule(request_sequence id, const call& pending) {
  schedule_.add(id, next_step_at(pending, now(), current_times()));
  if (const auto wakeup = schedule_.arm()) set_timer(*wakeup);
}

void router::set_timer(call_schedule::wakeup wakeup) {
  auto fire = [weak = weak_from_this(), wakeup] {
    if (auto self = weak.lock()) self->on_timer(wakeup);
  };
  channel_.node().ports.clock->after(wakeup.when - now(), host_, task{std::move(fire)});
}

void router::on_timer(call_schedule::wakeup fired) {
  const auto fired_at = now();
  if (const auto postponed = schedule_.on_wakeup(fired, fired_at)) return set_timer(*postponed);
  while (const auto id = schedule_.pop_due(fired_at)) run_next_step(*id);
  if (const auto wakeup = schedule_.arm()) set_timer(*wakeup);
}

void router::run_next_step(request_sequence id) {
  auto* pending = calls_.find(id);
  if (pending == nullptr) return;
  switch (next_step(*pending, now(), current_times())) {
    case call_step::wait: break;
    case call_step::expire: return time_out(id, *pending);
    case call_step::send:
      if (pending->attempts.empty() || take_retry_token(*pending))
        (void)calls_.send_to_any(id, *pending);
      break;
    case call_step::retry: retry(id, *pending); break;
    case call_step::hedge: hedge(id, *pending); break;
    case call_step::resend: calls_.resend(*pending); break;
  }
  schedule(id, *pending);
}

/// Returns true if the budget allows a retry now. An overdue call may overdraw the budget.
bool router::take_retry_token(const call& pending) {
  if (!is_overdue(pending, now())) return budget_.try_withdraw(now());
  budget_.force_withdraw(now());
  return true;
}

/// Counts the call's unanswered attempts as failures, and retries if the budget allows a retry.
/// Otherwise the call's next step asks the budget again.
void router::retry(request_sequence id, call& pending) {
  for (auto& sent : pending.attempts) {
    if (sent.timed_out || sent.rejected) continue;
    sent.timed_out = true;
    monitor_.record_failure(sent.target);
  }
  if (take_retry_token(pending)) send_retry(id, pending);
}

void router::send_retry(request_sequence id, call& pending) {
  counters_.retries.add();
  (void)calls_.send_to_any(id, pending);
}

void router::hedge(request_sequence id, call& pending) {
  pending.hedged = true;
  if (!calls_.has_untried_target(pending) || !budget_.try_withdraw(now())) return;
  counters_.hedges.add();
  (void)calls_.send_to_any(id, pending);
}

void router::time_out(request_sequence id, const call& pending) {
  const auto timeout = std::chrono::duration_cast<std::chrono::milliseconds>(pending.deadline -
                                                                             pending.submitted_at);
  const auto prefix = "request timed out after " + std::to_string(timeout.count()) + " ms: ";
  if (pending.is_in_doubt())
    complete(
        id,
        {outcome_kind::unknown, message::Reason::TIMED_OUT, prefix + "the outcome is unknown", {}});
  else
    complete(id, {outcome_kind::rejected,
                  message::Reason::UNREACHABLE,
                  prefix + "no node accepted the request",
                  {}});
}

}  // namespace understudy

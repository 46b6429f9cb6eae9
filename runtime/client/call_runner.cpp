// run() races a chain of attempts against the call's deadline. Each attempt is attempt_once(),
// which picks a node and builds the HTTP request, and send(). after_attempt() then ends the call,
// or starts the next attempt.
//
// An entity may *accept* a request, and reply later. The call then *resumes* the open request: its
// further attempts only ask for that *late reply*, by the request's id.
#include "runtime/client/call_runner.hpp"

#include "runtime/core/calls/temporary_key.hpp"

namespace understudy::outside {

namespace {

/// A write that has lost its connection this often may be what crashes the nodes.
constexpr unsigned lost_connections_max = 2;
/// The pause between two requests that wait for the same late reply.
constexpr auto late_reply_poll_pause = 20 * kj::MILLISECONDS;

}  // namespace

kj::Promise<call_outcome> call_runner::run(node_pool& pool, const cluster_access& access,
                                           kj::TimePoint deadline,
                                           std::function<void()> on_accepted) {
  on_accepted_ = std::move(on_accepted);
  deadline_ = deadline;
  const auto timeout = timeout_of(call_, access);
  call_.random_key = make_temporary_key(timeout, call_.random_key);
  const auto timed_out = [this, timeout] {
    return abandon(message::Reason::TIMED_OUT, "request timed out after " +
                                                   std::to_string(timeout.count()) + " ms" +
                                                   (last_error_.empty() ? "" : ": " + last_error_));
  };

  // Reject a call that has spent most of its time in the client's queue. Under a backlog, every
  // call would otherwise start just before its deadline, and end in doubt.
  const auto needed = std::min(access.attempt_timeout, timeout / 2);
  // The timer's now() does not advance while a callback runs.
  const auto now = kj::systemPreciseMonotonicClock().now();
  if (now + needed.count() * kj::MILLISECONDS >= deadline)
    return abandon(
        message::Reason::OVERLOADED,
        "the call spent most of its timeout of " + std::to_string(timeout.count()) +
            " ms in the client's queue; wait for earlier calls before making more calls");

  // A node that misses the deadline counts as failed, unless the call has allowed it unusually
  // little time.
  const bool is_impatient = timeout < std::min(access.timeout, access.attempt_timeout);
  return attempt_until_final(pool, access)
      .exclusiveJoin(pool.timer().atTime(deadline).then([this, &pool, timed_out, is_impatient] {
        if (at_.is_sent && !is_impatient) pool.report_failure(at_.node);
        return timed_out();
      }));
}

call_outcome call_runner::abandon(message::Reason reason, const std::string& text) const {
  // An open request continues in the cluster, and the caller can resume it with its id.
  if (!call_.resumed.empty()) return call_outcome::accepted(call_.resumed);
  if (!is_in_doubt_ && !is_write_in_flight()) return {outcome_kind::rejected, reason, text};
  // The outcome is unknown. A handler's rejection of the last attempt must not remain as the
  // reason, because call_result::reason() would then tell the caller that nothing was executed.
  return {outcome_kind::unknown, is_handler_rejection(reason) ? message::Reason::NONE : reason,
          "the request may or may not have been executed: " + text};
}

kj::Promise<call_outcome> call_runner::attempt_until_final(node_pool& pool,
                                                           const cluster_access& access) {
  return kj::evalNow(
             [&] { return attempt_once(pool, access.attempt_timeout.count() * kj::MILLISECONDS); })
      .catch_(
          [this, &pool](const kj::Exception& error) { return on_connection_error(pool, error); })
      .then([this, &pool, &access](attempt_result ended) {
        return after_attempt(pool, access, std::move(ended));
      });
}

/// The first case that applies decides:
/// 1. The call has its reply, or was cancelled: it ends.
/// 2. The request is open: the next attempt waits for the late reply.
/// 3. The request has run, but its reply cannot be had: the outcome is unknown.
/// 4. A retry would not help, could run a write twice, or could crash a third node: the call ends.
/// 5. Otherwise the next attempt follows, after a backoff.
kj::Promise<call_outcome> call_runner::after_attempt(node_pool& pool, const cluster_access& access,
                                                     attempt_result ended) {
  // then() must get this by a move, because KJ would keep only a reference to a variable.
  auto try_again = [this, &pool, &access] { return attempt_until_final(pool, access); };
  auto& last = ended.outcome;
  if (last.kind == outcome_kind::done || last.kind == outcome_kind::cancelled)
    return std::move(last);

  // The request is open, so wait for its late reply until the deadline of the call.
  if (last.kind == outcome_kind::accepted) {
    call_.resumed = last.id;
    stays_at_node_ = true;
    const auto on_accepted = std::exchange(on_accepted_, nullptr);
    const auto pause = on_accepted ? 0 * kj::MILLISECONDS : late_reply_poll_pause;
    if (on_accepted) on_accepted();
    return pool.timer().afterDelay(pause).then(kj::mv(try_again));
  }

  // An open request was executed, so a failure to fetch its reply is no rejection.
  if (!call_.resumed.empty() && !ended.is_retryable)
    return call_outcome{outcome_kind::unknown, last.reason, last.text};

  // The node has answered the write, and a retry would get the same answer.
  const bool is_unreadable_reply = last.kind == outcome_kind::unknown && !ended.is_retryable;
  if (is_unreadable_reply && is_write_in_flight()) return std::move(last);

  // The attempt has failed. Remember whether it may still be executed, and leave its node.
  is_in_doubt_ |= last.kind == outcome_kind::unknown && is_write_in_flight();
  at_.is_sent = false;
  at_.close();
  if (ended.is_retryable) leave_node(pool, last.reason);

  // Poison requests: a request that may have crashed two nodes is not sent to a third node.
  const bool is_poison = lost_connections_ >= lost_connections_max;
  const bool could_run_twice = is_in_doubt_ && resend_ == resend_rule::never;
  if (!ended.is_retryable || could_run_twice || is_poison) {
    auto result = abandon(last.reason, last.text);
    if (result.kind == outcome_kind::rejected) result.code = std::move(last.code);
    return result;
  }

  last_error_ = std::move(last.text);
  const auto delay = pool.retry_delay(failures_);
  ++failures_;
  return pool.timer().afterDelay(delay).then(kj::mv(try_again));
}

kj::Promise<attempt_result> call_runner::attempt_once(node_pool& pool, kj::Duration timeout) {
  // The wait for a late reply stays at the node that has accepted the request.
  if (!stays_at_node_) at_.node = pool.home_node();
  stays_at_node_ = false;

  // Routing may fetch the service directory, which is a read.
  resend_ = resend_rule::read;
  suits_any_node_ = false;
  return pool.timer()
      .timeoutAfter(timeout, pool.route(at_, call_))
      .then([this, &pool, timeout](
                std::variant<routed_call, attempt_result> routing) -> kj::Promise<attempt_result> {
        if (auto* routed = std::get_if<routed_call>(&routing)) return send(pool, *routed, timeout);
        return std::get<attempt_result>(std::move(routing));
      });
}

kj::Promise<attempt_result> call_runner::send(node_pool& pool, routed_call& routed,
                                              kj::Duration timeout) {
  suits_any_node_ = routed.suits_any_node;
  if (suits_any_node_) pool.move_to_least_busy_node(at_);

  // The leader remembers an idempotency key only for a while. A retry therefore states the age of
  // the first attempt, and the leader rejects it if the key may be forgotten by now.
  const auto now = kj::systemPreciseMonotonicClock().now();
  if (!is_in_doubt_) sent_at_ = now;
  if (is_in_doubt_ && routed.resend == resend_rule::deduplicated)
    routed.request.headers["Understudy-Retry-Age"] =
        std::to_string((now - sent_at_) / kj::MILLISECONDS + 1);
  resend_ = routed.resend;
  routed.request.headers["Prefer"] = "wait=" + std::to_string(seconds_to_wait(routed, timeout));

  auto answered =
      pool.send(at_, std::move(routed.request))
          .then([this, &pool](http_response head) { return pool.read_body(at_, std::move(head)); })
          .then([this](const http_response& response) {
            return interpret_response(response, reply_);
          });

  // A write that cannot be resent waits for its node until the deadline of the call.
  if (resend_ == resend_rule::never) return answered;
  return pool.timer().timeoutAfter(timeout, kj::mv(answered));
}

/// Returns the value for the header `Prefer: wait=N` of the next attempt.
std::int64_t call_runner::seconds_to_wait(const routed_call& routed,
                                          kj::Duration attempt_timeout) const {
  // No further attempt can follow, so the node must not give up before this client does.
  const bool waits_until_deadline = routed.is_for_plain_actor || call_.options.timeout.count() > 0;
  if (routed.resend == resend_rule::never && waits_until_deadline)
    return std::clamp<std::int64_t>(
        (deadline_ - kj::systemPreciseMonotonicClock().now()) / kj::SECONDS + 1, 1,
        detail::call_timeout_max.count());

  // The first attempt does not wait for a late reply, so that the client learns early that the
  // request is open, and can start another call. A later attempt waits for three quarters of its
  // timeout, so that the node answers before it would count as failed.
  if (on_accepted_) return 0;
  return std::min<std::int64_t>(attempt_timeout * 3 / 4 / kj::SECONDS,
                                detail::call_timeout_max.count());
}

// A rejection for overload does not count as a failure of the node, because every node passes on
// the rejections of the same overloaded leader. The client would otherwise close all connections,
// and send all calls to one node, just when the load is highest.
void call_runner::leave_node(node_pool& pool, message::Reason reason) {
  if (!is_admission_refusal(reason)) return pool.report_failure(at_.node);
  at_.overloaded = at_.node;
  if (!suits_any_node_) pool.move_home_from(at_.node);
}

attempt_result call_runner::on_connection_error(const node_pool& pool, const kj::Exception& error) {
  // KJ reports a timeout with the type OVERLOADED.
  const bool is_timeout = error.getType() == kj::Exception::Type::OVERLOADED;
  if (is_write_in_flight() && !is_timeout) ++lost_connections_;
  return {{outcome_kind::unknown,
           is_timeout ? message::Reason::TIMED_OUT : message::Reason::UNREACHABLE,
           pool.describe(at_.node, error)},
          /*is_retryable=*/true};
}

}  // namespace understudy::outside

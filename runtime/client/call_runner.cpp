#include "runtime/client/call_runner.hpp"

#include "runtime/core/calls/temporary_key.hpp"

namespace understudy::outside {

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
  // Under a backlog, every call would otherwise start just before its deadline and end in doubt.
  const auto needed = std::min(access.attempt_timeout, timeout / 2);
  // The timer's now() does not advance while a callback runs.
  const auto now = kj::systemPreciseMonotonicClock().now();
  if (now + needed.count() * kj::MILLISECONDS >= deadline)
    return abandon(
        message::Reason::OVERLOADED,
        "the call spent most of its timeout of " + std::to_string(timeout.count()) +
            " ms in the client's queue; wait for earlier calls before making more calls");
  const bool is_impatient = timeout < std::min(access.timeout, access.attempt_timeout);
  return attempt_until_final(pool, access)
      .exclusiveJoin(pool.timer().atTime(deadline).then([this, &pool, timed_out, is_impatient] {
        if (at_.is_sent && !is_impatient) pool.report_failure(at_.node);
        return timed_out();
      }));
}

call_outcome call_runner::abandon(message::Reason reason, const std::string& text) const {
  if (!call_.resumed.empty()) return call_outcome::accepted(call_.resumed);
  if (!is_in_doubt_ && !is_write_in_flight()) return {outcome_kind::rejected, reason, text};
  // The reasons `failed` and `forbidden` would make call_result::reason() claim a
  // rejection.
  return {outcome_kind::unknown, is_handler_rejection(reason) ? message::Reason::TIMED_OUT : reason,
          "the request may or may not have been executed: " + text};
}

kj::Promise<call_outcome> call_runner::attempt_until_final(node_pool& pool,
                                                           const cluster_access& access) {
  return kj::evalNow(
             [&] { return attempt_once(pool, access.attempt_timeout.count() * kj::MILLISECONDS); })
      .catch_(
          [this, &pool](const kj::Exception& error) { return on_connection_error(pool, error); })
      .then([this, &pool, &access](attempt_result ended) -> kj::Promise<call_outcome> {
        auto& last = ended.outcome;
        if (last.kind == outcome_kind::done || last.kind == outcome_kind::cancelled)
          return std::move(last);
        if (last.kind == outcome_kind::accepted) {  // Waits again until the deadline of the call.
          call_.resumed = last.id;
          stays_at_node_ = true;
          const auto pause = (on_accepted_ ? 0 : 20) * kj::MILLISECONDS;
          if (on_accepted_) std::exchange(on_accepted_, nullptr)();
          return pool.timer().afterDelay(pause).then(
              [this, &pool, &access] { return attempt_until_final(pool, access); });
        }
        if (!call_.resumed.empty() && !ended.is_retryable)
          return call_outcome{outcome_kind::unknown, last.reason, last.text};
        const bool is_unreadable_reply = last.kind == outcome_kind::unknown && !ended.is_retryable;
        if (is_unreadable_reply && is_write_in_flight()) return std::move(last);
        is_in_doubt_ |= last.kind == outcome_kind::unknown && is_write_in_flight();
        at_.is_sent = false;
        at_.close();
        if (ended.is_retryable) leave_node(pool, last.reason);
        // Poison requests: a request that may have crashed two nodes is not sent to a third node.
        if (!ended.is_retryable || (is_in_doubt_ && resend_ == resend_rule::never) ||
            lost_connections_ >= 2) {
          auto result = abandon(last.reason, last.text);
          if (result.kind == outcome_kind::rejected) result.code = std::move(last.code);
          return result;
        }
        last_error_ = std::move(last.text);
        return pool.timer().afterDelay(pool.retry_delay(failures_++)).then([this, &pool, &access] {
          return attempt_until_final(pool, access);
        });
      });
}

kj::Promise<attempt_result> call_runner::attempt_once(node_pool& pool, kj::Duration timeout) {
  // The wait for a late reply stays at the node that has accepted the request.
  if (!std::exchange(stays_at_node_, false)) at_.node = pool.home_node();
  resend_ = resend_rule::read;
  suits_any_node_ = false;
  return pool.timer()
      .timeoutAfter(timeout, pool.route(at_, call_))
      .then([this, &pool, timeout](
                std::variant<routed_call, attempt_result> routing) -> kj::Promise<attempt_result> {
        auto* routed = std::get_if<routed_call>(&routing);
        if (routed == nullptr) return std::get<attempt_result>(std::move(routing));
        suits_any_node_ = routed->suits_any_node;
        if (suits_any_node_) pool.move_to_least_busy_node(at_);
        const auto now = kj::systemPreciseMonotonicClock().now();
        if (!is_in_doubt_) sent_at_ = now;
        // The leader rejects the retry if it may have forgotten the key of the earlier attempt.
        if (is_in_doubt_ && routed->resend == resend_rule::deduplicated)
          routed->request.headers["Understudy-Retry-Age"] =
              std::to_string((now - sent_at_) / kj::MILLISECONDS + 1);
        resend_ = routed->resend;
        routed->request.headers["Prefer"] =
            "wait=" + std::to_string(seconds_to_wait(*routed, timeout));
        auto answered = pool.send(at_, std::move(routed->request))
                            .then([this, &pool](http_response head) {
                              return pool.read_body(at_, std::move(head));
                            })
                            .then([this](const http_response& response) {
                              return interpret_response(response, reply_);
                            });
        // A write that cannot be resent waits for its node until the deadline of the call.
        if (resend_ == resend_rule::never) return answered;
        return pool.timer().timeoutAfter(timeout, kj::mv(answered));
      });
}

/// Returns the value for the header `Prefer: wait=N` of the next attempt.
std::int64_t call_runner::seconds_to_wait(const routed_call& routed,
                                          kj::Duration attempt_timeout) const {
  // No further attempt can follow, so the node must not give up before this client does.
  if (routed.resend == resend_rule::never &&
      (routed.is_for_plain_actor || call_.options.timeout.count() > 0))
    return std::clamp<std::int64_t>(
        (deadline_ - kj::systemPreciseMonotonicClock().now()) / kj::SECONDS + 1, 1,
        detail::call_timeout_max.count());
  // The first attempt does not wait for a late reply, so that other calls can start. A later
  // attempt must end before its node looks like a node that has failed.
  return on_accepted_ ? 0
                      : std::min<std::int64_t>(attempt_timeout * 3 / 4 / kj::SECONDS,
                                               detail::call_timeout_max.count());
}

// Every node passes on the rejections of one overloaded leader. If these counted as failures, the
// client would send all calls to one node, on new connections, just when the load is highest.
void call_runner::leave_node(node_pool& pool, message::Reason reason) {
  if (!is_admission_refusal(reason)) return pool.report_failure(at_.node);
  at_.overloaded = at_.node;
  if (!suits_any_node_) pool.move_home_from(at_.node);
}

attempt_result call_runner::on_connection_error(const node_pool& pool, const kj::Exception& error) {
  const bool is_timeout = error.getType() == kj::Exception::Type::OVERLOADED;
  if (is_write_in_flight() && !is_timeout) ++lost_connections_;
  return {{outcome_kind::unknown,
           is_timeout ? message::Reason::TIMED_OUT : message::Reason::UNREACHABLE,
           pool.describe(at_.node, error)},
          true};
}

}  // namespace understudy::outside

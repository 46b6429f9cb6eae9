#include "runtime/client/watch_runner.hpp"

#include "messages/text.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/transport/capnp_body.hpp"
#include "runtime/core/transport/tls_stream.hpp"

#include <kj/encoding.h>

namespace understudy::outside {

namespace {

constexpr auto stream_silence_max = 15 * kj::SECONDS;
/// watch_handle::cancel() only sets a flag, so the runner polls the flag to close the connection.
constexpr auto cancellation_poll_interval = 250 * kj::MILLISECONDS;

}  // namespace

kj::Promise<void> watch_runner::run() {
  at_.node = pool_.home_node();
  return reconnect_forever().exclusiveJoin(wait_for_cancellation());
}

kj::Promise<void> watch_runner::wait_for_cancellation() {
  if (watch_->is_cancelled) return kj::READY_NOW;
  return pool_.timer().afterDelay(cancellation_poll_interval).then([this] {
    return wait_for_cancellation();
  });
}

kj::Promise<void> watch_runner::reconnect_forever() {
  parser_ = {};
  return pool_.timer()
      .timeoutAfter(access_.attempt_timeout.count() * kj::MILLISECONDS,
                    kj::evalNow([this] { return open_stream(); }))
      .then([this](bool is_open) { return is_open ? read_events() : kj::READY_NOW; })
      .catch_([this](const kj::Exception& error) {
        if (is_tls_exception(error))
          report_if_final(
              final_rejection(message::Reason::UNREACHABLE, pool_.describe(at_.node, error)));
      })
      .then([this] {
        at_.close();
        at_.node = pool_.node_after(at_.node);
        if (!is_stale_) deliver(true);
        return pool_.timer().afterDelay(pool_.retry_delay(failures_++));
      })
      .then([this] { return reconnect_forever(); });
}

kj::Promise<bool> watch_runner::open_stream() {
  return pool_.route(at_, read_)
      .then([this](std::variant<routed_call, attempt_result> routing) -> kj::Promise<bool> {
        auto* routed = std::get_if<routed_call>(&routing);
        if (routed == nullptr) return report_if_final(std::get<attempt_result>(routing));
        if (routed->request.method == "POST") {
          routed->request.method = "GET";
          routed->request.query.emplace(
              "request", kj::encodeBase64(data_of(std::exchange(routed->request.body, {}))).cStr());
        }
        if (cursor_) routed->request.headers["Last-Event-ID"] = *cursor_;
        routed->request.headers["Accept"] += ", text/event-stream";
        return pool_.send(at_, std::move(routed->request))
            .then([this](http_response head) -> kj::Promise<bool> {
              if (head.status == 200 && head.content_type.starts_with("text/event-stream"))
                return true;
              return pool_.read_body(at_, std::move(head))
                  .then([this](const http_response& refusal) {
                    return report_if_final(interpret_failure(refusal));
                  });
            });
      });
}

kj::Promise<void> watch_runner::read_events() {
  return pool_.timer()
      .timeoutAfter(stream_silence_max, at_.body->tryRead(buffer_.data(), 1, buffer_.size()))
      .then([this](std::size_t size) -> kj::Promise<void> {
        const auto events = parser_.parse({buffer_.data(), size});
        if (!events)
          report_if_final(final_rejection(message::Reason::MALFORMED, "the state is too large"));
        if (size == 0 || !events) return kj::READY_NOW;
        for (auto each = events->begin(); each != events->end(); ++each) {
          // Skipping replaced states lets a slow callback catch up.
          const bool is_replaced = !each->id && each + 1 != events->end() && each[1].name.empty();
          if (!(each->name.empty() && is_replaced) && !handle_event(*each)) return kj::READY_NOW;
        }
        // KJ polls timers and sockets only while no event is ready, so a fast stream must yield.
        return pool_.after_poll().then([this] { return read_events(); });
      });
}

bool watch_runner::handle_event(const server_event& event) {
  if (event.name == "stale") return false;
  if (event.name == "failure")
    return report_if_final(final_rejection(message::Reason::MALFORMED, event.data));
  if (event.name == "rejected") return report_if_final(interpret_failure({422, event.data}));
  if (!event.name.empty()) return true;
  auto decoded =
      decode_message(event.data == "null" ? std::nullopt : std::optional{from_base64(event.data)},
                     watch_->read.reply);
  if (!decoded)
    return report_if_final(final_rejection(message::Reason::MALFORMED, decoded.error().text));
  state_ = std::move(*decoded);
  failures_ = 0;
  reported_error_.clear();
  if (event.id) cursor_ = event.id;
  deliver(false);
  if (watch_->read.body) state_.clear();  // A stale query has no reply.
  return true;
}

bool watch_runner::report_if_final(const attempt_result& failed) {
  const auto& text = failed.outcome.text;
  const auto reason = failed.outcome.reason;
  if (!failed.is_retryable && watch_->read.body && reason != message::Reason::UNREACHABLE)
    access_.run_callback([&] {
      watch_->end(failed.outcome, [this](const std::string& line) { access_.report_error(line); });
    });
  else if (!failed.is_retryable && std::exchange(reported_error_, text) != text)
    access_.report_error("cannot watch " + detail::class_name(read_.to.receiver_class) + ": " +
                         text);
  return false;
}

void watch_runner::deliver(bool is_stale) {
  is_stale_ = is_stale;
  access_.run_callback([this] { watch_->deliver(state_, is_stale_); });
}

}  // namespace understudy::outside

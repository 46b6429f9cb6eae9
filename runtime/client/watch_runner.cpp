// reconnect_forever() is a loop of KJ promises. Each round opens a stream at one node
// (open_stream()), passes its events to the watcher until it ends (read_events()), marks the value
// as stale, and pauses before it tries the next node.
//
// A watch follows either an entity's *state*, or the reply to a *query*, which is a read-only
// request with a body. A query with a cursor delivers pages, none of which may be lost.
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

/// Turns a request for one result into a request for a stream of events. `cursor` is the id of the
/// last event that the watcher has received.
void ask_for_stream(http_request& request, const std::optional<std::string>& cursor) {
  // A stream is opened with GET, so a query's body moves into the URL.
  if (request.method == "POST") {
    request.method = "GET";
    const auto body = std::exchange(request.body, {});
    request.query.emplace("request", kj::encodeBase64(data_of(body)).cStr());
  }
  if (cursor) request.headers["Last-Event-ID"] = *cursor;
  request.headers["Accept"] += ", text/event-stream";
}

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
  // Drop the half of an event that the previous stream may have left.
  parser_ = {};
  return pool_.timer()
      .timeoutAfter(access_.attempt_timeout.count() * kj::MILLISECONDS,
                    kj::evalNow([this] { return open_stream(); }))
      .then([this](bool is_open) { return is_open ? read_events() : kj::READY_NOW; })
      .catch_([this](const kj::Exception& error) {
        // A lost connection is normal, but a TLS error needs the user's attention.
        if (is_tls_exception(error))
          report_if_final(
              final_rejection(message::Reason::UNREACHABLE, pool_.describe(at_.node, error)));
      })
      .then([this] {
        // The stream has ended. Tell the watcher that its value is stale, and try the next node.
        at_.close();
        at_.node = pool_.node_after(at_.node);
        if (!is_stale_) deliver(/*is_stale=*/true);
        const auto delay = pool_.retry_delay(failures_);
        ++failures_;
        return pool_.timer().afterDelay(delay);
      })
      .then([this] { return reconnect_forever(); });
}

kj::Promise<bool> watch_runner::open_stream() {
  return pool_.route(at_, read_)
      .then([this](std::variant<routed_call, attempt_result> routing) -> kj::Promise<bool> {
        auto* routed = std::get_if<routed_call>(&routing);
        if (routed == nullptr) return report_if_final(std::get<attempt_result>(routing));

        ask_for_stream(routed->request, cursor_);
        return pool_.send(at_, std::move(routed->request))
            .then([this](http_response head) -> kj::Promise<bool> {
              if (head.status == 200 && head.content_type.starts_with("text/event-stream"))
                return true;
              // The body of a refusal says whether another node may succeed.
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
        if (!events) {
          report_if_final(final_rejection(message::Reason::MALFORMED, "the state is too large"));
          return kj::READY_NOW;
        }
        if (size == 0) return kj::READY_NOW;  // The node has closed the stream.

        for (auto each = events->begin(); each != events->end(); ++each) {
          // Skipping a state that the next event replaces lets a slow callback catch up. An event
          // with an id is a page of a stream, which must not be skipped.
          const bool is_state = each->name.empty() && !each->id;
          const auto next = std::next(each);
          if (is_state && next != events->end() && next->name.empty()) continue;
          if (!handle_event(*each)) return kj::READY_NOW;
        }

        // KJ polls timers and sockets only while no event is ready, so a fast stream must yield.
        return pool_.after_poll().then([this] { return read_events(); });
      });
}

bool watch_runner::handle_event(const server_event& event) {
  // Named events report trouble. Names that a newer node may send are ignored.
  if (event.name == "stale") return false;
  if (event.name == "failure")
    return report_if_final(final_rejection(message::Reason::MALFORMED, event.data));
  if (event.name == "rejected") {
    // The event holds the body with which the node would have rejected a single call.
    constexpr int unprocessable_content = 422;
    return report_if_final(interpret_failure({unprocessable_content, event.data}));
  }
  if (!event.name.empty()) return true;

  // An unnamed event carries a value in Base64, or `null` for an entity without a state.
  auto decoded =
      decode_message(event.data == "null" ? std::nullopt : std::optional{from_base64(event.data)},
                     watch_->read.reply);
  if (!decoded)
    return report_if_final(final_rejection(message::Reason::MALFORMED, decoded.error().text));

  // The stream works, so the backoff and the suppression of repeated errors start afresh.
  state_ = std::move(*decoded);
  failures_ = 0;
  reported_error_.clear();
  if (event.id) cursor_ = event.id;
  deliver(/*is_stale=*/false);
  // When the watch becomes stale, a state is shown again, but the reply to a query is not.
  if (watch_->read.body) state_.clear();
  return true;
}

bool watch_runner::report_if_final(const attempt_result& failed) {
  if (failed.is_retryable) return false;

  // A rejected query ends its watch, and so does a state that the entity's allow() refuses.
  const auto reason = failed.outcome.reason;
  const bool is_query = watch_->read.body != nullptr;
  if (is_query ? reason != message::Reason::UNREACHABLE : reason == message::Reason::FORBIDDEN) {
    access_.run_callback([&] {
      watch_->end(failed.outcome, [this](const std::string& line) { access_.report_error(line); });
    });
    return false;
  }

  // Any other watch keeps reconnecting, so report an error only when it changes.
  const auto& text = failed.outcome.text;
  if (text != reported_error_) {
    reported_error_ = text;
    access_.report_error("cannot watch " + detail::class_name(read_.to.receiver_class) + ": " +
                         text);
  }
  return false;
}

void watch_runner::deliver(bool is_stale) {
  is_stale_ = is_stale;
  access_.run_callback([this] { watch_->deliver(state_, is_stale_); });
}

}  // namespace understudy::outside

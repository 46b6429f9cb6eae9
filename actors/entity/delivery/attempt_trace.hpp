#pragma once
/// The span of one attempt of an effect, with a child span for each HTTP request of the attempt.
///
/// The object stands between the effect's http() and the node's transport, and adds the header
/// `traceparent`. The effect's threads call exchange(), and the relay calls the other functions.

#include "actors/entity/work/stored_record.hpp"
#include "runtime/node/telemetry/tracer.hpp"
#include "runtime/ports/http_transport.hpp"

#include <mutex>
#include <vector>

namespace understudy::entities {

class attempt_trace final : public http_transport {
 public:
  /// The number of attempts of one effect, and of requests of one attempt, that have spans. An
  /// effect that never succeeds would otherwise make an endless trace.
  static constexpr std::uint32_t spans_max = trace_context::depth_max;

  /// Starts the span of the attempt `number` of `effect`. Returns null if it is not traced.
  static std::shared_ptr<attempt_trace> start(const node_context& node,
                                              message::StoredMessage::Reader effect,
                                              std::uint32_t number);
  /// Use start() instead.
  attempt_trace(const node_context& node, const trace_context& parent, std::uint32_t number);

  http::response exchange(const http::request& request, std::stop_token stop) override;
  /// Returns the header under which the call of a plain actor continues this span.
  std::string traceparent() const { return own_.traceparent(); }

  /// Reports the attempt of `effect`, which took `length`, and its requests. `type` is the name of
  /// the effect's message type.
  void report(tracer& to, message::StoredMessage::Reader effect, const std::string& type,
              duration length, std::string_view outcome);

 private:
  /// Returns the span of the next request, or the empty context beyond the limit.
  trace_context start_request();
  /// `status` is 0 if no response has arrived.
  void end_request(const trace_context& traced, const http::request& request, std::int64_t start_ns,
                   int status);

  const std::shared_ptr<http_transport> transport_;
  const span_clock clock_;
  const trace_context parent_;
  const trace_context own_;
  const std::uint32_t number_;
  const std::int64_t start_ns_;

  std::mutex mutex_;  ///< Guards the following members.
  std::uint32_t request_count_ = 0;
  std::vector<span> requests_;
};

}  // namespace understudy::entities

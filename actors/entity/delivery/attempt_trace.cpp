#include "actors/entity/delivery/attempt_trace.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/work_spans.hpp"
#include "runtime/core/strings.hpp"

#include <algorithm>

namespace understudy::entities {

namespace {

/// Names only the host and the port, because the credentials, the path and the query of `url` may
/// contain secrets and payloads.
void name_server(span& named, std::string_view url) {
  std::int64_t port = url.starts_with("https") ? 443 : 80;
  auto host = host_of_url(url);

  // An IPv6 address has colons of its own, and stands in brackets.
  if (const auto colon = host.rfind(':'); colon != host.npos && !host.ends_with(']')) {
    port = std::strtoll(host.c_str() + colon + 1, nullptr, 10);
    host.resize(colon);
  }
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);

  // The attribute names are those of OpenTelemetry.
  named.attributes["server.address"] = std::move(host);
  named.attributes["server.port"] = port;
}

}  // namespace

std::shared_ptr<attempt_trace> attempt_trace::start(const node_context& node,
                                                    message::StoredMessage::Reader effect,
                                                    std::uint32_t number) {
  const auto parent = trace_context::decode(text_of(effect.getTrace()));
  if (!node.entity_host->tracer() || !parent.deeper() || number > spans_max) return nullptr;
  return std::make_shared<attempt_trace>(node, parent, number);
}

attempt_trace::attempt_trace(const node_context& node, const trace_context& parent,
                             std::uint32_t number)
    : transport_(node.ports.http),
      clock_(node),
      parent_(parent),
      own_(node.entity_host->tracer()->start_span(parent)),
      number_(number),
      start_ns_(clock_.now_ns()) {}

trace_context attempt_trace::start_request() {
  const std::lock_guard lock{mutex_};
  if (request_count_ >= spans_max) return {};
  ++request_count_;
  return own_.child(std::to_string(request_count_));
}

http::response attempt_trace::exchange(const http::request& request, std::stop_token stop) {
  const auto traced = start_request();
  if (!traced) return transport_->exchange(request, stop);

  // The header lets the server continue the trace. One that the effect has set itself stays.
  auto outgoing = request;
  const bool has_traceparent = std::ranges::any_of(outgoing.headers, [](const auto& header) {
    return equals_ignoring_case(header.first, "traceparent");
  });
  if (!has_traceparent) outgoing.headers["traceparent"] = traced.traceparent();

  // A request that fails gets its span too.
  const auto start_ns = clock_.now_ns();
  try {
    auto response = transport_->exchange(outgoing, stop);
    end_request(traced, request, start_ns, response.status);
    return response;
  } catch (...) {
    end_request(traced, request, start_ns, 0);
    throw;
  }
}

void attempt_trace::end_request(const trace_context& traced, const http::request& request,
                                std::int64_t start_ns, int status) {
  std::string outcome = "no_response";
  if (status != 0) outcome = status < 400 ? "done" : std::to_string(status);

  auto made = make_span(traced, own_, request.method, "http", outcome);
  made.kind = span_kind::client;
  made.start_ns = start_ns;
  made.end_ns = clock_.now_ns();
  made.attributes["http.request.method"] = request.method;
  if (status != 0) made.attributes["http.response.status_code"] = std::int64_t{status};
  // Suppose that the URL is `http://user:pass/word@host`. Part of the credentials would look like
  // the host. Such a URL reaches no server, so one with an '@' is named only if it got a response.
  if (status != 0 || request.url.find('@') == std::string::npos) name_server(made, request.url);

  // Only the relay may report spans, so this one waits for report().
  const std::lock_guard lock{mutex_};
  requests_.push_back(std::move(made));
}

void attempt_trace::report(tracer& to, message::StoredMessage::Reader effect,
                           const std::string& type, duration length, std::string_view outcome) {
  auto made = make_span(own_, parent_, effect.getReceiver().getName().cStr() + ('.' + type),
                        "effect", outcome);
  made.start_ns = start_ns_;
  made.end_ns = start_ns_ + length.count();
  made.attributes["understudy.effect.id"] = std::string{effect.getEffectId().cStr()};
  made.attributes["understudy.effect.attempt"] = std::int64_t{number_};
  // Tell the reader of the trace that further attempts follow without spans.
  if (number_ == spans_max && outcome == "failed")
    made.attributes["understudy.truncated"] = "attempts";
  name_entity(made, effect.getSender().getName().cStr(), text_of(effect.getSender().getKey()));
  to.report(made);

  // Report the requests that the effect's threads have recorded.
  const std::lock_guard lock{mutex_};
  for (const auto& each : std::exchange(requests_, {})) to.report(each);
}

}  // namespace understudy::entities

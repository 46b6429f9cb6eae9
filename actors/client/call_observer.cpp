#include "actors/client/call_observer.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/work_spans.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "runtime/node/telemetry/tracer.hpp"

namespace understudy {

namespace {

/// Returns the outcome that the client gets, which a late reply wraps.
std::string_view outcome_for_client(const execute_request& request, const call_outcome& result) {
  if (!request.has_late_reply || result.kind != outcome_kind::done)
    return request_result_names[static_cast<std::size_t>(result_of(result.kind, result.reason))];
  const entities::stored_record<message::LateReply> late{result.reply};
  if (late->isReply()) return "done";
  if (late->isOpen()) return "accepted";
  if (late->isCancelled()) return "cancelled";
  return "unknown";
}

/// Returns the span of a call, without its times. The name of the method comes from the metrics,
/// which know only the registered types, so that a client cannot invent names.
span make_call_span(const node_context& node, const std::string& service,
                    const execute_request& request, const trace_context& own,
                    const trace_context& parent, std::string_view outcome) {
  const auto method = node.telemetry->type_name(service, *request.counted_as);
  auto made = make_span(own, parent, service + '.' + method, "call", outcome);
  made.kind = span_kind::server;
  made.attributes.insert(
      {{"rpc.system", "understudy"}, {"rpc.service", service}, {"rpc.method", method}});
  if (request.type != capnp::typeId<message::Invoke>()) return made;

  // The span of an entity's call also names the entity, and says if it continues an open request.
  const auto call = request.body->getRoot<message::Invoke>().asReader();
  made.name = method;
  if (call.getCancels())
    made.name += " cancel";
  else if (call.hasResume())
    made.name += " resume";
  entities::name_entity(made, call.getEntity().cStr(), text_of(call.getKey()));
  return made;
}

}  // namespace

std::optional<observed_call> observe_call(const node_context& node, const std::string& service,
                                          const execute_request& request) {
  // Internal requests are neither counted nor traced.
  if (!request.counted_as) return std::nullopt;
  auto* const spans = node.entity_host->tracer();
  const auto parent = spans ? spans->sample_call(request.options.traceparent) : trace_context{};
  if (!parent && !request.has_late_reply) return std::nullopt;

  // The span starts now, and the request carries it to the handler as its parent.
  const auto own = parent ? spans->start_span(parent) : trace_context{};
  const auto start_ns = own ? spans->read_clock().now_ns() : 0;

  auto on_outcome = [&node, &service, request, own, parent, start_ns,
                     started_at = node.ports.clock->now()](call_outcome result) {
    const auto outcome = outcome_for_client(request, result);
    const request_sample sample{
        .series = node.telemetry->series_of_type(service, *request.counted_as),
        .result = result_of(result.kind, result.reason),
        .latency = node.ports.clock->now() - started_at,
        .is_open = outcome == "accepted"};
    // The request_meter skips such a request, since it cannot see whether the reply is `accepted`.
    if (request.has_late_reply) node.telemetry->record({&sample, 1});
    if (own) {
      auto made = make_call_span(node, service, request, own, parent, outcome);
      made.start_ns = start_ns;
      // The latency can be negative in a simulation, which may kill a process in the middle of the
      // handler that has made the call.
      made.end_ns = start_ns + std::max(sample.latency, duration{}).count();
      node.entity_host->tracer()->report(made);
    }
    request.callback(std::move(result));
  };
  return observed_call{std::move(on_outcome), own ? own.encode() : std::string{}};
}

}  // namespace understudy

#include "runtime/node/telemetry/tracer.hpp"

#include "runtime/service/execute.hpp"

#include <algorithm>
#include <cmath>

namespace understudy {

span_clock::span_clock(const node_context& node) : clock_(node.ports.clock) {
  // The offset is still 0, so now_ns() is the monotonic clock alone.
  offset_ns_ = node.cluster_time_ms() * 1'000'000 - now_ns();
}

tracer::tracer(const node_context& node, double sample, span_hook hook)
    : node_(node),
      sample_(sample),
      hook_(std::move(hook)),
      reported_(node.metrics->make_counter("understudy_spans_total", "Spans that have ended")) {
  // In the order of span_loss.
  constexpr std::array reasons{"sampling_limit", "no_commit", "hook_failed", "queue_full",
                               "export_failed"};
  for (std::size_t i = 0; i < reasons.size(); ++i)
    dropped_[i] = node.metrics->make_counter(
        "understudy_spans_dropped_total", "Spans that have not reached the collector or the hook",
        {{"reason", reasons[i]}});
}

bool tracer::draw_sample() {
  // The upper 53 bits, which is the precision of a double, give a uniform number in [0, 1).
  const auto uniform = std::ldexp(static_cast<double>(node_.ports.random->next() >> 11), -53);
  return uniform < sample_;
}

bool tracer::take_token() {
  constexpr auto cost = duration{std::chrono::seconds{1}} / forced_per_second_max;
  return forced_traces_.try_consume(cost, node_.ports.clock->now());
}

trace_context tracer::sample_call(std::string_view traceparent) {
  const auto parent = parse_traceparent(traceparent);
  if (!parent) return sample_new_trace();
  if (!parent->is_sampled) return {};

  // The client asks for a trace. One that the node would have sampled anyway costs no token.
  if (draw_sample() || take_token()) return parent->context;
  count_dropped(span_loss::sampling_limit);
  return {};
}

trace_context tracer::sample_new_trace() {
  if (!draw_sample()) return {};
  // The lowest bit keeps the id from being 0, which is the empty context.
  return {node_.ports.random->next() | 1, node_.ports.random->next()};
}

trace_context tracer::start_span(const trace_context& parent) {
  return parent ? parent.child(std::to_string(node_.ports.random->next())) : trace_context{};
}

void tracer::report(const span& finished) try {
  reported_.add();
  hook_(finished);
} catch (...) {
  count_dropped(span_loss::hook_failed);
  node_.ports.observer->on_exception("the hook on_span", rejection_from_exception().text);
}

void tracer::count_dropped(span_loss reason, std::size_t count) {
  dropped_[static_cast<std::size_t>(reason)].add(static_cast<double>(count));
}

}  // namespace understudy

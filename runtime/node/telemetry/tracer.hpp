#pragma once
/// Decides which work of a node is traced (head sampling), and passes the finished spans to the
/// program's hook. A node has a tracer only if tracing is on. Only the event loop may use it.
///
/// A call follows the decision in its `traceparent`, so that a trace is complete across services.
/// Any client can send that header, however. A token bucket therefore limits the traces that
/// clients force, and the calls beyond that limit are sampled like calls without the header.

#include "runtime/core/token_bucket.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/trace_context.hpp"

#include <array>

namespace understudy {

/// Tells the time of spans: the cluster's time at one moment, continued by the monotonic clock.
/// Thread-safe, and independent of the node's lifetime.
class span_clock {
 public:
  span_clock() = default;
  explicit span_clock(const node_context& node);

  /// Returns the nanoseconds since the Unix epoch.
  std::int64_t now_ns() const { return offset_ns_ + clock_->now().time_since_epoch().count(); }

 private:
  std::shared_ptr<const clock> clock_;
  std::int64_t offset_ns_ = 0;
};

/// Why a span has not reached its destination. The label `reason` has the same names.
enum class span_loss { sampling_limit, no_commit, hook_failed, queue_full, export_failed };

class tracer {
 public:
  /// The rate and the burst of the traces that clients can force on one node.
  static constexpr int forced_per_second_max = 100;

  /// `node` must outlive this object. `sample` is between 0 and 1.
  tracer(const node_context& node, double sample, span_hook hook);

  /// Returns the parent for the span of a client's call, or the empty context if the call is not
  /// sampled. `traceparent` may be empty or invalid.
  trace_context sample_call(std::string_view traceparent);
  /// Returns the parent for the root of a new trace, or the empty context if it is not sampled.
  trace_context sample_new_trace();
  /// Returns a child of `parent` with a random id. See trace_context::child().
  trace_context start_span(const trace_context& parent);
  span_clock read_clock() const { return span_clock{node_}; }

  /// Passes `finished` to the hook.
  void report(const span& finished);
  void count_dropped(span_loss reason, std::size_t count = 1);

 private:
  bool draw_sample();
  bool take_token();

  const node_context& node_;
  const double sample_;
  const span_hook hook_;
  token_bucket forced_traces_{std::chrono::seconds{1}};
  metrics::counter reported_;
  std::array<metrics::counter, 5> dropped_;  ///< By span_loss.
};

}  // namespace understudy

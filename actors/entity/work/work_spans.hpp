#pragma once
/// The spans of the work of entities, which are reported after the commit of that work.
///
/// A handler of a message, an answer or a timer has a span with a random id. The handler of a call
/// runs in the span of the call, and so writes nothing for the trace but the context of its sends.
///
/// An open request and a step can outlast many leaders. Their start and their parent are stored,
/// and their ids follow from the parent, so that the leader that commits the end reports the whole
/// span. Work that a step's function sends is a child of the step. A failover therefore loses at
/// most the short spans that the failed node had not exported yet.

#include "actors/entity/work/outbox.hpp"
#include "runtime/node/telemetry/tracer.hpp"

namespace understudy::entities {

/// Returns the span of the open request that the code in the span `handler` has opened.
trace_context trace_of_request(const trace_context& handler);
/// Returns the span of a step or its undo, in the flow `flow_id` that `starter` has started.
trace_context trace_of_step(const trace_context& starter, std::uint64_t flow_id,
                            std::string_view stored_name, bool is_undo);
/// Returns the span in which the due function of `flow` runs.
trace_context trace_of_due_function(message::Flow::Reader flow);

/// Reports the duration of `work`, which belongs to the entity `key`, and its span `own` if that is
/// not empty.
void report_ended_work(outbox& records, ended_work work, std::string_view key,
                       const trace_context& own, const trace_context& parent);

/// Adds the attributes that name the entity `key` of the type `entity`.
void name_entity(span& named, std::string_view entity, std::string_view key);

/// The span of one run of the handler of a message, an answer or a timer. The span starts when the
/// message was sent or the timer was due, so it includes the wait.
class handler_span {
 public:
  /// `records` and `pending` must outlive this object. Requires that tracing is on.
  handler_span(outbox& records, message::StoredMessage::Reader pending,
               const detail::handler_info& handler);

  /// Returns the empty context if the run is not traced.
  const trace_context& context() const { return own_; }
  /// Reports the span, if the run is traced.
  void end(std::string_view outcome) const;

 private:
  outbox& records_;
  message::StoredMessage::Reader pending_;
  const detail::handler_info& handler_;
  trace_context parent_;
  trace_context link_;
  trace_context own_;
  span_clock clock_;
  std::int64_t started_ns_ = 0;
};

}  // namespace understudy::entities

#include "actors/entity/work/work_spans.hpp"

#include "actors/entity/flows/flow_record.hpp"
#include "actors/entity/work/stored_work.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::entities {

namespace {

constexpr std::int64_t span_ns_per_ms = 1'000'000;

/// Returns the span of `work`, without its times and its entity.
span span_of_ended_work(const ended_work& work, const trace_context& own,
                        const trace_context& parent) {
  using kind = ended_work::kind;
  if (work.what != kind::step && work.what != kind::undo)
    return make_span(own, parent, fmt::format("{}.{} open", work.entity, work.name), "request",
                     work.outcome);
  const std::string_view noun = work.what == kind::step ? "step" : "undo";
  return make_span(own, parent, fmt::format("{} {} {}", work.entity, noun, work.name), noun,
                   work.outcome);
}

}  // namespace

trace_context trace_of_request(const trace_context& handler) {
  return handler.child("request");
}

trace_context trace_of_step(const trace_context& starter, std::uint64_t flow_id,
                            std::string_view stored_name, bool is_undo) {
  if (!starter) return {};
  return starter.child(fmt::format("{}/{}/{}", flow_id, is_undo, stored_name));
}

/// finished() has no span of its own. It still makes the trace one level deeper, because it may
/// start the steps again, and the limit on the depth must end such a loop.
trace_context trace_of_due_function(message::Flow::Reader flow) {
  const auto starter = trace_context::decode(text_of(flow.getTrace()));
  if (flow.getDue() == message::Flow::Function::FINISHED) return starter.deeper();
  return trace_of_step(starter, flow.getId(), current_step_of(flow).getName().cStr(),
                       flow.getDue() == message::Flow::Function::UNDO);
}

void name_entity(span& named, std::string_view entity, std::string_view key) {
  named.attributes["understudy.entity.type"] = std::string{entity};
  named.attributes["understudy.entity.key"] = std::string{key};
}

void report_ended_work(outbox& records, ended_work work, std::string_view key,
                       const trace_context& own, const trace_context& parent) {
  using kind = ended_work::kind;

  // The start may come from an earlier leader, whose clock was ahead.
  work.end_ms = std::max(work.start_ms, work.end_ms);
  if (own && records.environment().tracer() != nullptr) {
    auto made = span_of_ended_work(work, own, parent);
    made.start_ns = work.start_ms * span_ns_per_ms;
    made.end_ns = work.end_ms * span_ns_per_ms;
    name_entity(made, work.entity, key);
    records.report(std::move(made));
  }

  // The histogram of steps tells an undo by its outcome.
  if (work.what == kind::undo) work.outcome = work.outcome == "done" ? "undone" : "not_undone";
  records.report(std::move(work));
}

handler_span::handler_span(outbox& records, message::StoredMessage::Reader pending,
                           const detail::handler_info& handler)
    : records_(records),
      pending_(pending),
      handler_(handler),
      parent_(trace_context::decode(text_of(pending.getTrace()))) {
  auto& sampler = *records.environment().tracer();

  // A timer outside any step starts a new trace if it has set itself again, or has no trace yet. If
  // a periodic timer inherited the decision to sample, one sampled call would cause traces for
  // ever. A timer of a step follows its flow, sampled or not.
  const bool needs_new_trace = parent_.is_link || (!parent_ && pending.getStep() == 0);
  if (kind_of(pending) == work_kind::timer && needs_new_trace) {
    link_ = parent_;
    parent_ = sampler.sample_new_trace();
  }

  own_ = sampler.start_span(parent_);
  if (!own_) return;
  clock_ = sampler.read_clock();
  started_ns_ = clock_.now_ns();
}

void handler_span::end(std::string_view outcome) const {
  if (!own_) return;
  const auto kind = kind_of(pending_);
  const std::string entity = pending_.getReceiver().getName();
  auto made = make_span(own_, parent_, entity + '.' + handler_.name(), name_of(kind), outcome);
  if (kind != work_kind::message) made.name.append(" ").append(name_of(kind));

  // The partition's time stands still during a request, so the handler's run time is added to it.
  const auto now_ms = records_.records().now_ms();
  const auto ready_ms = std::max(pending_.getCreatedMillis(), pending_.getDueMillis());
  made.start_ns = std::min(ready_ms, now_ms) * span_ns_per_ms;
  made.end_ns = now_ms * span_ns_per_ms + (clock_.now_ns() - started_ns_);
  name_entity(made, entity, text_of(pending_.getReceiver().getKey()));

  // The attributes are OpenTelemetry's conventions for the consumer of a message.
  if (kind != work_kind::timer) {
    made.kind = span_kind::consumer;
    made.attributes.insert({{"messaging.system", "understudy"},
                            {"messaging.operation.type", "process"},
                            {"messaging.operation.name", handler_.name()},
                            {"messaging.destination.name", entity}});
  }
  if (link_) {
    made.linked_trace_id = link_.trace_id();
    made.linked_span_id = link_.span_id();
  }
  records_.report(std::move(made));
}

}  // namespace understudy::entities

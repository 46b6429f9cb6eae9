#include "actors/entity/delivery/work_gauges.hpp"

namespace understudy::entities {

void work_gauges::update(const node_context& node, const hosted_service& owner) {
  const auto total = owner.index.status();

  // The totals of the service.
  const auto set = [&](const char* metric, const char* help, auto value) {
    node.metrics->make_gauge(metric, help, {{"service", owner.name()}})
        .set(static_cast<double>(value));
  };
  set("understudy_outbox_messages", "Undelivered messages and unfinished effects", total.messages);
  set("understudy_outbox_bytes", "Size of the undelivered messages and unfinished effects",
      total.bytes);
  set("understudy_outbox_oldest_seconds",
      "Age of the oldest undelivered message or unfinished effect",
      static_cast<double>(total.age_ms(node.cluster_time_ms())) / 1000);
  set("understudy_timers", "Pending timers of entities", total.timers);
  set("understudy_kept_replies", "Late replies that a client may still fetch", total.kept_replies);
  set("understudy_kept_reply_bytes", "Size of the kept late replies", total.kept_reply_bytes);
  set("understudy_dead_letters", "Messages that failed and wait for an operator",
      total.dead_letters);

  // The pending work by type. A type whose work is done has left the index, but its gauges must
  // return to 0.
  for (const auto& [type, sum] : total.types) exported_types_.insert(type);
  for (const auto& type : exported_types_) {
    const metrics::labels labels{{"service", owner.name()},
                                 {"receiver", type.receiver},
                                 {"type", node.entity_host->type_name(type)},
                                 {"kind", name_of(type.kind)}};
    const auto found = total.types.find(type);
    const auto sum = found == total.types.end() ? work_total{} : found->second;
    const auto age_ms = sum.count == 0 ? 0 : node.cluster_time_ms() - sum.oldest_ms;
    node.metrics->make_gauge("understudy_pending", "Pending work by receiver and type", labels)
        .set(static_cast<double>(sum.count));
    node.metrics
        ->make_gauge("understudy_pending_oldest_seconds", "Age of the oldest pending work", labels)
        .set(static_cast<double>(age_ms) / 1000);
  }

  // Likewise, the unfinished flows by their step.
  const auto& flows = total.flows.by_current_step;
  for (const auto& [step, count] : flows) exported_steps_.insert(step);
  for (const auto& step : exported_steps_)
    node.metrics
        ->make_gauge("understudy_unfinished_flows", "Unfinished flows by their current step",
                     {{"service", owner.name()}, {"entity", step.first}, {"step", step.second}})
        .set(flows.contains(step) ? static_cast<double>(flows.at(step)) : 0);
}

}  // namespace understudy::entities

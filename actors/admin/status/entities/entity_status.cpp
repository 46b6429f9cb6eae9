#include "actors/admin/status/entities/entity_status.hpp"

#include "actors/admin/status/entities/entity_reports.hpp"
#include "runtime/entity/operations/park_rules.hpp"

#include <algorithm>

namespace understudy {

namespace {

void write_outbox(message::NodeStatus::Outbox::Builder out, const entities::outbox_status& work,
                  std::int64_t now_ms) {
  out.setMessages(work.messages);
  out.setBytes(work.bytes);
  out.setOldestMillis(work.age_ms(now_ms));
  out.setTimers(work.timers);
  out.setDeadLetters(work.dead_letters);
  out.setKeptReplies(work.kept_replies);
  out.setKeptReplyBytes(work.kept_reply_bytes);
}

void write_partition_outboxes(message::NodeStatus::Outbox::Builder out,
                              const entities::hosted_service& owner, std::int64_t now_ms) {
  std::map<std::uint32_t, entities::outbox_status> busy;
  for (std::uint32_t i = 0; i < owner.partitions; ++i)
    if (auto work = owner.index.status(i);
        work.messages + work.timers + work.dead_letters + work.kept_replies > 0)
      busy[i] = std::move(work);
  auto list = out.initPerPartition(static_cast<unsigned>(busy.size()));
  for (unsigned i = 0; const auto& [partition, work] : busy) {
    list[i].setPartition(partition);
    write_outbox(list[i++], work, now_ms);
  }
}

/// Names the types with the largest backlogs, those without a handler, and the standing rules.
void write_types(message::NodeStatus::Outbox::Builder out, const node_context& node,
                 const entities::outbox_status& work) {
  constexpr unsigned listed_max = 16;
  const auto& host = *node.entity_host;
  const entities::stored_park_rules stored{work.park_rules.empty()
                                               ? record_bytes{std::nullopt}
                                               : std::string_view{work.park_rules.begin()->second}};
  const auto rules = stored->getRules();
  const auto is_parked = [&](const entities::work_type& type) {
    for (const auto rule : rules)
      if (parks_type(rule, type)) return true;
    return false;
  };
  std::vector<std::pair<entities::work_type, entities::work_total>> types{work.types.begin(),
                                                                          work.types.end()};
  std::ranges::stable_sort(types, std::greater{}, [&](const auto& each) {
    return std::pair{each.first.needs_handler() && host.find_handler(each.first) == nullptr &&
                         !is_parked(each.first),
                     each.second.count};
  });
  types.resize(std::min<std::size_t>(types.size(), listed_max));
  for (auto each = types.begin();
       auto listed : out.initTypes(static_cast<unsigned>(types.size()))) {
    write_pending_type(listed, host, each->first, each->second, is_parked(each->first),
                       node.cluster_time_ms());
    ++each;
  }
  auto unknown =
      out.initUnknownEntityTypes(static_cast<unsigned>(work.unknown_entity_types.size()));
  for (unsigned i = 0; const auto& each : work.unknown_entity_types) unknown.set(i++, each);
  for (unsigned i = 0; auto listed : out.initParkRules(std::min(rules.size(), listed_max)))
    write_standing_rule(listed, host, rules[i++]);
}

void write_missing_steps(message::NodeStatus::Outbox::Builder out,
                         const entities::flow_totals& flows) {
  const auto& missing = flows.by_missing_step;
  if (missing.empty()) return;
  for (auto each = missing.begin();
       auto listed : out.initMissingSteps(static_cast<unsigned>(missing.size()))) {
    const auto& [step, count] = *each++;
    listed.setEntity(step.first);
    listed.setStep(step.second);
    listed.setFlows(count);
  }
}

std::string digest_of_receivers(const entities::entity_host& host) {
  std::uint64_t sum = 0;
  for (const auto& service : host.services())
    for (const auto& receiver : service.definition.receivers()) {
      for (const auto& handler : receiver.handlers)
        sum += key_hash(
            composite_key(service.name(), receiver.name, handler.type(), int{handler.is_answer}));
      for (const auto& step : receiver.steps)
        sum += key_hash(composite_key(service.name(), receiver.name, step.stored_name));
    }
  return entities::sortable_hex(sum);
}

}  // namespace

void add_entity_status(const node_context& node, message::NodeStatus::Builder status,
                       bool per_partition) {
  const auto& services = node.entity_host->services();
  if (const auto count = std::ranges::count_if(services, &entities::hosted_service::has_entities);
      count > 0) {
    auto outboxes = status.initOutboxes(static_cast<unsigned>(count));
    status.setReceiversDigest(digest_of_receivers(*node.entity_host));
    unsigned position = 0;
    for (const auto& each : services) {
      if (!each.has_entities()) continue;
      auto out = outboxes[position++];
      const auto total = each.index.status();
      out.setService(each.name());
      write_outbox(out, total, node.cluster_time_ms());
      write_types(out, node, total);
      write_missing_steps(out, total.flows);
      if (!total.blocked.empty()) out.setBlocked(total.blocked);
      if (per_partition) write_partition_outboxes(out, each, node.cluster_time_ms());
    }
  }
  if (const auto parked = node.entity_host->parked_tasks(); !parked.empty()) {
    auto names = status.initParkedTasks(static_cast<unsigned>(parked.size()));
    for (unsigned i = 0; i < names.size(); ++i) names.set(i, parked[i]);
  }
}

}  // namespace understudy

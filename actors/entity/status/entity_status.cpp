#include "actors/entity/status/entity_status.hpp"

#include "actors/entity/operations/park_rules.hpp"
#include "actors/entity/status/entity_reports.hpp"
#include "runtime/node/crashes/parking.hpp"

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

/// Lists the partitions that have any background work. Most have none, and are left out.
void write_partition_outboxes(message::NodeStatus::Outbox::Builder out,
                              const entities::hosted_service& owner, std::int64_t now_ms) {
  std::map<std::uint32_t, entities::outbox_status> busy;
  for (std::uint32_t i = 0; i < owner.partitions; ++i) {
    auto work = owner.index.status(i);
    if (work.messages + work.timers + work.dead_letters + work.kept_replies > 0)
      busy[i] = std::move(work);
  }

  auto list = out.initPerPartition(static_cast<unsigned>(busy.size()));
  unsigned next = 0;
  for (const auto& [partition, work] : busy) {
    list[next].setPartition(partition);
    write_outbox(list[next], work, now_ms);
    ++next;
  }
}

/// Names the types with the largest backlogs, those without a handler, and the standing rules.
void write_types(message::NodeStatus::Outbox::Builder out, const node_context& node,
                 const entities::outbox_status& work) {
  constexpr unsigned listed_max = 16;
  const auto& host = *node.entity_host;

  // An operator sets a rule in all partitions, so the rules of the first one stand for all.
  const entities::stored_park_rules stored{work.park_rules.empty()
                                               ? record_bytes{std::nullopt}
                                               : std::string_view{work.park_rules.begin()->second}};
  const auto rules = stored->getRules();
  const auto is_parked = [&](const entities::work_type& type) {
    for (const auto rule : rules)
      if (parks_type(rule, type)) return true;
    return false;
  };

  // The list is cut, so the types that lack a handler come first, and then the largest backlogs.
  std::vector<std::pair<entities::work_type, entities::work_total>> types{work.types.begin(),
                                                                          work.types.end()};
  std::ranges::stable_sort(types, std::greater{}, [&](const auto& each) {
    const auto& [type, total] = each;
    const bool lacks_handler =
        type.needs_handler() && host.find_handler(type) == nullptr && !is_parked(type);
    return std::pair{lacks_handler, total.count};
  });
  types.resize(std::min<std::size_t>(types.size(), listed_max));
  auto listed_types = out.initTypes(static_cast<unsigned>(types.size()));
  for (unsigned i = 0; i < listed_types.size(); ++i) {
    const auto& [type, total] = types[i];
    write_pending_type(listed_types[i], host, type, total, is_parked(type), node.cluster_time_ms());
  }

  auto unknown =
      out.initUnknownEntityTypes(static_cast<unsigned>(work.unknown_entity_types.size()));
  unsigned next = 0;
  for (const auto& each : work.unknown_entity_types) {
    unknown.set(next, each);
    ++next;
  }

  auto listed_rules = out.initParkRules(std::min(rules.size(), listed_max));
  for (unsigned i = 0; i < listed_rules.size(); ++i)
    write_standing_rule(listed_rules[i], host, rules[i]);
}

/// Lists the steps that stored flows need, and that this version of the program lacks.
void write_missing_steps(message::NodeStatus::Outbox::Builder out,
                         const entities::flow_totals& flows) {
  const auto& missing = flows.by_missing_step;
  if (missing.empty()) return;
  auto list = out.initMissingSteps(static_cast<unsigned>(missing.size()));
  unsigned next = 0;
  for (const auto& [step, count] : missing) {
    auto listed = list[next];
    ++next;
    listed.setEntity(step.first);
    listed.setStep(step.second);
    listed.setFlows(count);
  }
}

/// Returns a digest of the program's handlers and steps. Nodes with different digests reveal a
/// rolling upgrade.
std::string digest_of_receivers(const entities::entity_host& host) {
  // A sum does not depend on the order in which the program declares them.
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

/// Adds the outbox of each service with entities. A program without entities sets no field.
void write_service_outboxes(message::NodeStatus::Builder status, const node_context& node,
                            bool per_partition) {
  const auto& services = node.entity_host->services();
  const auto count = std::ranges::count_if(services, &entities::hosted_service::has_entities);
  if (count == 0) return;

  auto outboxes = status.initOutboxes(static_cast<unsigned>(count));
  status.setReceiversDigest(digest_of_receivers(*node.entity_host));
  unsigned next = 0;
  for (const auto& each : services) {
    if (!each.has_entities()) continue;
    auto out = outboxes[next];
    ++next;
    const auto total = each.index.status();
    out.setService(each.name());
    write_outbox(out, total, node.cluster_time_ms());
    write_types(out, node, total);
    write_missing_steps(out, total.flows);
    if (!total.blocked.empty()) out.setBlocked(total.blocked);
    if (per_partition) write_partition_outboxes(out, each, node.cluster_time_ms());
  }
}

}  // namespace

void add_entity_status(const node_context& node, message::NodeStatus::Builder status,
                       bool per_partition) {
  write_service_outboxes(status, node, per_partition);
  if (const auto parked = parked_tasks(node); !parked.empty()) {
    auto names = status.initParkedTasks(static_cast<unsigned>(parked.size()));
    for (unsigned i = 0; i < names.size(); ++i) names.set(i, parked[i]);
  }
}

}  // namespace understudy

#include "actors/http/entity_reports.hpp"

#include "runtime/entity/dispatcher.hpp"
#include "runtime/json/json.hpp"

#include <capnp/dynamic.h>

#include <algorithm>
#include <map>

namespace understudy {

namespace {

using entities::work_kind;
using entities::work_type;

std::string json_or_null(capnp::Data::Reader bytes, std::optional<capnp::StructSchema> schema) try {
  return schema && bytes.size() > 0 ? struct_json(text_of(bytes), *schema) : "null";
} catch (const kj::Exception&) {
  return "null";
}

template <class Enum>
std::string name_of_enumerant(Enum value) {
  const auto all = capnp::Schema::from<Enum>().getEnumerants();
  const auto ordinal = static_cast<unsigned>(value);
  return ordinal < all.size() ? all[ordinal].getProto().getName() : "unknown";
}

void write_flow(message::EntityReport::Flow::Builder out, message::Flow::Reader flow) {
  out.setPhase(name_of_enumerant(flow.getPhase()));
  if (flow.hasFailedStep()) {
    out.setFailedStep(flow.getFailedStep());
    out.setReason(flow.getReason());
  }
  for (unsigned i = 0; auto listed : out.initSteps(flow.getSteps().size())) {
    const auto step = flow.getSteps()[i++];
    listed.setName(step.getName());
    listed.setStatus(name_of_enumerant(step.getStatus()));
    listed.setAwaited(step.getAwaited());
  }
}

void write_tables(message::EntityReport::Builder out, const detail::receiver_info& entity,
                  message::OperatorReply::Reader home) {
  const auto tables = home.getSummary().getTables();
  for (unsigned i = 0; auto listed : out.initTables(tables.size())) {
    const auto table = tables[i++];
    const auto declared =
        std::ranges::find(entity.tables, table.getName().cStr(), &detail::table_info::name);
    std::vector<message::OperatorReply::Row::Reader> rows;
    for (const auto row : home.getRows())
      if (row.getTable() == table.getId()) rows.push_back(row);
    listed.setName(table.getName());
    listed.setSize(table.getSize());
    for (auto row = rows.begin();
         auto shown : listed.initRows(static_cast<unsigned>(rows.size()))) {
      shown.setKey(escape_key(text_of(row->getKey())));
      shown.setValue(json_or_null(row++->getValue(), declared == entity.tables.end()
                                                         ? std::nullopt
                                                         : std::optional{declared->row}));
    }
  }
}

void write_broadcasts(message::PendingSummary::Builder out, const entities::entity_host& host,
                      const std::vector<partition_reply>& replies) {
  struct progress {
    work_type type;
    std::uint32_t partitions = 0;
    std::uint32_t started = 0;
    std::uint32_t finished = 0;
    std::uint64_t sent = 0;
  };
  std::map<std::string, progress> all;
  for (const auto& reply : replies)
    for (const auto opened = reply.open(); const auto each : opened->getBroadcasts()) {
      auto& sum = all[each.getId()];
      sum.type = {work_kind::message, reply.service->name(), each.getEntity(), each.getType()};
      sum.partitions = reply.service->partitions;
      ++sum.started;
      sum.finished += each.getIsFinished() ? 1u : 0u;
      sum.sent += each.getSent();
    }
  for (auto each = all.begin();
       auto listed : out.initBroadcasts(static_cast<unsigned>(all.size()))) {
    const auto& [id, sum] = *each++;
    listed.setId(id);
    listed.setService(sum.type.service);
    listed.setEntity(sum.type.receiver);
    listed.setType(host.type_name(sum.type));
    listed.setSent(sum.sent);
    listed.setPartitions(sum.partitions);
    listed.setStarted(sum.started);
    listed.setFinished(sum.finished);
  }
}

}  // namespace

std::string struct_json(std::string_view bytes, capnp::StructSchema schema) {
  capnp::FlatArrayMessageReader reader{as_words(bytes), record_reader_options()};
  return to_json(reader.getRoot<capnp::DynamicStruct>(schema));
}

void write_work_item(message::WorkItem::Builder out, const entities::entity_host& host,
                     message::StoredMessage::Reader work) {
  const auto type = work_type::of(entities::kind_of(work), work);
  const auto* handler = host.find_handler(type);
  if (work.hasEffectId()) out.setId(work.getEffectId());
  if (work.hasRequest()) out.setId(work.getRequest().getId());
  const std::string caller = work.getRequest().getCaller().getName();
  out.setKind(name_of(type.kind));
  out.setFrom(work.hasSender() ? entities::describe(work.getSender())
              : caller.empty() ? "a client"
                               : caller);
  out.setTo(entities::describe(work.getReceiver()));
  out.setType(host.type_name(type));
  out.setBody(
      json_or_null(work.getBody(), handler ? std::optional{handler->request} : std::nullopt));
  if (work.hasFailure()) out.setFailure(work.getFailure());
  out.setFailedMillis(work.getFailedMillis());
  out.setCrashed(work.getFailure().cStr() == entities::crashed_twice_text);
  if (work.getName().size() > 0) out.setName(work.getName());
  out.setCreatedMillis(work.getCreatedMillis());
  if (!work.hasRequest()) out.setDueMillis(work.getDueMillis());
  out.setAttempts(work.getAttempts());
}

void write_work_items(const std::function<capnp::List<message::WorkItem>::Builder(unsigned)>& init,
                      const entities::entity_host& host,
                      const std::vector<partition_reply>& replies, bool dead_letters) {
  const auto for_each_item = [&](auto f) {
    for (const auto& reply : replies)
      for (const auto opened = reply.open(); const auto each : opened->getWork())
        if (each.hasDeadLetter() == dead_letters) f(each);
  };
  unsigned count = 0;
  for_each_item([&](auto) { ++count; });
  auto list = init(std::exchange(count, 0));
  for_each_item([&](message::OperatorReply::Work::Reader work) {
    auto out = list[count++];
    write_work_item(out, host, *entities::stored_message{work.getRecord()});
    if (dead_letters) out.setId(work.getDeadLetter());
    if (work.hasWaitsFor()) out.setWaitsFor(work.getWaitsFor());
  });
}

bool parks_type(message::ParkRule::Reader rule, const work_type& type) {
  return rule.getService().cStr() == type.service && rule.getReceiver().cStr() == type.receiver &&
         (rule.getType() == 0 || rule.getType() == type.type) && rule.getKey().size() == 0;
}

void write_pending_type(message::PendingType::Builder out, const entities::entity_host& host,
                        const work_type& type, const entities::work_total& total, bool is_parked,
                        std::int64_t now_ms) {
  out.setKind(name_of(type.kind));
  out.setService(type.service);
  out.setReceiver(type.receiver);
  out.setType(host.type_name(type));
  out.setCount(total.count);
  out.setOldestMillis(
      static_cast<std::uint64_t>(std::max<std::int64_t>(now_ms - total.oldest_ms, 0)));
  out.setUnknown(host.find_handler(type) == nullptr && type.kind != work_kind::request &&
                 !is_parked);
}

void write_standing_rule(message::StandingRule::Builder out, const entities::entity_host& host,
                         message::ParkRule::Reader rule) {
  work_type type{work_kind::message, rule.getService(), rule.getReceiver(), rule.getType()};
  if (host.find_handler(type) == nullptr) type.kind = work_kind::answer;
  out.setService(type.service);
  out.setReceiver(type.receiver);
  out.setType(type.type == 0 ? "" : host.type_name(type));
  out.setKey(std::string{text_of(rule.getKey())});
  out.setDiscards(rule.getDiscards());
}

void write_pending_summary(message::PendingSummary::Builder out, const entities::entity_host& host,
                           const std::vector<partition_reply>& replies) {
  std::map<work_type, entities::work_total> totals;
  std::map<std::string, std::size_t> rules;  // The number of partitions with each serialized rule.
  std::int64_t now_ms = 0;
  for (const auto& reply : replies) {
    const auto opened = reply.open();
    now_ms = std::max(now_ms, opened->getNowMillis());
    for (const auto each : opened->getTotals()) {
      const auto kind = static_cast<work_kind>(
          std::min(each.getKind(), static_cast<std::uint8_t>(work_kind::request)));
      auto& sum = totals[{kind, each.getService(), each.getReceiver(), each.getType()}];
      sum.count += each.getCount();
      sum.oldest_ms = std::min(sum.oldest_ms, each.getOldestMillis());
    }
    for (const auto each : opened->getRules()) {
      small_message_builder copy;
      copy.setRoot(each);
      ++rules[to_bytes(copy)];
    }
  }
  using stored_rule = entities::stored_record<message::ParkRule>;
  std::vector<std::pair<work_type, entities::work_total>> sorted{totals.begin(), totals.end()};
  std::ranges::stable_sort(sorted, std::greater{},
                           [](const auto& each) { return each.second.count; });
  for (auto each = sorted.begin();
       auto listed : out.initTypes(static_cast<unsigned>(sorted.size()))) {
    const bool is_parked = std::ranges::any_of(
        rules, [&](const auto& rule) { return parks_type(*stored_rule{rule.first}, each->first); });
    write_pending_type(listed, host, each->first, each->second, is_parked, now_ms);
    ++each;
  }
  for (auto each = rules.begin();
       auto listed : out.initRules(static_cast<unsigned>(rules.size()))) {
    write_standing_rule(listed, host, *stored_rule{each->first});
    listed.setPartial(each++->second < replies.size());
  }
  write_broadcasts(out, host, replies);
}

void write_entity_report(message::EntityReport::Builder out, const entities::entity_host& host,
                         const detail::receiver_info& entity,
                         const std::vector<partition_reply>& replies) {
  std::set<std::string> cut;
  for (const auto& reply : replies) {
    const auto opened = reply.open();
    for (const std::string list : opened->getCutLists())
      cut.insert("the list of " + list + " may be incomplete");
    if (!opened->hasSummary()) continue;
    out.setTimeMillis(opened->getNowMillis());
    out.setExists(opened->hasState());
    out.setState(json_or_null(opened->getState(), entity.state));
    if (opened->getSummary().hasFlow()) write_flow(out.initFlow(), opened->getSummary().getFlow());
    write_tables(out, entity, *opened);
  }
  write_work_items([&](unsigned size) { return out.initPending(size); }, host, replies, false);
  write_work_items([&](unsigned size) { return out.initDeadLetters(size); }, host, replies, true);
  auto sentences = out.initIncomplete(static_cast<unsigned>(cut.size()));
  for (unsigned i = 0; const auto& each : cut) sentences.set(i++, each);
}

}  // namespace understudy

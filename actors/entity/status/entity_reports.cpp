// The file builds two documents, each at the end of the file:
// - write_pending_summary() adds up the pending work of all partitions, by type.
// - write_entity_report() shows one entity: its state, tables and flow from its *home* partition,
//   which stores it, and its pending work from any partition.
//
// *Work* is a stored message, timer or effect that has yet to run. A *rule* is an operator's order
// to park work, so that it does not run.

#include "actors/entity/status/entity_reports.hpp"

#include "actors/entity/flows/flow_record.hpp"
#include "actors/entity/work/outcome_writer.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/json/json.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>

#include <algorithm>
#include <map>

namespace understudy {

namespace {

using entities::work_kind;
using entities::work_type;

/// Returns the JSON of a stored struct, or "null" if it is absent, of an unknown type, or damaged.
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

/// The note of a send has no number, so kind_of() would take it for a timer.
work_type type_of_awaited(message::StoredMessage::Reader note) {
  return work_type::of(entities::is_effect(note) ? work_kind::effect : work_kind::message, note);
}

/// Returns a phrase for the answer that `note` awaits. It refers the operator to the receiver,
/// because only the receiver knows whether it has refused a cancellation or has set it aside.
std::string describe_awaited(const entities::entity_host& host, message::Flow::Reader flow,
                             message::StoredMessage::Reader note) {
  const auto type = type_of_awaited(note);
  if (type.kind == work_kind::fan_out)
    return fmt::format("the end of the fan-out of {} to {}", host.type_name(type), type.receiver);
  const auto receiver = entities::describe(note.getReceiver());
  auto text = fmt::format("the answer of {} to {}", receiver, host.type_name(type));
  if (type.kind == work_kind::effect) return text;

  // Explain why a cancelled request may still be open.
  if (note.getIsCancelled()) {
    text += "; a cancellation was sent, but a child flow refuses it once a final step has started";
    const auto step = entities::current_step_of(flow);
    if (flow.getIsInterrupted() && step.getStatus() == message::Flow::Step::Status::FAILED)
      text += ", so this flow has undone nothing yet and may still succeed";
  }
  return fmt::format("{}; run `entities inspect` on {} for its progress", text, receiver);
}

void write_awaited(message::EntityReport::Builder out, const entities::entity_host& host,
                   message::OperatorReply::Reader home) {
  // A note is shown like the work whose answer it awaits, but without an id of its own.
  auto list = out.initAwaited(home.getAwaited().size());
  for (unsigned i = 0; i < list.size(); ++i) {
    auto listed = list[i];
    const entities::stored_message note{home.getAwaited()[i]};
    write_work_item(listed, host, *note);
    listed.disownId();
    listed.setKind(name_of(type_of_awaited(*note).kind));
    if (note->getIsCancelled()) listed.setWaitsFor("the answer to the cancellation");
  }
}

const char* due_function_text(message::Flow::Function due) {
  if (due == message::Flow::Function::FINISHED) return "finished()";
  if (due == message::Flow::Function::UNDO) return "the step's undo";
  return "the step's function";
}

/// Returns a phrase for each thing that the flow in `home`, the entity's own partition, waits for.
std::vector<std::string> describe_waits(const entities::entity_host& host,
                                        const detail::receiver_info& entity,
                                        message::OperatorReply::Reader home) {
  using function = message::Flow::Function;
  const auto flow = home.getSummary().getFlow();
  if (!entities::is_unfinished(flow) && flow.getDue() == function::NONE) return {};
  const auto step = entities::current_step_of(flow);
  std::vector<std::string> waits;

  // The flow may wait for code that this version lacks, and for the answers to a step's requests.
  if (const auto missing = entities::find_unknown_step(entity, flow); !missing.empty())
    waits.push_back("a version of the program with the step " + missing);
  for (const auto each : home.getAwaited())
    if (const entities::stored_message note{each}; note->getStep() != 0)
      waits.push_back(describe_awaited(host, flow, *note));

  // It may also wait for its own pending work: the continuation that runs the due function, and the
  // timers and dead letters of the current step.
  std::string due = due_function_text(flow.getDue());
  for (const auto each : home.getWork()) {
    const entities::stored_message work{each.getRecord()};
    const auto type = work_type::of(entities::kind_of(*work), *work);
    const auto letter = fmt::format("the dead letter {}: {}", each.getDeadLetter().cStr(),
                                    work->getFailure().cStr());
    if (type.kind == work_kind::continuation) {
      const auto due_number = entities::stored_continuation::read(*work).due_number;
      if (each.hasDeadLetter() && due_number == flow.getDueNumber()) due += ", which is " + letter;
    } else if (work->getStep() != 0 && work->getStep() == step.getNumber()) {
      if (each.hasDeadLetter())
        waits.push_back(letter);
      else if (type.kind == work_kind::timer)
        waits.push_back("the timer " + host.type_name(type));
    }
  }
  if (flow.getDue() != function::NONE) waits.push_back(due);

  // In a failed step, the flag also records a cancelled timer, and no signal can end such a step.
  if (step.getIsWaiting() && step.getStatus() == message::Flow::Step::Status::RUNNING)
    waits.emplace_back("a signal, whose handler calls next() or fail()");
  return waits;
}

/// `end_ms` is 0 while the period lasts.
void write_period(message::EntityReport::Period::Builder out, std::int64_t start_ms,
                  std::int64_t end_ms, std::int64_t now_ms) {
  out.setStartMillis(start_ms);
  out.setDurationMillis(std::max<std::int64_t>((end_ms != 0 ? end_ms : now_ms) - start_ms, 0));
  out.setEnded(end_ms != 0);
}

void write_flow(message::EntityReport::Flow::Builder out, const entities::entity_host& host,
                const detail::receiver_info& entity, message::OperatorReply::Reader home) {
  const auto flow = home.getSummary().getFlow();
  const auto shown = [&](capnp::Text::Reader name) {
    return entities::shown_step_name(entity, name.cStr());
  };
  // Where the flow stands.
  out.setPhase(name_of_enumerant(flow.getPhase()));
  if (flow.getFailedStep().size() > 0) {
    out.setFailedStep(shown(flow.getFailedStep()));
    out.setReason(flow.getReason());
  }
  if (entities::is_unfinished(flow)) {
    out.setStep(shown(entities::current_step_of(flow).getName()));
    out.setSinceMillis(flow.getSinceMillis());
  }
  if (const auto missing = entities::find_unknown_step(entity, flow); !missing.empty())
    out.setMissingStep(missing);

  // The history of its steps, each with the number of answers that it still awaits.
  std::map<std::uint64_t, std::uint32_t> awaited;  // By the number of the step.
  for (const auto each : home.getAwaited())
    if (const entities::stored_message note{each}; note->getStep() != 0) ++awaited[note->getStep()];
  auto steps = out.initSteps(flow.getSteps().size());
  for (unsigned i = 0; i < steps.size(); ++i) {
    auto listed = steps[i];
    const auto step = flow.getSteps()[i];
    listed.setName(shown(step.getName()));
    listed.setStatus(name_of_enumerant(step.getStatus()));
    listed.setAwaited(awaited[step.getNumber()]);
    if (step.getStartMillis() != 0)
      write_period(listed.initRun(), step.getStartMillis(), step.getEndMillis(),
                   home.getNowMillis());
    if (step.getUndoStartMillis() != 0)
      write_period(listed.initUndo(), step.getUndoStartMillis(), step.getUndoEndMillis(),
                   home.getNowMillis());
  }

  // Where the operator can look further.
  if (const auto trace = trace_context::decode(text_of(flow.getTrace())))
    out.setTraceId(trace.trace_id());
  const auto waits = describe_waits(host, entity, home);
  auto phrases = out.initAwaits(static_cast<unsigned>(waits.size()));
  for (unsigned i = 0; i < phrases.size(); ++i) phrases.set(i, waits[i]);
}

void write_tables(message::EntityReport::Builder out, const detail::receiver_info& entity,
                  message::OperatorReply::Reader home) {
  const auto tables = home.getSummary().getTables();
  auto list = out.initTables(tables.size());
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto table = tables[i];
    list[i].setName(table.getName());
    list[i].setSize(table.getSize());

    // A table that the program no longer declares has no schema, so its values are shown as null.
    const auto declared =
        std::ranges::find(entity.tables, table.getName().cStr(), &detail::table_info::name);
    const auto schema =
        declared == entity.tables.end() ? std::nullopt : std::optional{declared->row};

    // The reply has the rows of all tables in one list.
    std::vector<message::OperatorReply::Row::Reader> rows;
    for (const auto row : home.getRows())
      if (row.getTable() == table.getId()) rows.push_back(row);
    auto shown = list[i].initRows(static_cast<unsigned>(rows.size()));
    for (unsigned k = 0; k < shown.size(); ++k) {
      shown[k].setKey(escape_key(text_of(rows[k].getKey())));
      shown[k].setValue(json_or_null(rows[k].getValue(), schema));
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

  // Each partition runs its own part of a broadcast, so add the parts up by the broadcast's id.
  std::map<std::string, progress> all;
  for (const auto& reply : replies)
    for (const auto opened = reply.open(); const auto each : opened->getBroadcasts()) {
      auto& sum = all[each.getId()];
      sum.type = {work_kind::message, reply.service->name(), each.getEntity(), each.getType()};
      sum.partitions = reply.service->partitions;
      ++sum.started;
      if (each.getIsFinished()) ++sum.finished;
      sum.sent += each.getSent();
    }

  auto list = out.initBroadcasts(static_cast<unsigned>(all.size()));
  unsigned next = 0;
  for (const auto& [id, sum] : all) {
    auto listed = list[next];
    ++next;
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

/// Names who has sent `work`, which is of the kind `kind`.
std::string describe_work_sender(message::StoredMessage::Reader work, work_kind kind) {
  if (work.getSender().hasName()) return entities::describe(work.getSender());
  // An entity sends a continuation to itself.
  if (kind == work_kind::continuation) return entities::describe(work.getReceiver());
  const std::string caller = work.getRequest().getCaller().getName();
  return caller.empty() ? "a client" : caller;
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

  // What the work is. Only an effect and a client's request have an id.
  if (entities::is_effect(work)) out.setId(work.getEffectId());
  if (work.hasRequest()) out.setId(work.getRequest().getId());
  out.setKind(name_of(type.kind));
  out.setFrom(describe_work_sender(work, type.kind));
  out.setTo(entities::describe(work.getReceiver()));
  out.setType(host.type_name(type));
  out.setBody(
      json_or_null(work.getBody(), handler ? std::optional{handler->request} : std::nullopt));

  // How it has fared so far.
  if (work.hasFailure()) out.setFailure(work.getFailure());
  out.setFailedMillis(work.getFailedMillis());
  out.setCrashed(work.getHasCrashed());
  out.setIsReport(type.kind == work_kind::continuation && work.hasFailure() &&
                  entities::stored_continuation::read(work).due_number ==
                      entities::stored_continuation::no_function);
  if (work.getName().size() > 0) out.setName(work.getName());
  out.setCreatedMillis(work.getCreatedMillis());
  out.setSequenceNumber(work.getSequenceNumber());
  if (!work.hasRequest()) out.setDueMillis(work.getDueMillis());
  if (type.kind != work_kind::continuation) out.setAttempts(work.getAttempts());
}

void write_work_items(const std::function<capnp::List<message::WorkItem>::Builder(unsigned)>& init,
                      const entities::entity_host& host,
                      const std::vector<partition_reply>& replies, bool dead_letters) {
  const auto for_each_item = [&](auto f) {
    for (const auto& reply : replies)
      for (const auto opened = reply.open(); const auto each : opened->getWork())
        if (each.hasDeadLetter() == dead_letters) f(each);
  };

  // A Cap'n Proto list has a fixed size, so count the items before writing them.
  unsigned count = 0;
  for_each_item([&](auto) { ++count; });
  auto list = init(count);

  unsigned next = 0;
  for_each_item([&](message::OperatorReply::Work::Reader work) {
    auto out = list[next];
    ++next;
    const entities::stored_message record{work.getRecord()};
    write_work_item(out, host, *record);
    if (dead_letters)
      out.setId(work.getDeadLetter());
    else
      out.setNextAttemptMillis(record->getRetryAtMillis());
    if (work.hasWaitsFor()) out.setWaitsFor(work.getWaitsFor());
  });
}

bool parks_type(message::ParkRule::Reader rule, const work_type& type) {
  const bool has_receiver =
      rule.getService().cStr() == type.service && rule.getReceiver().cStr() == type.receiver;
  // A rule without a type selects all types. A rule with a key selects only some of the work.
  const bool has_type = rule.getType() == 0 || rule.getType() == type.type;
  return has_receiver && has_type && rule.getKey().size() == 0;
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
  // Work without a handler needs no attention once an operator has parked it.
  out.setUnknown(host.find_handler(type) == nullptr && type.needs_handler() && !is_parked);
}

void write_standing_rule(message::StandingRule::Builder out, const entities::entity_host& host,
                         message::ParkRule::Reader rule) {
  // A rule does not say whether its type is a message or an answer, so try both.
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
  // Add up the work of all partitions by type, and count the partitions that have each rule.
  std::map<work_type, entities::work_total> totals;
  std::map<std::string, std::size_t> rules;  // The number of partitions with each serialized rule.
  std::int64_t now_ms = 0;
  for (const auto& reply : replies) {
    const auto opened = reply.open();
    now_ms = std::max(now_ms, opened->getNowMillis());
    for (const auto each : opened->getTotals()) {
      // A newer release may know further kinds, so keep the number within the enum.
      const auto kind = static_cast<work_kind>(
          std::min(each.getKind(), static_cast<std::uint8_t>(work_kind::fan_out)));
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

  // List the types, beginning with the largest backlog.
  using stored_rule = entities::stored_record<message::ParkRule>;
  std::vector<std::pair<work_type, entities::work_total>> sorted{totals.begin(), totals.end()};
  std::ranges::stable_sort(sorted, std::greater{},
                           [](const auto& each) { return each.second.count; });
  auto types = out.initTypes(static_cast<unsigned>(sorted.size()));
  for (unsigned i = 0; i < types.size(); ++i) {
    const auto& type = sorted[i].first;
    const bool is_parked = std::ranges::any_of(
        rules, [&](const auto& rule) { return parks_type(*stored_rule{rule.first}, type); });
    write_pending_type(types[i], host, type, sorted[i].second, is_parked, now_ms);
  }

  // List the rules. A rule that some partition lacks is partial: its command must be repeated.
  auto listed_rules = out.initRules(static_cast<unsigned>(rules.size()));
  unsigned next = 0;
  for (const auto& [rule, partitions] : rules) {
    auto listed = listed_rules[next];
    ++next;
    write_standing_rule(listed, host, *stored_rule{rule});
    listed.setPartial(partitions < replies.size());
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

    // Only the entity's own partition has a summary.
    if (!opened->hasSummary()) continue;
    out.setTimeMillis(opened->getNowMillis());
    out.setExists(opened->hasState());
    out.setState(json_or_null(opened->getState(), entity.state));
    if (opened->getSummary().hasFlow()) write_flow(out.initFlow(), host, entity, *opened);
    write_awaited(out, host, *opened);
    write_tables(out, entity, *opened);
  }

  // Pending work and dead letters may come from any partition.
  write_work_items([&](unsigned size) { return out.initPending(size); }, host, replies, false);
  write_work_items([&](unsigned size) { return out.initDeadLetters(size); }, host, replies, true);
  auto sentences = out.initIncomplete(static_cast<unsigned>(cut.size()));
  unsigned next = 0;
  for (const auto& each : cut) {
    sentences.set(next, each);
    ++next;
  }
}

}  // namespace understudy

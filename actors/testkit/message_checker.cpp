// The checker reads the hidden records that entities keep next to their state. A channel carries
// the numbered messages from one partition to another, and has three such records, its "positions":
//
// - The tail, at the sender, is the number of the last message that was sent.
// - The head, at the sender, is the number of the last message that was erased from the outbox.
// - The inbox, at the receiver, is the number of the last message that was handled.
//
// The checker requires head <= inbox <= tail. observe() is the entry point. It passes each written
// record to observe_record(), and then checks the open requests, which are those whose handler has
// returned and will reply later.
#include "actors/testkit/message_checker.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/import_records.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

/// Returns how `flow` violates the rules of steps, or nullopt.
std::optional<std::string> find_flow_violation(message::Flow::Reader flow) {
  using phase = message::Flow::Phase;
  using status = message::Flow::Step::Status;
  bool has_earlier_undo = false;
  for (const auto step : flow.getSteps()) {
    const std::string name = step.getName();
    const bool is_undone = step.getStatus() == status::UNDONE;
    if (flow.getPhase() == phase::SUCCEEDED && step.getStatus() != status::DONE)
      return "has succeeded without completing the step " + name;

    // Steps are undone in reverse order, so the undo of an earlier step implies that this step has
    // been undone or given up.
    const bool is_given_up =
        step.getStatus() == status::NOT_UNDONE && flow.getPhase() != phase::FAILED;
    const bool must_be_undone = flow.getPhase() == phase::FAILED || has_earlier_undo;
    if (must_be_undone && !is_undone && !is_given_up) return "has not undone the step " + name;
    has_earlier_undo |= is_undone || step.getStatus() == status::UNDOING;
  }
  return std::nullopt;
}

/// Returns true if `change` stores the reply to the open request `name`, whose record is `open`.
bool is_reply_to(const record_change& change, std::string_view name,
                 message::StoredMessage::Reader open) {
  const auto hidden = entities::hidden_key::parse(change.key);
  if (!hidden || !change.value) return false;

  // A client's reply is a stored record, and an entity's reply is an answer in the outbox.
  if (hidden->section == entities::section::reply) return hidden->name == name;
  if (hidden->section != entities::section::message || !open.getWantsAnswer()) return false;
  const entities::stored_message sent{*change.value};
  return !sent->getAnswer().isNone() && sent->getType() == open.getType() &&
         text_of(sent->getReceiver().getKey()) == text_of(open.getSender().getKey());
}

}  // namespace

void message_checker::check_open_requests(const commit_event& event) {
  using entities::section;
  for (const auto& change : event.changes) {
    const auto hidden = entities::hidden_key::parse(change.key);
    if (!hidden || violation_) continue;

    // The entry that stores a reply must also erase the request.
    const auto request_key =
        entities::hidden_key{hidden->partition, section::request, hidden->name}.stored();
    if (hidden->section == section::reply && change.value && event.records.get(request_key))
      violation_ = "the request " + quote_key(hidden->name) + " is still open after its reply";

    // The entry that erases a request must also store its reply, if anyone waits for one.
    const auto known = open_requests_.find({std::string{event.service}, request_key});
    const bool erases_request = hidden->section == section::request && !change.value;
    if (!erases_request || known == open_requests_.end()) continue;
    const entities::stored_message open{known->second};
    const bool expects_reply = open->getWantsAnswer() || open->getRequest().hasCaller();
    const auto is_reply = [&](const auto& each) { return is_reply_to(each, hidden->name, *open); };
    if (expects_reply && std::ranges::none_of(event.changes, is_reply))
      violation_ = "the request " + quote_key(hidden->name) + " has ended without a reply";
  }
}

void message_checker::observe(const commit_event& event) {
  const auto& owner = *context_of(event.node).entity_host->find_service(event.service);
  // The guarantees hold only between partitions that have a single leader.
  if (owner.is_multi_writer || !owner.has_entities()) return;
  for (const auto& change : event.changes)
    if (change.value) observe_record(event, change.key, *change.value);

  // While a backup is being restored, which the marker record shows, the records arrive in any
  // order, so the rules for requests do not apply.
  if (!event.records.get(restore_marker_key)) check_open_requests(event);

  // A replica that starts from a snapshot does not report the entries that it replays. The checker
  // would miss their positions, so it reads all records instead.
  if (!event.is_reset) return;
  std::uint32_t cursor = 0;
  do {
    scan_budget budget;
    cursor = event.records.scan(cursor, budget,
                                [&](auto key, auto value) { observe_record(event, key, value); });
  } while (cursor != 0);
}

void message_checker::observe_record(const commit_event& event, std::string_view key,
                                     std::string_view value) {
  using entities::section;
  const auto hidden = entities::hidden_key::parse(key);
  if (!hidden || violation_) return;
  const auto part = hidden->section;

  // Keep each open request, because the change that erases it carries no value.
  if (part == section::request)
    open_requests_[{std::string{event.service}, std::string{key}}] = value;

  // The summary of an entity holds the state of its flow.
  if (part == section::summary)
    if (const auto wrong =
            find_flow_violation(entities::stored_record<message::EntitySummary>(value)->getFlow()))
      violation_ = "the entity " + quote_key(hidden->name) + " " + *wrong;

  // The remaining checks concern the positions of a channel between two leader-follower partitions.
  const bool is_position = part == section::tail || part == section::head || part == section::inbox;
  if (!is_position) return;
  const auto other = entities::channel_name::parse(hidden->name);
  const auto* other_service = context_of(event.node).entity_host->find_service(other.service);
  if (other_service == nullptr || other_service->is_multi_writer) return;

  // The sender stores the tail and the head of a channel, and the receiver stores the inbox.
  auto from = fmt::format("{}/{}", event.service, event.partition.index);
  auto to = other.group();
  if (part == section::inbox) std::swap(from, to);
  auto& known = channels_[{from, to}];
  const entities::stored_position position{value};
  const auto number = position->getNumber();
  if (part == section::tail) known.sent = std::max(known.sent, number);

  // A restore writes the positions in any order. Record them, but compare nothing.
  if (event.records.get(restore_marker_key)) {
    if (part == section::inbox) known.handled = std::max(known.handled, number);
    return;
  }

  // The sender may erase only messages whose handling is committed.
  if (part == section::head && number > known.handled)
    violation_ =
        fmt::format("{} has erased message {}, but {} has committed the handling of only {}", from,
                    number, to, known.handled);

  // The receiver may handle only committed messages, and each of them exactly once.
  if (part != section::inbox) return;
  if (number > known.sent)
    violation_ = fmt::format("{} has handled message {}, but {} has committed only {}", to, number,
                             from, known.sent);
  else if (position->getHandledCount() != number)
    violation_ = fmt::format("{} has run {} handlers for the first {} messages from {}", to,
                             position->getHandledCount(), number, from);
  known.handled = std::max(known.handled, number);
}

}  // namespace understudy

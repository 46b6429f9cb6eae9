// An entity never acts on the outside world directly. Its handlers write hidden records next to its
// state: one for each outgoing message, effect, timer, procedure, late reply and dead letter. On a
// node, the relay and other actors see these records once they are committed, and carry them out.
// Here the class `partition` does that, in these steps:
//
// 1. entity_harness::call() runs a handler through the production dispatcher (execute()).
// 2. on_put() sees each hidden record that the handler writes, and queues the work for it. Work
//    that takes no time is a "delivery". Timers and procedures wait for their due time.
// 3. settle() runs the queued work, which may run further handlers, until nothing is left.
// 4. A message or an effect for another receiver goes to a probe, which is the test's stand-in for
//    that receiver. The probe's response goes back to the entity as an answer.
//
// A request is "open" if its handler has returned without a reply, and will reply later. A "ticket"
// is the number by which the sender of such a request can cancel it. A dead letter is work that has
// failed for good. A node would keep it for an operator, but the harness fails the test.
#include "actors/testkit/entity_harness.hpp"

#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/dispatcher.hpp"
#include "actors/entity/work/effect_queue.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/storage/state/ordered_overlay.hpp"

#include <algorithm>
#include <deque>
#include <stdexcept>

#include "messages/empty.capnp.h"

namespace understudy::detail {

namespace {

using entities::section;
using entities::stored_message;

/// A node gives each piece of background work its own id. The harness runs one piece at a time, and
/// uses this id for all of them.
constexpr work_id harness_work_id = 1;

/// The due time of a timer or procedure that is not scheduled.
constexpr std::int64_t never_due_ms = INT64_MAX;

/// The initial size of the small messages that the harness builds. They grow as needed.
constexpr unsigned small_message_words = 64;

/// The records of the partition. Tells the harness about each hidden record that is written.
class observed_records final : public record_view {
 public:
  record_bytes get(std::string_view key) override {
    const auto found = records_.find(key);
    return found == records_.end() ? record_bytes{std::nullopt} : std::string_view{found->second};
  }
  void put(std::string_view key, std::string value) override {
    const auto [stored, is_new] = records_.insert_or_assign(std::string{key}, std::move(value));
    if (const auto hidden = entities::hidden_key::parse(key))
      on_put(*hidden, stored->second, is_new);
  }
  void erase(std::string_view key) override {
    const std::string erased{key};
    records_.erase(erased);
    if (const auto hidden = entities::hidden_key::parse(erased)) on_erase(*hidden);
  }
  void clear() override { records_.clear(); }
  std::uint64_t size() override { return records_.size(); }
  std::uint32_t scan(std::uint32_t, scan_budget&, const record_callback& visit) override {
    for (const auto& [key, value] : records_) visit(key, value);
    return 0;
  }
  void read_range(const key_range& range, const range_visitor& visit) override {
    for (range_cursor each{records_, range}; !each.is_done(); each.advance()) {
      const auto& key = each.current().first;
      if (!visit(key, [&] { return get(key); })) return;
    }
  }
  std::int64_t now_ms() const override { return time_ms; }
  bool is_from_program() const override { return is_call_of_program; }

  bool is_call_of_program = false;  ///< Describes the latest call.
  /// The current time, which only the test advances. It starts at 2026-01-01T00:00:00Z.
  std::int64_t time_ms = 1'767'225'600'000;
  /// Is called after each write of a hidden record. `is_new` is false if the key had a record.
  std::function<void(const entities::hidden_key&, const std::string& value, bool is_new)> on_put;
  std::function<void(const entities::hidden_key&)> on_erase;

 private:
  std::map<std::string, std::string, std::less<>> records_;
};

}  // namespace

/// The one partition of the harness. It holds the entity's records, and does for them what a node
/// would do.
class entity_harness::partition final : public entities::dispatch_environment {
 public:
  partition(receiver_info type, std::string entity_key)
      : entity(std::move(type)), key(std::move(entity_key)) {
    check_entity_key(key);
    records.on_put = std::bind_front(&partition::on_put, this);
    records.on_erase = std::bind_front(&partition::on_erase, this);
  }

  // -- What the dispatcher asks of its node

  const std::string& service_name() const override { return service_; }
  entities::dispatch_limits limits() const override { return {}; }
  const receiver_info* find_entity(std::string_view name) const override {
    return name == entity.name ? &entity : nullptr;
  }
  entities::receiver_name locate(const outgoing_message& message) override {
    // Remember the types and the class, because a stored message carries only their ids and name.
    schemas_[message.type.getProto().getId()] = message.type;
    if (message.may_stay_open) open_types_.insert(message.type.getProto().getId());
    const auto known =
        classes_.try_emplace(class_name(message.receiver_class), message.receiver_class).first;
    return {service_, known->first};
  }
  std::optional<std::uint32_t> partition_of(entities::receiver_name,
                                            std::string_view) const override {
    return 0;
  }
  /// Returns the rejection for the exception that is being handled. A node would hide the text of
  /// an unexpected exception from the caller, but a test needs that text.
  rejection explain_exception(const handler_info&, capnp::AnyPointer::Reader) override {
    auto cause = rejection_from_exception();
    if (cause.reason == message::Reason::MALFORMED) cause.reason = message::Reason::INTERNAL_ERROR;
    return cause;
  }
  void report_after_commit(entities::log_token&, entities::work_report report) override {
    if (auto* line = std::get_if<entities::log_line>(&report)) log_lines.push_back(line->text);
  }

  // -- Running the entity

  /// Runs `request(dispatcher&)`, and fails the test if that has stored a dead letter.
  template <class Request>
  void execute(Request request) {
    entities::dispatcher handlers{*this, records};
    request(handlers);
    if (!dead_letter_.empty()) throw std::runtime_error{std::exchange(dead_letter_, {})};
  }

  /// Runs all queued deliveries, and all timers and procedures that are due until `end_ms`.
  ///
  /// A probe may respond from inside this loop, and each response calls settle() again. That inner
  /// call returns at once, because the outer loop will find the new work.
  void settle(std::int64_t end_ms) {
    if (is_settling_) return;
    is_settling_ = true;
    const auto done = kj::defer([this] { is_settling_ = false; });

    // An entity that keeps itself busy while time stands still would hang the test.
    const auto steps_per_instant_max = 200'000 + due_.size();
    const auto has_due_work = [&] { return !due_.empty() && due_.begin()->first <= end_ms; };
    for (std::size_t steps = 0; !deliveries_.empty() || has_due_work(); ++steps) {
      if (steps == steps_per_instant_max)
        throw std::runtime_error{
            "the entity sends messages without end, or a timer keeps setting itself without a "
            "delay"};

      // Deliveries take no time, so they come before any timer.
      if (!deliveries_.empty()) {
        const auto next = std::move(deliveries_.front());
        deliveries_.pop_front();
        next();
        continue;
      }

      // Advance the time to the earliest due work, and run it.
      const auto next = due_.extract(due_.begin());
      if (next.key() > records.time_ms) steps = 0;
      records.time_ms = std::max(records.time_ms, next.key());
      execute([&](entities::dispatcher& handlers) { handlers.fire(next.mapped()); });
    }
  }
  /// Runs the deliveries, and the procedures that they start, but no timer.
  void settle() { settle(INT64_MIN); }

  // -- Reading the records

  std::size_t count_records(section part) { return hidden.names(part, "", "", SIZE_MAX).size(); }
  entities::stored_record<message::EntitySummary> summary() {
    return entities::stored_record<message::EntitySummary>{
        hidden.get(section::summary, entities::owner_name(entity.name, key))};
  }
  /// Returns a reader for a copy of the record `bytes`. The copy lives as long as the partition.
  capnp::AnyPointer::Reader keep(const record_bytes& bytes) {
    auto copy = copies_.emplace_back(small_message_words).getRoot<capnp::AnyPointer>();
    if (bytes) copy.set(*entities::stored_record<capnp::AnyPointer>{*bytes});
    return copy.asReader();
  }

  const receiver_info entity;
  const std::string key;
  observed_records records;
  entities::outbox hidden{*this, records};  ///< Reads and writes the hidden ones of `records`.
  probe_table probes;
  std::map<std::string, std::shared_ptr<call_state>> open_calls;  ///< By the id of the request.
  /// The number of messages that are at a probe, and whose answer the entity still expects.
  std::size_t awaited_answers = 0;
  std::vector<std::string> log_lines;

 private:
  // -- Reacting to hidden records

  /// Does what a node does once a hidden record is committed. The work is only queued here, because
  /// the handler that writes the record is still running.
  void on_put(const entities::hidden_key& at, const std::string& value, bool is_new) {
    const std::string name{at.name};
    switch (at.section) {
      case section::message:
        // An outgoing message leaves the outbox, and goes to its receiver.
        deliveries_.push_back([this, name, value] {
          hidden.erase(section::message, name);
          deliver(value);
        });
        break;
      case section::effect:
        // Only a new effect starts here. start_attempt() itself queues the attempt after a failed
        // one.
        if (is_new) {
          queue_of(name).put(name, *stored_message{value}, value.size(), /*arrival=*/0);
          start_effects(queue_of(name));
        }
        break;
      case section::timer:
      case section::procedure:
        schedule(entities::scheduled_name(at.section, name), *stored_message{value});
        break;
      case section::reply:
        deliveries_.push_back([this, value] { complete_open_call(value); });
        break;
      case section::dead: describe_dead_letter(*stored_message{value}); break;
      default: break;
    }
  }

  /// The end of an effect that runs in order lets the next one start.
  void on_erase(const entities::hidden_key& at) {
    if (at.section != section::effect) return;
    queue_of(at.name).erase(at.name);
    start_effects(queue_of(at.name));
  }

  entities::effect_queue& queue_of(std::string_view effect) {
    return effects_[std::string{entities::effect_destination(effect)}];
  }

  void start_effects(entities::effect_queue& queue) {
    while (const auto head = queue.front(entities::effect_line::first_attempts)) {
      queue.hold(head->name, time_point::max());
      deliveries_.push_back([this, name = head->name] { start_attempt(name); });
    }
  }

  /// Passes the stored reply `bytes` to the test's call that waits for it, if there is one.
  void complete_open_call(const std::string& bytes) {
    const stored_message kept{bytes};
    const auto result = kept->getAnswer();
    const auto call = open_calls.extract(kept->getRequest().getId().cStr());
    if (!call) return;
    if (result.isReply())
      call.mapped()->complete(call_outcome{.kind = outcome_kind::done,
                                           .reply = std::string{text_of(result.getReply())}});
    else
      call.mapped()->complete(call_outcome{.kind = outcome_kind::cancelled,
                                           .text = result.getRejection(),
                                           .code = kept->getErrorCode()});
  }

  /// Queues the timer or procedure `name`, whose record is `work`. A procedure that is due already
  /// counts as a delivery, and so runs although the test does not advance the time.
  ///
  /// Nothing is ever removed from `due_` early. If the entity replaces or cancels a timer, the old
  /// entry still fires, and the dispatcher ignores it.
  void schedule(const std::string& name, message::StoredMessage::Reader work) {
    if (work.hasJob() && work.getDueMillis() <= records.time_ms)
      deliveries_.push_back(
          [this, name] { execute([&](auto& handlers) { handlers.fire(name); }); });
    else if (work.getDueMillis() != never_due_ms)
      due_.emplace(work.getDueMillis(), name);
  }

  /// Records the text with which execute() fails the test.
  void describe_dead_letter(message::StoredMessage::Reader letter) {
    // An abandoned flow leaves a dead letter too. That is no failure of the test, because the
    // entity has learned of it in its finished() function.
    if (entities::stored_continuation::read(letter).due_number ==
        entities::stored_continuation::no_function)
      return;

    // Only the work of the application's own handlers has a type that the text could name.
    if (!entities::is_for_program(letter)) {
      dead_letter_ = "the entity would get a dead letter: " + std::string{letter.getFailure()};
      return;
    }
    const auto kind = entities::kind_of(letter);
    std::string subject = "without an answer handler, the rejected message ";
    if (kind == entities::work_kind::timer)
      subject = "the timer ";
    else if (kind == entities::work_kind::answer)
      subject = "the answer to ";
    dead_letter_ = subject + schema_of(letter).getShortDisplayName().cStr() +
                   " would become a dead letter: " + letter.getFailure().cStr();
  }

  // -- Delivering messages and effects

  /// Returns the type of the body of `work`, which the entity either handles or has sent.
  capnp::StructSchema schema_of(message::StoredMessage::Reader work) const {
    const auto* handler = entity.find(work.getType());
    return handler != nullptr ? handler->request : schemas_.at(work.getType());
  }
  /// Returns the id of the type that the entity expects as the reply to `sent`, or 0 if it has no
  /// answer handler for it. A probe has no handler that would declare a reply type, so the harness
  /// labels the probe's reply with this one.
  std::uint64_t expected_reply_type(message::StoredMessage::Reader sent) const {
    const auto* handler = entity.find(sent.getType(), /*is_answer=*/true);
    return handler == nullptr ? 0 : handler->reply.getProto().getId();
  }

  /// Hands `sent` to the probe of its receiver. The test later calls `respond` by replying or
  /// rejecting, or `fail` by failing the attempt of an effect.
  void show_to_probe(message::StoredMessage::Reader sent, probed_message::response_handler respond,
                     std::function<void(const std::string&)> fail = {}) {
    const auto to = sent.getReceiver();
    const auto shown = std::make_shared<probed_message>(
        schema_of(sent), *entities::stored_record<capnp::AnyPointer>{sent.getBody()},
        "alone-" + std::to_string(sent.getNumber()), std::move(respond));
    shown->on_failure = std::move(fail);
    shown->sequence_number = sent.getSequenceNumber();

    // Keep the request, so that a cancellation can find it by its ticket.
    if (may_be_cancelled(sent))
      probed_requests_[sent.getTicket()] = {shown, entities::edited_copy(sent, [](auto) {})};
    probes.at({classes_.at(to.getName()), std::string{text_of(to.getKey())}})->receive(shown);
  }

  /// Returns true if `sent` is a request to an entity whose handler may keep it open. Only such a
  /// request can still be waiting when its sender cancels it.
  bool may_be_cancelled(message::StoredMessage::Reader sent) const {
    return sent.getTicket() != 0 && !entities::is_effect(sent) &&
           open_types_.contains(sent.getType());
  }

  /// Marks the probe's request as cancelled, and answers the sender in the probe's place.
  void cancel_at_probe(std::uint64_t ticket) {
    const auto request = probed_requests_.extract(ticket);
    if (!request) return;
    request.mapped().first->is_cancelled = true;
    --awaited_answers;
    hidden.answer(*stored_message{request.mapped().second}, [](auto answer) {
      answer.getAnswer().setRejection("the sender has cancelled the request");
      answer.setIsAbandoned(true);
    });
  }

  /// Delivers a message that the entity has sent, either to the entity itself or to a probe.
  void deliver(const std::string& bytes) {
    const stored_message sent{bytes};
    const bool is_for_self = sent->getReceiver().getName().cStr() == entity.name &&
                             text_of(sent->getReceiver().getKey()) == key;
    if (is_for_self) {
      execute([&](entities::dispatcher& handlers) { handlers.handle(*sent); });
    } else if (entities::is_cancellation(*sent)) {
      cancel_at_probe(sent->getTicket());
    } else {
      if (sent->getWantsAnswer()) ++awaited_answers;
      show_to_probe(
          *sent, [this, bytes](bool is_done, const std::string& content, const std::string& code) {
            on_probe_response(bytes, is_done, content, code);
          });
    }
  }

  /// Passes a probe's response to the stored message `bytes` back to the entity. `content` is the
  /// reply if `is_done` is true, and otherwise the text of a rejection with the error code `code`.
  void on_probe_response(const std::string& bytes, bool is_done, const std::string& content,
                         const std::string& code) {
    const stored_message answered{bytes};

    // If the entity has cancelled the request, cancel_at_probe() has answered it already.
    if (may_be_cancelled(*answered)) {
      const bool was_open = probed_requests_.erase(answered->getTicket()) > 0;
      if (!was_open) return;
    }

    execute([&](entities::dispatcher&) {
      // A rejection that no handler receives becomes a dead letter.
      if (!answered->getWantsAnswer()) {
        if (!is_done) (void)hidden.add_dead_letter(harness_work_id, *answered, content);
        return;
      }

      // Otherwise store the answer as a message to the entity, which settle() then delivers.
      --awaited_answers;
      hidden.answer(*answered, [&](message::StoredMessage::Builder answer) {
        if (is_done)
          answer.getAnswer().setReply(data_of(content));
        else
          answer.getAnswer().setRejection(content);
        answer.setErrorCode(code);
        answer.setReplyType(expected_reply_type(*answered));
      });
    });
    settle();
  }

  /// Shows one attempt of the effect `name` to its probe, unless the effect has ended.
  void start_attempt(const std::string& name) {
    const stored_message pending{hidden.get(section::effect, name)};
    if (!pending.exists()) return;

    // A reply or a rejection ends the effect.
    const auto respond = [this, name, type = expected_reply_type(*pending)](
                             bool is_done, const std::string& content, const std::string& code) {
      capnp::MallocMessageBuilder request;
      auto result = request.initRoot<message::OutboxRequest>().initFinishEffect();
      result.setKey(data_of(name));
      if (is_done)
        result.setReply(data_of(content));
      else
        result.setFailure(content);
      result.setErrorCode(code);
      result.setReplyType(type);
      execute([&](entities::dispatcher& handlers) { handlers.effects().finish(result); });
      settle();
    };

    // A failed attempt is counted, and the next attempt follows without a delay.
    const auto fail = [this, name, attempt = pending->getAttempts() + 1](const std::string& text) {
      capnp::MallocMessageBuilder request;
      auto failure = request.initRoot<message::OutboxRequest>().initFailEffect();
      failure.setKey(data_of(name));
      failure.setAttempt(attempt);
      failure.setFailure(text);
      execute([&](entities::dispatcher& handlers) { handlers.effects().fail_attempt(failure); });
      deliveries_.push_back([this, name] { start_attempt(name); });
      settle();
    };
    show_to_probe(*pending, respond, fail);
  }

  const std::string service_ = "alone";
  std::map<std::string, const char*> classes_;  ///< The class ids of the receivers, by name.
  std::map<std::uint64_t, capnp::StructSchema> schemas_;  ///< Of the sent messages, by type id.
  /// The ids of the sent types whose handlers may keep a request open.
  std::set<std::uint64_t> open_types_;
  /// The requests of these types that wait at a probe, by ticket. Each has the message that the
  /// probe sees, and a copy of the stored record.
  std::map<std::uint64_t, std::pair<std::shared_ptr<probed_message>, std::string>> probed_requests_;
  std::map<std::string, entities::effect_queue> effects_;  ///< By destination.
  /// The work that takes no time, in the order in which it runs.
  std::deque<std::function<void()>> deliveries_;
  /// The scheduled_name() of each timer and procedure, by due time and then in the order of their
  /// setting.
  std::multimap<std::int64_t, std::string> due_;
  std::deque<capnp::MallocMessageBuilder> copies_;  ///< The copies that keep() has made.
  std::string dead_letter_;   ///< Describes a dead letter of the running request.
  bool is_settling_ = false;  ///< True while the loop of settle() runs.
};

// -- The functions of the harness

entity_harness::entity_harness(receiver_info entity, std::string key) {
  if (const auto valid = validate_parts(entity); !valid)
    throw std::invalid_argument{valid.error().text};
  partition_ = std::make_unique<partition>(std::move(entity), std::move(key));
}

entity_harness::~entity_harness() = default;

std::shared_ptr<call_state> entity_harness::call(std::uint64_t type, capnp::AnyPointer::Reader body,
                                                 const std::optional<principal>& caller) {
  auto& self = *partition_;
  self.records.is_call_of_program = !caller;

  // Waiting for the result does nothing, because only the test advances the time.
  auto result = std::make_shared<call_state>([](call_state&) {});
  const auto request = entities::make_invoke({.entity = self.entity.name,
                                              .key = self.key,
                                              .type = type,
                                              .body = body,
                                              .caller = caller ? &*caller : nullptr,
                                              .accepts_late_reply = true});

  // The handler replies at once, or keeps the request open, or rejects it.
  capnp::MallocMessageBuilder reply{small_message_words};
  try {
    self.execute([&](entities::dispatcher& handlers) {
      handlers.invoke(request->getRoot<message::Invoke>(), reply);
    });
    if (const auto late = reply.getRoot<message::LateReply>().asReader(); late.isReply())
      result->complete(
          {.kind = outcome_kind::done, .reply = std::string{text_of(late.getReply())}});
    else
      self.open_calls[late.getId()] = result;
  } catch (const inner_rejection& e) {
    result->complete({outcome_kind::rejected, e.reason, e.what()});
  }
  self.settle();
  return result;
}

bool entity_harness::cancel(const std::shared_ptr<call_state>& call) try {
  auto& self = *partition_;
  const auto open =
      std::ranges::find_if(self.open_calls, [&](const auto& each) { return each.second == call; });
  if (open == self.open_calls.end()) return true;  // The call has ended already.

  // A cancellation resumes the open request, in the name of its original caller.
  const stored_message stored{self.hidden.get(
      section::request, entities::owner_name(self.entity.name, self.key) + open->first)};
  const auto request = entities::make_invoke({.entity = self.entity.name,
                                              .key = self.key,
                                              .type = stored->getType(),
                                              .resume = open->first});
  auto invoke = request->getRoot<message::Invoke>();
  invoke.setCaller(stored->getRequest().getCaller());
  invoke.setCancels(true);
  capnp::MallocMessageBuilder reply{small_message_words};
  self.execute([&](entities::dispatcher& handlers) { handlers.invoke(invoke, reply); });
  self.settle();
  return true;
} catch (const inner_rejection& e) {
  // The entity has refused the cancellation, unless the rejection reports a bug of its handler.
  if (e.reason == message::Reason::INTERNAL_ERROR) throw;
  return false;
}

void entity_harness::advance(std::chrono::milliseconds length) {
  const auto end_ms = now_ms() + length.count();
  partition_->settle(end_ms);
  partition_->records.time_ms = end_ms;
}

capnp::AnyPointer::Reader entity_harness::state() {
  auto& self = *partition_;
  return self.keep(self.records.get(entities::stored_entity_key(self.entity.name, self.key)));
}

raw_page entity_harness::rows(capnp::StructSchema row, std::string_view name) {
  auto& self = *partition_;
  const auto declared = std::ranges::find_if(self.entity.tables, [&](const table_info& each) {
    return each.row == row && (name.empty() || each.name == name);
  });
  if (declared == self.entity.tables.end())
    throw std::logic_error{self.entity.name + " lists no such table in `tables`"};

  // The summary maps the table's name to its id, which is the prefix of the keys of its rows.
  raw_page page;
  const auto summary = self.summary();
  for (const auto table : summary->getTables()) {
    if (table.getName().cStr() != declared->name) continue;
    const auto prefix = entities::sortable_hex(table.getId());
    for (const auto& each : self.hidden.names(section::row, prefix, "", SIZE_MAX))
      page.rows.emplace_back(each.substr(prefix.size()),
                             self.keep(self.hidden.get(section::row, each)));
  }
  return page;
}

std::int64_t entity_harness::now_ms() const {
  return partition_->records.time_ms;
}

std::size_t entity_harness::timer_count() const {
  return partition_->count_records(section::timer);
}

std::size_t entity_harness::open_request_count() const {
  return partition_->count_records(section::request);
}

bool entity_harness::has_forgotten_request() const {
  // Only a timer or an answer could still make the entity reply.
  return open_request_count() > 0 && timer_count() == 0 && partition_->awaited_answers == 0 &&
         partition_->count_records(section::sent) == 0;
}

std::string entity_harness::current_step() const {
  const auto summary = partition_->summary();
  const auto steps = summary->getFlow().getSteps();
  if (summary->getFlow().getPhase() != message::Flow::Phase::RUNNING) return "";
  return entities::shown_step_name(partition_->entity, steps[steps.size() - 1].getName().cStr());
}

const std::vector<std::string>& entity_harness::log_lines() const {
  return partition_->log_lines;
}

probe_table& entity_harness::probes() {
  return partition_->probes;
}

}  // namespace understudy::detail

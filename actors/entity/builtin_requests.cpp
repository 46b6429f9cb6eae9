// A message from one partition to another takes three requests:
// 1. FETCH_MESSAGES reads it from the sender's *channel*, a queue with numbered messages.
// 2. DELIVER runs its handler at the receiver, and advances the receiver's *inbox position*, which
//    is the number of the last handled message. A repeated delivery is thus recognized.
// 3. ACKNOWLEDGE erases it at the sender.
//
// FETCH_EFFECTS reads an effect, the relay runs it, and FINISH_EFFECT or FAIL_EFFECT records the
// result. FIRE_TIMERS runs what is due. The other requests serve backups, and operators who deal
// with dead letters.
//
// A request that calls view_.read_only() needs no log entry. One that calls view_.use_reserve()
// frees space, and so is accepted even by a node whose memory or disk is full.
#include "actors/entity/builtin_requests.hpp"

#include "actors/entity/node_environment.hpp"
#include "actors/entity/operations/dead_letter_resolver.hpp"
#include "actors/entity/operations/inspection.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/speculation.hpp"
#include "actors/entity/work/held_work.hpp"
#include "actors/entity/work/inbox.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/execute.hpp"

#include <fmt/format.h>

namespace understudy::entities {

namespace {

using message::OutboxReply;
using message::OutboxRequest;

/// The maximum number of dead letters that one partition lists, and of events of one kind in one
/// reply.
constexpr std::size_t dead_letters_listed_max = 100;
constexpr std::size_t events_per_reply_max = 8;
/// How much a clock that goes back may prolong a backup's pause.
constexpr std::chrono::minutes pause_clock_tolerance{1};
/// A partition has at most one pause, so its record needs no name.
constexpr const char* pause_record_name = "";

/// Fills `reply.records` from `all`, a list of record_bytes that all have a value.
template <class Range>
void set_records(OutboxReply::Builder reply, const Range& all) {
  auto listed = reply.initRecords(static_cast<unsigned>(all.size()));
  for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, data_of(*all[i]));
}

/// Returns true for the requests that every message takes.
bool is_per_message(OutboxRequest::Reader request) {
  return request.isDeliver() || request.isAcknowledge();
}

/// Executes one OutboxRequest.
class outbox_operation {
 public:
  outbox_operation(const entity_host& host, const hosted_service& owner, record_view& view,
                   OutboxReply::Builder reply)
      : host_(host),
        owner_(owner),
        view_(view),
        partition_(view.partition().index),
        reply_(reply),
        environment_(host, owner, partition_),
        dispatcher_(environment_, view),
        outbox_(dispatcher_.hidden_records()) {}

  void execute(OutboxRequest::Reader request) {
    // The replies of writes are stored in the log. The requests that every message needs keep
    // theirs small, and omit the time.
    if (!is_per_message(request)) reply_.setNowMillis(view_.now_ms());
    switch (request.which()) {
      case OutboxRequest::REBUILD_INDEX: rebuild_index(request.getRebuildIndex()); break;
      case OutboxRequest::FETCH_MESSAGES:
        view_.read_only();
        set_records(reply_, outbox_.oldest_messages(request.getFetchMessages().cStr(),
                                                    request.getFetchCountMax()));
        break;
      case OutboxRequest::ACKNOWLEDGE: acknowledge(request.getAcknowledge()); break;
      case OutboxRequest::DELIVER: deliver(request.getDeliver()); break;
      case OutboxRequest::FIRE_TIMERS:
        fire_timers(request.getFireTimers(), request.getOnlyReclaims());
        break;
      case OutboxRequest::FETCH_EFFECTS: fetch_effects(request.getFetchEffects()); break;
      case OutboxRequest::FINISH_EFFECT: finish_effect(request.getFinishEffect()); break;
      case OutboxRequest::FAIL_EFFECT:
        dispatcher_.effects().fail_attempt(request.getFailEffect());
        break;
      case OutboxRequest::BARRIER: write_barrier(); break;
      case OutboxRequest::LIST_DEAD_LETTERS:
        list_dead_letters(request.getListDeadLetters().cStr());
        break;
      case OutboxRequest::REPLAY_DEAD_LETTER: replay(request.getReplayDeadLetter().cStr()); break;
      case OutboxRequest::DISCARD_DEAD_LETTER:
        discard(request.getDiscardDeadLetter().cStr());
        break;
      case OutboxRequest::PAUSE_DELIVERY: pause_delivery(request.getPauseDelivery()); break;
      case OutboxRequest::RESUME_DELIVERY: resume_delivery(request.getResumeDelivery()); break;
      case OutboxRequest::EXTEND_LIMITS: extend_held_limits(request.getExtendLimits()); break;
      default: throw rejected{"this node does not know the outbox request; finish the upgrade"};
    }

    dispatcher_.finish();
    report_events();
  }

 private:
  // -- Messages

  /// Runs the handlers of a batch of messages, unless a backup has paused the delivery.
  void deliver(OutboxRequest::Deliver::Reader delivery) {
    const bool is_paused = is_delivery_paused();
    reply_.setIsPostponed(is_paused);
    if (is_paused) {
      view_.read_only();
      return;
    }

    const bool has_received = receive(delivery.getSource(), delivery.getMessages());
    if (!has_received) view_.read_only();
  }

  /// Handles the messages after the channel's inbox position in order, and advances the position in
  /// the same log entry. The position makes a repeated delivery harmless.
  /// Sets the reply's `through` to the last message that the sender may erase.
  /// @returns false if there is no such message, because the first one must wait.
  template <class Messages>
  bool receive(const std::string& source, const Messages& messages) {
    inbox handled{*stored_position{outbox_.get(section::inbox, source)}};
    auto through = reply_.initThrough();

    // If a handler turns out to be slow, the dispatcher calls this function to learn which handlers
    // follow, and runs them ahead on other threads.
    unsigned next = 0;
    speculation ahead{host_, slice_end_, [&] {
                        for (auto i = next; i < messages.size(); ++i) {
                          const stored_message later{messages[i]};
                          if (!dispatcher_.speculate(ahead, *later)) break;
                        }
                      }};

    while (next < messages.size()) {
      const stored_message sent{messages[next]};
      ++next;
      if (handled.is_duplicate(process_of(*sent), sent->getCreatedMillis(), sent->getNumber())) {
        check_duplicate(source, sent->getNumber(), handled.last_number());
      } else {
        if (must_yield(ahead)) break;
        const bool is_handled = handle_new_message(source, *sent, handled);
        if (!is_handled) break;
      }

      // The sender may erase the message, also if it was a duplicate.
      through.setNumber(sent->getNumber());
      through.setCreatedMillis(sent->getCreatedMillis());
    }

    // Messages are numbered from 1, so 0 means that the loop has consumed none.
    if (through.getNumber() == 0) return false;

    // Write the position even if all messages were duplicates. Their first delivery may not be
    // committed yet, and the write makes the reply wait for that, before the sender erases them.
    reply_.setHasCausedWork(outbox_.written_bytes() > 0);
    outbox_.put(section::inbox, source, handled.to_record());
    return true;
  }

  /// Passes `sent` to the dispatcher, and advances `handled`. Returns false if the message must
  /// wait, and gives the reason in the reply.
  bool handle_new_message(const std::string& source, message::StoredMessage::Reader sent,
                          inbox& handled) {
    const auto result = dispatcher_.receive(sent);
    if (!has_run(result)) {
      reply_.setBlocked(std::get<waits>(result).cause);
      return false;
    }
    check_sequence(source, sent.getNumber(), handled.last_number());
    handled.advance(sent);
    return true;
  }

  /// Reports a message that is dropped as a duplicate, but may be new. A true duplicate has a
  /// number that was already handled, whereas this one has a higher number and an older time.
  void check_duplicate(const std::string& source, std::uint64_t number, std::uint64_t last) {
    if (number <= last || owner_.is_multi_writer) return;
    events_.push_back(fmt::format(
        "{} ignores message {} from {}, because the message is older than the last handled "
        "message; if the sender was restored from a backup, check its clock",
        group_name(owner_.name(), view_.partition()), number, channel_name::parse(source).group()));
  }

  /// Reports a channel whose numbers do not continue. With several writers, a replica may simply
  /// not have seen the latest position yet.
  void check_sequence(const std::string& source, std::uint64_t number, std::uint64_t last) {
    if (number == last + 1 || owner_.is_multi_writer) return;
    // A service that was deleted and added again has begun anew at its end of the channel.
    const auto cluster = host_.node().view();
    const auto sender = channel_name::parse(source);
    const bool is_receiver_new = last == 0 && cluster->deleted_services.contains(owner_.name());
    const bool is_sender_new = number == 1 && cluster->deleted_services.contains(sender.service);
    if (is_receiver_new || is_sender_new) return;

    const auto from = sender.group();
    const auto to = group_name(owner_.name(), view_.partition());
    events_.push_back(
        fmt::format("{} received message {} after message {} from {}: {} has lost data or was "
                    "restored from an older backup",
                    to, number, last, from, number > last ? to : from));
  }

  /// Returns true if the request must leave the remaining messages or timers to a later request.
  bool must_yield(const speculation& ahead) const {
    return dispatcher_.is_batch_full() || ahead.is_slice_over(host_.node().ports.clock->now());
  }

  /// Erases delivered messages. This frees space, and so may use the reserves like a delete.
  void acknowledge(OutboxRequest::Acknowledge::Reader request) {
    if (outbox_.acknowledge(request.getChannel().cStr(), request.getThrough()))
      view_.use_reserve();
    else
      view_.read_only();
  }

  // -- Timers

  /// Fires the timers and procedures `names`, which the relay believes to be due. With
  /// `only_reclaims`, fires only those that free space.
  void fire_timers(capnp::List<capnp::Data>::Reader names, bool only_reclaims) {
    // Without names, the relay only asks for the time.
    if (names.size() == 0) {
      view_.read_only();
      return;
    }

    std::uint64_t fired_count = 0;
    std::vector<record_bytes> waiting;           // These need an upgrade, or are parked.
    std::vector<capnp::Data::Reader> congested;  // These wait for a backlog to shrink.

    // As in receive(), the handlers that follow a slow one run ahead on other threads.
    unsigned next = 0;
    speculation ahead{host_, slice_end_, [&] {
                        for (auto i = next; i < names.size(); ++i)
                          if (!dispatcher_.speculate(ahead, text_of(names[i]))) break;
                      }};
    while (next < names.size() && !must_yield(ahead)) {
      const auto each = names[next];
      ++next;
      const auto name = text_of(each);
      const auto result = dispatcher_.fire(name, only_reclaims);
      if (has_run(result)) {
        ++fired_count;
        // A resume procedure handles one of the messages that were set aside for an entity, each
        // time it fires. Keep firing it while there is time.
        if (name.starts_with(scheduled_name(section::procedure, resume_procedure_name(""))))
          while (!must_yield(ahead) && has_run(dispatcher_.fire(name))) continue;
      } else if (const auto* obstacle = std::get_if<waits>(&result)) {
        reply_.setBlocked(obstacle->cause);
        waiting.emplace_back(name);
      } else if (name.starts_with(scheduled_name(section::procedure, ""))) {
        // A procedure that has not run is waiting for its receivers.
        congested.push_back(each);
      }
    }

    reply_.setTotal(fired_count);
    if (fired_count == 0) view_.read_only();

    // The relay postpones the waiting and the congested ones, so that they do not crowd out the
    // others.
    set_records(reply_, waiting);
    if (!only_reclaims) reply_.setCongestedJobs(kj::arrayPtr(congested.data(), congested.size()));
  }

  // -- Effects

  /// Returns one record per name, up to the size of a batch. A finished effect has an empty record.
  void fetch_effects(capnp::List<capnp::Data>::Reader names) {
    bool has_written = false;
    std::vector<record_bytes> found;
    std::size_t bytes = 0;
    for (const auto name : names) {
      if (bytes >= host_.batch_bytes()) break;
      // If the sender awaits an answer, count the attempt before it runs. After a crash, the count
      // shows that the effect may have acted.
      has_written |= dispatcher_.effects().start_attempt(text_of(name));
      auto stored = outbox_.get(section::effect, text_of(name));
      found.push_back(stored ? std::move(stored) : record_bytes{std::string_view{}});
      bytes += found.back()->size();
    }
    if (!has_written) view_.read_only();
    set_records(reply_, found);
  }

  /// Ends an effect. If its sender wants the result, that is a message from this partition to
  /// itself, the *answer*. If no other message is ahead of it, this request also delivers and
  /// erases the answer, which saves a commit.
  void finish_effect(OutboxRequest::FinishEffect::Reader result) {
    const auto channel = channel_name{owner_.name(), partition_, /*writer=*/0}.text();
    // The number of the channel's last message. The answer will get the next number.
    const auto last = stored_position(outbox_.get(section::tail, channel))->getNumber();

    // The reply counts the effects that this request ends. A repeated request ends none.
    const bool is_pending = outbox_.get(section::effect, text_of(result.getKey())).has_value();
    reply_.setTotal(is_pending ? 1 : 0);
    dispatcher_.effects().finish(result);

    // The answer must not overtake earlier messages of its channel, nor pass a backup's pause.
    if (!result.getDeliversAnswer() || owner_.is_multi_writer || is_delivery_paused()) return;
    const auto handled = stored_position(outbox_.get(section::inbox, channel))->getNumber();
    if (handled != last) return;

    // There is no answer unless the sender wants one.
    const auto stored = outbox_.get(section::message, message_name(channel, last + 1));
    if (!stored) return;

    // Deliver the answer, and erase it up to the position that receive() has put into the reply.
    const std::string bytes{*stored};
    if (receive(channel, std::array{data_of(bytes)}))
      outbox_.acknowledge(channel, reply_.getThrough());
  }

  // -- Dead letters

  /// Returns one page of the dead letters whose ids follow `after`.
  void list_dead_letters(std::string_view after) {
    view_.read_only();
    std::vector<std::string> ids;  // One more than a page, to learn whether the page is the last.
    owner_.index.with(partition_, [&](const partition_work& work) {
      if (work.scan_cursor)
        throw overload_error{"the replica is still indexing its records; try again"};
      reply_.setTotal(work.dead_letters.size());
      for (auto id = work.dead_letters.upper_bound(after);
           id != work.dead_letters.end() && ids.size() <= dead_letters_listed_max; ++id)
        ids.push_back(*id);
    });

    // A page ends at its count or at its size. A letter may have been erased since it was indexed.
    std::vector<record_bytes> letters;
    std::vector<capnp::Text::Reader> letter_ids;
    for (std::size_t i = 0, bytes = 0; i < ids.size(); ++i) {
      if (i == dead_letters_listed_max || bytes >= host_.batch_bytes()) {
        reply_.setResumeAfter(ids[i - 1]);
        break;
      }
      auto letter = outbox_.get(section::dead, ids[i]);
      if (!letter) continue;
      bytes += letter->size();
      letters.push_back(std::move(letter));
      letter_ids.emplace_back(ids[i]);
    }
    set_records(reply_, letters);
    reply_.setIds(kj::arrayPtr(letter_ids.data(), letter_ids.size()));
  }

  /// Erases a dead letter and returns its record.
  std::string take_dead_letter(std::string_view id) {
    const auto stored = outbox_.get(section::dead, id);
    if (!stored)
      throw rejected{"service " + owner_.name() + " has no dead letter " + quote_key(id)};
    std::string bytes{*stored};
    outbox_.erase(section::dead, id);
    return bytes;
  }

  /// If the handler throws, the whole request is rejected, and so the dead letter stays.
  void replay(std::string_view id) {
    const auto bytes = take_dead_letter(id);
    dead_letter_resolver{dispatcher_}.replay(*stored_message{bytes});
  }

  void discard(std::string_view id) {
    const auto bytes = take_dead_letter(id);
    dead_letter_resolver{dispatcher_}.discard(*stored_message{bytes});
  }

  // -- Backups

  /// Stops the delivery of messages for a while, so that a backup sees no message in two states.
  void pause_delivery(OutboxRequest::PauseDelivery::Reader request) {
    outbox_.put(section::pause, pause_record_name,
                serialize<message::DeliveryPause>([&](auto pause) {
                  pause.setBackupId(request.getBackupId());
                  pause.setUntilMillis(view_.now_ms() + request.getMillis());
                }));
  }

  void resume_delivery(std::uint64_t backup_id) {
    const stored_record<message::DeliveryPause> pause{
        outbox_.get(section::pause, pause_record_name)};
    // The pause has expired, or another backup has replaced it.
    if (!pause.exists() || pause->getBackupId() != backup_id) {
      reply_.setPauseEndedEarly(true);
      return;
    }
    outbox_.erase(section::pause, pause_record_name);
  }

  void extend_held_limits(OutboxRequest::ExtendLimits::Reader request) {
    const auto next =
        extend_limits(outbox_, request.getSinceMillis(), text_of(request.getCursor()));
    reply_.setCursor(data_of(next));
    if (outbox_.written_bytes() == 0) view_.read_only();
  }

  /// Returns true while a backup pauses the delivery, and erases a pause that has expired. When the
  /// backup then fails to find its pause, it knows that messages may have moved between its
  /// snapshots, without having to compare clocks.
  bool is_delivery_paused() {
    const stored_record<message::DeliveryPause> pause{
        outbox_.get(section::pause, pause_record_name)};
    if (!pause.exists()) return false;
    // A clock that was a day ahead and has been corrected must not pause the delivery for a day.
    const std::chrono::milliseconds remaining{pause->getUntilMillis() - view_.now_ms()};
    const auto remaining_max =
        delivery_pause_timeouts * host_.node().timing.request_timeout + pause_clock_tolerance;
    if (remaining.count() > 0 && remaining <= remaining_max) return true;
    outbox_.erase(section::pause, pause_record_name);
    return false;
  }

  // -- The relay's housekeeping

  /// Adds the next chunk of records to the local work index. The request changes no record.
  void rebuild_index(std::uint64_t incarnation) {
    // The index is in this process's memory. If the request was routed to another node, it would
    // fill the wrong index.
    if (incarnation != host_.incarnation())
      throw overload_error{"the local replica is not serving yet"};
    view_.read_only();
    owner_.index.continue_scan(partition_, view_);
  }

  /// Makes a write that has no meaning, so that the relay can wait for its commit. The record is
  /// named after this node, so the write never conflicts with that of another replica.
  void write_barrier() {
    outbox_.put(section::barrier, host_.node_name(),
                serialize<message::ChannelPosition>([](auto) {}));
  }

  /// Adds the first few events of each kind to the reply, from which the relay logs them.
  void report_events() {
    events_.resize(std::min(events_.size(), events_per_reply_max));
    const auto& letters = dispatcher_.events();
    const auto named = std::min(letters.size(), events_per_reply_max);
    std::copy_n(letters.begin(), named, std::back_inserter(events_));
    if (letters.size() > named)
      events_.push_back(fmt::format("{} has {} more new dead letters; `dead-letters` lists them",
                                    group_name(owner_.name(), view_.partition()),
                                    letters.size() - named));
    if (events_.empty()) return;
    auto listed = reply_.initEvents(static_cast<unsigned>(events_.size()));
    for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, events_[i]);
  }

  const entity_host& host_;
  const hosted_service& owner_;
  record_view& view_;
  std::uint32_t partition_;
  OutboxReply::Builder reply_;
  node_environment environment_;
  dispatcher dispatcher_;
  outbox& outbox_;
  std::vector<std::string> events_;  ///< Sentences for the operator's log.
  time_point slice_end_ = host_.node().ports.clock->now() + slice_time;
};

// -- Executing and classifying requests

/// Executes `request`, and writes its OutboxReply to `reply`.
void execute_outbox_request(const entity_host& host, const hosted_service& owner, record_view& view,
                            OutboxRequest::Reader request, capnp::MessageBuilder& reply) {
  if (!is_per_message(request)) {
    outbox_operation{host, owner, view, reply.initRoot<OutboxReply>()}.execute(request);
    return;
  }

  // The log carries each reply to all replicas, so its unset fields are trimmed.
  small_message_builder untrimmed;
  const auto result = untrimmed.initRoot<OutboxReply>();
  outbox_operation{host, owner, view, result}.execute(request);
  reply.getRoot<capnp::AnyPointer>().setCanonicalAs<OutboxReply>(result.asReader());
}

/// Returns true if `request` only reads: the state (type 0), an open request, or through a
/// read-only handler. A client that watches an entity repeats such a request after each change.
bool is_read(const hosted_service& owner, message::Invoke::Reader request) {
  if (request.getType() == 0 || request.hasResume()) return !request.getCancels();
  const auto* entity = owner.find(request.getEntity().cStr());
  const auto* handler = entity == nullptr ? nullptr : entity->find(request.getType());
  return handler != nullptr && handler->is_read_only;
}

/// Returns the handler and the key against which a crash in `request` counts. A request that only
/// fetches a reply or the state names none of the handlers, so that it still works while a handler
/// is parked.
request_class classify_call(const hosted_service& owner, message::Invoke::Reader request) {
  const auto key = text_of(request.getKey());
  const auto* entity = owner.find(request.getEntity().cStr());
  if (entity != nullptr && request.getCancels())
    return {intern_handler_label("cancellation of " + entity->name + " of " + owner.name()), key};
  if (request.hasResume() || request.getFindsFirstAttempt()) return {.key = key};
  if (entity != nullptr && entity->read_check && request.getType() == 0)
    return {entity->read_check->label, key};
  const auto* handler = entity == nullptr ? nullptr : entity->find(request.getType());
  return {handler == nullptr ? nullptr : handler->label, key};
}

/// Counts a crash in an operator's replay against that dead letter. The replay may well crash
/// again, and must not get the relay's requests parked.
request_class classify_outbox_request(const hosted_service& owner, OutboxRequest::Reader request) {
  if (!request.isReplayDeadLetter()) return {};
  return {intern_handler_label("dead-letters replay of " + owner.name()),
          request.getReplayDeadLetter().cStr()};
}

/// Describes an internal request type. `keys_of` selects the partition of a request.
template <class Request, class Run, class KeysOf>
service::request_type builtin_request(const std::string& label, Run run, KeysOf keys_of) {
  return {.id = capnp::typeId<Request>(),
          .request = capnp::Schema::from<Request>(),
          .reply = {},
          .run = [run](record_view& view, capnp::AnyPointer::Reader body,
                       capnp::MessageBuilder& reply) { run(view, body.getAs<Request>(), reply); },
          .is_internal = true,
          .keys_of =
              [keys_of](capnp::AnyPointer::Reader body) { return keys_of(body.getAs<Request>()); },
          .label = intern_handler_label(label)};
}

/// Executes a call of an entity, or a read of its state.
void execute_invoke(const entity_host& host, const hosted_service& owner, record_view& view,
                    message::Invoke::Reader request, capnp::MessageBuilder& reply) {
  // From this count, the watch hub learns whether the local replica serves its reads.
  const auto partition = view.partition().index;
  if (owner.is_watched)
    owner.index.with(partition,
                     [&](partition_work& work) { work.read_count += is_read(owner, request); });

  node_environment environment{host, owner, partition};
  dispatcher handlers{environment, view};
  handlers.invoke(request, reply);
  for (const auto& each : handlers.events()) host.node().ports.log->write(severity::event, each);
}

}  // namespace

// -- Public functions

service bind_service(const std::shared_ptr<const entity_host>& host, const hosted_service& owner) {
  auto bound = owner.definition;
  if (!owner.has_entities()) return bound;

  // The calls of entities go to the partition of their key.
  auto& requests = detail::service_access::requests(bound);
  requests.push_back(builtin_request<message::Invoke>(
      "the call of an entity of " + owner.name(),
      [host, &owner](record_view& view, auto request, auto& reply) {
        execute_invoke(*host, owner, view, request, reply);
      },
      [](auto request) { return key_set{.keys = {std::string{text_of(request.getKey())}}}; }));
  bound.classify<message::Invoke>([&owner](auto request) { return classify_call(owner, request); });

  // The requests of the relay and of operators name their partition.
  requests.push_back(builtin_request<OutboxRequest>(
      "the delivery of messages of " + owner.name(),
      [host, &owner](record_view& view, auto request, capnp::MessageBuilder& reply) {
        execute_outbox_request(*host, owner, view, request, reply);
      },
      [](auto request) { return key_set{.partition = request.getPartition()}; }));
  bound.classify<OutboxRequest>(
      [&owner](auto request) { return classify_outbox_request(owner, request); });
  requests.push_back(builtin_request<message::OperatorRequest>(
      "the request of an operator to " + owner.name(),
      [host, &owner](record_view& view, auto request, capnp::MessageBuilder& reply) {
        execute_operator_request(*host, owner, view, request,
                                 reply.initRoot<message::OperatorReply>());
      },
      [](auto request) { return key_set{.partition = request.getPartition()}; }));

  // A forwarding handler needs the finished copy, with the requests above.
  for (auto& each : requests)
    if (auto* forwarder = each.run.target<forwarding_handler>())
      forwarder->target = std::make_shared<const service>(bound);
  return bound;
}

work_id effect_work(const hosted_service& owner, std::uint32_t partition, std::string_view name) {
  return key_hash(fmt::format("{}/{}/{}", owner.name(), partition, name));
}

std::shared_ptr<capnp::MessageBuilder> make_invoke(const invoke_parts& parts) {
  constexpr std::size_t fixed_words = 40;  // Only a hint for the size of the first segment.
  const auto words = fixed_words + (parts.entity.size() + parts.key.size()) / sizeof(capnp::word) +
                     parts.body.targetSize().wordCount;
  auto built = std::make_shared<capnp::MallocMessageBuilder>(static_cast<unsigned>(words));
  auto request = built->initRoot<message::Invoke>();
  request.setEntity(std::string{parts.entity});
  request.setKey(data_of(parts.key));
  request.setType(parts.type);
  request.getBody().set(parts.body);
  request.setAcceptsLateReply(parts.accepts_late_reply);
  request.setIdempotencyKey(parts.idempotency_key);
  if (!parts.resume.empty()) request.setResume(std::string{parts.resume});
  if (!parts.user.empty()) request.getCaller().setUser(std::string{parts.user});

  // The end user on whose behalf the call is made, if there is one.
  if (parts.caller != nullptr && !parts.caller->name.empty())
    write_caller(request.getCaller(), *parts.caller);
  return built;
}

void write_caller(message::Caller::Builder out, const principal& caller) {
  out.setName(caller.name);
  auto groups = out.initGroups(static_cast<unsigned>(caller.groups.size()));
  for (unsigned i = 0; i < groups.size(); ++i) groups.set(i, caller.groups[i]);
}

principal read_caller(message::Caller::Reader caller) {
  principal found{caller.getName()};
  for (const auto group : caller.getGroups()) found.groups.emplace_back(group);
  return found;
}

}  // namespace understudy::entities

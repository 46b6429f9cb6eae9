// A procedure does its work in many small *firings*, each of which is one log entry. The class
// procedure_firing runs one of them. The functions after it create the procedures' records. A
// record is a StoredMessage, which holds the message to send, if any. Its field `job` holds the
// kind and the cursor.
//
// The record's getStep() is the step of a *flow* (a saga) on whose behalf the procedure works, or
// 0. The sends of such a step have *positions*, and the entity keeps a *note* of each send whose
// answer it awaits.
#include "actors/entity/operations/procedures.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/flows/awaited_sends.hpp"
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/service/key_scan.hpp"

#include <algorithm>
#include <cmath>

namespace understudy::entities {

namespace {

using message::Job;
using message::StoredMessage;

/// The number of rows, entities or effects that one firing visits.
constexpr std::size_t procedure_items_max = 512;
/// The same, for items that may be large or may run a handler.
constexpr std::size_t procedure_costly_items_max = procedure_items_max / 32;
constexpr std::size_t queued_fan_outs_max = 1000;
/// The delay of a procedure that waits for an upgrade.
constexpr std::int64_t procedure_blocked_delay_ms = 1000;
/// For how long the id of a broadcast is remembered after its end.
constexpr std::int64_t finished_broadcast_kept_ms = 86'400'000;
/// Keeps the pause of a broadcast with a tiny rate within the range of an integer.
constexpr double broadcast_pause_ms_max = 1e12;
/// A restore into more partitions divides the rate of a broadcast again.
constexpr double rate_rounding_error = 1e-9;
constexpr std::string_view deadline_procedure_prefix = "effect/";
/// The due time of a procedure that waits behind another one of its table.
constexpr std::int64_t procedure_never_due_ms = INT64_MAX;

std::string table_procedure_prefix(std::uint64_t table) {
  return "table/" + sortable_hex(table) + '/';
}

std::string cancelled_procedure_name(std::string_view id) {
  return "cancelled/" + std::string{id};
}

std::string step_procedure_name(std::uint64_t step, Job::Kind kind) {
  return "cancel/" + sortable_hex(step) + '/' + std::to_string(static_cast<int>(kind));
}

void put_procedure(outbox& records, std::string_view name, Job::Kind kind, std::int64_t due_ms,
                   const outbox::message_filler& fill = {}) {
  records.put(section::procedure, name, serialize<StoredMessage>([&](auto procedure) {
                procedure.setCreatedMillis(records.records().now_ms());
                procedure.setDueMillis(due_ms);
                procedure.initJob().setKind(kind);
                if (fill) fill(procedure);
              }));
}

/// Appends a procedure to the queue of `table`. Only the first of the queue is ever due.
void queue_table_procedure(outbox& records, std::uint64_t table, Job::Kind kind,
                           const outbox::message_filler& fill = {}) {
  const auto prefix = table_procedure_prefix(table);
  const bool is_first = records.names(section::procedure, prefix, "", /*count_max=*/1).empty();
  const std::int64_t due_ms = is_first ? records.records().now_ms() : procedure_never_due_ms;
  put_procedure(records, prefix + sortable_hex(records.next_serial()), kind, due_ms,
                [&](auto procedure) {
                  procedure.getJob().setTable(table);
                  if (fill) fill(procedure);
                });
}

/// One firing of a procedure. Edits a copy of the procedure's record, and ends by storing or
/// erasing the record.
class procedure_firing {
 public:
  procedure_firing(dispatcher& handlers, std::string_view name, StoredMessage::Reader stored)
      : handlers_(handlers),
        records_(handlers.hidden_records()),
        environment_(records_.environment()),
        name_(name),
        stored_(stored) {
    copy_.setRoot(stored);
    procedure_ = copy_.getRoot<StoredMessage>().getJob();
  }

  /// Returns false if the procedure's next message must wait. The procedure then changes nothing,
  /// and the relay tries again. Storing a later due time instead would write the procedure's whole
  /// message to the log at each try, for as long as the receiver is down.
  bool can_send() {
    // An operator may both cancel and abandon the child flows of a step. The abandonments must
    // leave first. A child that got the cancellation first would start an undo, and the abandonment
    // would then give that very undo up.
    if (procedure_.getKind() == Job::Kind::CANCEL_SENDS)
      return !records_.get(section::procedure,
                           step_procedure_name(stored_.getStep(), Job::Kind::ABANDON_SENDS));

    // A broadcast sends within its own partition, and a fan-out to the partition of its next row.
    if (procedure_.getKind() == Job::Kind::BROADCAST)
      return procedure_.getIsFinished() || !is_congested(records_.records().partition().index);
    if (procedure_.getKind() != Job::Kind::FAN_OUT || is_cancelled_by_step()) return true;
    const auto first = next_rows(/*count_max=*/1);
    return first.empty() || sendable_partition_of(first.front());
  }

  void run() {
    switch (procedure_.getKind()) {
      case Job::Kind::SWEEP_TABLE: return sweep_table();
      case Job::Kind::FAN_OUT: return fan_out();
      case Job::Kind::BROADCAST: return broadcast();
      case Job::Kind::END_EFFECT: return end_effect();
      case Job::Kind::PARK_EFFECTS: return park_effects();
      case Job::Kind::ABANDON_SENDS:
      case Job::Kind::CANCEL_SENDS: return cancel_sends();
      case Job::Kind::CANCEL_EFFECTS: return cancel_effects();
      case Job::Kind::CLOSE_REQUESTS: return close_requests();
      case Job::Kind::RESUME_ENTITY: break;  // The dispatcher fires this procedure like a timer.
    }
    continue_after(procedure_blocked_delay_ms);  // A newer version has started the procedure.
  }

 private:
  /// Returns the last name that earlier firings have visited.
  std::string cursor() { return std::string{text_of(procedure_.asReader().getAfter())}; }

  /// Stores the procedure with its new cursor, and makes it due after `delay_ms`.
  void continue_after(std::int64_t delay_ms) {
    copy_.getRoot<StoredMessage>().setDueMillis(records_.records().now_ms() + delay_ms);
    records_.put(section::procedure, name_, to_bytes(copy_));
  }

  // -- Tables and bulk messages

  /// Erases this procedure, and makes the table's next procedure due.
  void finish_table_procedure() {
    records_.erase(section::procedure, name_);
    for (const auto& next :
         records_.names(section::procedure, table_procedure_prefix(procedure_.getTable()), "",
                        /*count_max=*/1))
      records_.put(
          section::procedure, next,
          edited_copy(*stored_message{records_.get(section::procedure, next)}, [&](auto procedure) {
            procedure.setDueMillis(records_.records().now_ms());
          }));
  }

  std::vector<std::string> next_rows(std::size_t count_max = procedure_items_max) {
    return records_.names(section::row, sortable_hex(procedure_.getTable()), cursor(), count_max);
  }
  /// Returns the key in the name of a row, which follows the table's id.
  static std::string_view key_of(std::string_view row) {
    return row.substr(sortable_hex(0).size());
  }

  /// Erases the next rows of a cleared table. Starting at a cursor, instead of at the first row,
  /// saves RocksDB from stepping over the tombstones of the erased rows each time.
  void sweep_table() {
    handlers_.outcomes().note_reclaiming();
    const auto rows = next_rows();
    for (const auto& row : rows) records_.erase(section::row, row);
    if (rows.size() < procedure_items_max) return finish_table_procedure();
    procedure_.setAfter(data_of(rows.back()));
    continue_after(/*delay_ms=*/0);
  }

  receiver_name receiver() const {
    return {stored_.getReceiver().getService().cStr(), stored_.getReceiver().getName().cStr()};
  }

  /// Returns true if the channel to `partition` is too long for further bulk messages. A short
  /// channel keeps the latency of other messages low, and their senders from being rejected.
  bool is_congested(std::uint32_t partition) const {
    const auto limits = environment_.limits();
    const auto channel = std::string{receiver().service} + '/' + std::to_string(partition);
    const auto bytes_max = std::min(limits.outbox_bytes / 4 + 1, limits.message_bytes);
    return environment_.backlog_bytes(channel, /*is_effect=*/false) >= bytes_max;
  }

  /// Sends one copy of the procedure's message to the entity `key` in `partition`.
  void send(std::uint32_t partition, std::string_view key) {
    handlers_.outcomes().note_growth();
    records_.send(receiver().service, partition, [&](StoredMessage::Builder sent) {
      sent.setSender(stored_.getSender());
      set_address(sent.initReceiver(), receiver(), key);
      sent.setType(stored_.getType());
      sent.setBody(stored_.getBody());
      sent.setWantsAnswer(stored_.getWantsAnswer());
      sent.setOrigin(stored_.getOrigin());
      copy_marks(stored_, sent);
      // A fan-out over a million rows must not make a trace of a million spans.
      if (procedure_.getSent() < trace_context::depth_max) records_.copy_trace(stored_, sent);
      sent.setPurpose(StoredMessage::Purpose::WORK);
      if (stored_.getStep() != 0) await_answer(records_, sent, /*is_effect=*/false);
    });
    procedure_.setSent(procedure_.getSent() + 1);
  }

  /// Returns the partition of the receiver that `row` names, unless the partition is congested or
  /// this node lacks its service.
  std::optional<std::uint32_t> sendable_partition_of(std::string_view row) const {
    const auto partition = environment_.partition_of(receiver(), key_of(row));
    return partition && !is_congested(*partition) ? partition : std::nullopt;
  }

  /// Returns true if the fan-out belongs to a step that no longer waits for it.
  bool is_cancelled_by_step() const {
    if (stored_.getStep() == 0) return false;
    const stored_record<message::EntitySummary> summary{
        records_.get(section::summary, owner_at(stored_.getSender()))};
    for (const auto step : summary->getFlow().getSteps())
      if (step.getNumber() == stored_.getStep())
        return stored_.getPosition() <= step.getCancelledThrough();
    return true;
  }

  void end_fan_out(bool is_complete) {
    // A step awaits the end of its fan-out like an answer.
    if (stored_.getStep() != 0)
      records_.answer(stored_, [&](StoredMessage::Builder out) {
        if (is_complete)
          out.getAnswer().initReply(0);
        else
          out.getAnswer().setRejection("the fan-out was cancelled");
      });
    finish_table_procedure();
  }

  void fan_out() {
    if (is_cancelled_by_step()) return end_fan_out(/*is_complete=*/false);

    // Send in the order of the rows, until the log entry is full or a receiver is congested.
    const auto rows = next_rows();
    auto row = rows.begin();
    for (; row != rows.end() && !handlers_.is_batch_full(); ++row) {
      const auto partition = sendable_partition_of(*row);
      if (!partition) break;
      // The receiver makes a dead letter of a key that no entity can have.
      send(*partition, key_of(*row));
    }

    // Fewer rows than were asked for mean that the table has no more.
    if (row == rows.end() && rows.size() < procedure_items_max)
      return end_fan_out(/*is_complete=*/true);
    if (row != rows.begin()) procedure_.setAfter(data_of(*std::prev(row)));
    continue_after(/*delay_ms=*/0);
  }

  /// Sends the messages of a tenth of a second, and then pauses for as long as the rate requires.
  void broadcast() {
    // The record of a finished broadcast is due again when its id may be forgotten.
    if (procedure_.getIsFinished()) {
      records_.erase(section::procedure, name_);
      return;
    }

    // Send at least one message, and no more than fit into a log entry.
    const auto partition = records_.records().partition().index;
    constexpr std::size_t envelope_bytes = 256;  // An estimate for a message without its body.
    const auto fitting =
        environment_.limits().message_bytes / (stored_.getBody().size() + envelope_bytes) + 1;
    constexpr double firings_per_second = 10;
    const auto count = std::clamp(procedure_.getRatePerSecond() / firings_per_second, 1.0,
                                  static_cast<double>(std::min(fitting, procedure_items_max)));
    const auto kind = kind_prefix(receiver().name);
    const auto prefix = kind + std::string{text_of(stored_.getReceiver().getKey())};
    const auto page = scan_keys(records_.records(), prefix, {procedure_.getSlot(), cursor()},
                                static_cast<std::size_t>(count));
    for (const auto& key : page.keys) send(partition, std::string_view{key}.substr(kind.size()));

    procedure_.setIsFinished(!page.next);
    if (!page.next) return continue_after(finished_broadcast_kept_ms);
    procedure_.setSlot(page.next->slot);
    procedure_.setAfter(data_of(page.next->key));
    const auto pause_ms =
        1000 * static_cast<double>(page.keys.size()) / procedure_.getRatePerSecond();
    continue_after(
        static_cast<std::int64_t>(std::ceil(std::min(pause_ms, broadcast_pause_ms_max))));
  }

  // -- Ending effects and requests

  /// Abandons an effect whose deadline has come.
  void end_effect() {
    records_.erase(section::procedure, name_);
    handlers_.effects().abandon(name_.substr(deadline_procedure_prefix.size()),
                                "the effect has not succeeded within its time limit");
  }

  /// Applies the operator's park rules to the next pending effects.
  void park_effects() {
    handlers_.outcomes().note_reclaiming();
    const auto effects = records_.names(section::sent, "", cursor(), procedure_items_max);
    if (effects.empty()) {
      records_.erase(section::procedure, name_);
      return;
    }

    // Effects may be large, so the firing also ends once it has read enough bytes.
    auto each = effects.begin();
    for (std::size_t read_bytes = 0;
         each != effects.end() && read_bytes < environment_.limits().message_bytes; ++each)
      read_bytes += handlers_.effects().apply_park_rules(effect_of_sent(*each));
    procedure_.setAfter(data_of(*std::prev(each)));
    continue_after(/*delay_ms=*/0);
  }

  /// Calls `visit` with the next `count_max` names of `part` that start with `prefix`. Then stores
  /// the cursor, or erases the procedure if no name is left.
  void walk(section part, const std::string& prefix, std::size_t count_max,
            kj::FunctionParam<void(const std::string&)> visit) {
    const auto names = records_.names(part, prefix, cursor(), count_max);
    auto each = names.begin();
    for (; each != names.end() && !handlers_.is_batch_full(); ++each) visit(*each);

    const bool has_visited_all = each == names.end() && names.size() < count_max;
    if (has_visited_all) {
      records_.erase(section::procedure, name_);
      return;
    }
    if (each != names.begin()) procedure_.setAfter(data_of(*std::prev(each)));
    continue_after(/*delay_ms=*/0);
  }

  /// Sends a cancellation or an abandonment after each request that a flow's step still awaits.
  void cancel_sends() {
    const auto owner = owner_at(stored_.getSender());
    const auto end = note_prefix(owner, stored_.getStep(), stored_.getPosition() + 1ull);
    walk(section::awaited, owner + sortable_hex(stored_.getStep()), procedure_items_max,
         [&](const std::string& note) {
           if (note >= end) return;  // The step has made this send after the cancellation.
           if (procedure_.getKind() == Job::Kind::ABANDON_SENDS)
             send_abandonment(records_, note, stored_.getFailure());
           else
             send_cancellation(records_, note, procedure_.getRepeats());
         });
  }

  /// Cancels the effects of a flow's step. Takes few at a time, because each may be as large as a
  /// batch.
  void cancel_effects() {
    walk(section::sent, owner_at(stored_.getSender()), procedure_costly_items_max,
         [&](const std::string& sent) {
           const stored_message effect{records_.get(section::effect, effect_of_sent(sent))};
           const bool is_cancelled = effect->getStep() == stored_.getStep() &&
                                     effect->getPosition() <= stored_.getPosition();
           if (is_cancelled)
             handlers_.effects().abandon(effect_of_sent(sent), "the effect was cancelled");
         });
  }

  /// Returns true if `request` was opened before this procedure was started, so that newer requests
  /// are spared. A request with a time in the future is old too: it comes from the backup of a
  /// cluster whose clock was ahead.
  bool precedes_procedure(StoredMessage::Reader request) const {
    return request.getCreatedMillis() <= stored_.getCreatedMillis() ||
           request.getCreatedMillis() > records_.records().now_ms();
  }

  /// Takes few requests at a time, because each may run a handler.
  void close_requests() {
    walk(section::request, owner_at(stored_.getSender()), procedure_costly_items_max,
         [&](const std::string& name) {
           // The procedure's field `name` holds the id of the request that it spares.
           const stored_message request{records_.get(section::request, name)};
           if (!request.exists() || !precedes_procedure(*request)) return;
           if (request->getRequest().getId() != stored_.getName())
             handlers_.close_request(stored_.getSender(), request->getRequest().getId(),
                                     stored_.getFailure().cStr());
         });
  }

  dispatcher& handlers_;
  outbox& records_;
  const dispatch_environment& environment_;
  std::string_view name_;
  StoredMessage::Reader stored_;     ///< The record as it was before this firing.
  small_message_builder copy_;       ///< The record that continue_after() stores.
  Job::Builder procedure_{nullptr};  ///< The cursor and the counts within `copy_`.
};

}  // namespace

// -- Starting procedures

void start_fan_out(outbox& records, std::uint64_t table, const outbox::message_filler& fill) {
  queue_table_procedure(records, table, Job::Kind::FAN_OUT, fill);
}

void check_room_for_fan_out(const outbox& records, std::uint64_t table, std::size_t body_bytes) {
  // Each queued fan-out stores its message, so large messages get a shorter queue.
  const auto count_max = std::clamp<std::size_t>(
      records.environment().limits().outbox_bytes / (body_bytes + 1), 1, queued_fan_outs_max);
  if (records.names(section::procedure, table_procedure_prefix(table), "", count_max).size() ==
      count_max)
    throw overload_error{"the outbox of the table is full: " + std::to_string(count_max) +
                         " fan-outs are waiting; try again later"};
}

void start_sweep(outbox& records, std::uint64_t table) {
  queue_table_procedure(records, table, Job::Kind::SWEEP_TABLE);
}

void send_for_operator(outbox& records, message::OperatorRequest::Send::Reader order) {
  const auto rate = order.getRatePerSecond();
  if (!(rate > 0)) throw rejected{"the rate of a broadcast must be positive"};  // Also NaN.
  const std::string id = order.getId();
  const auto key = text_of(order.isKey() ? order.getKey() : order.getPrefix());
  const auto name =
      order.isKey() ? "send/" + id + '/' + std::string{key} : broadcast_procedure_name(id);

  // The command may be repeated, so a known id must not send anything again.
  if (records.get(section::procedure, cancelled_procedure_name(id)))
    throw rejected{"the broadcast " + id + " was cancelled; choose a new id to send it again"};
  if (const stored_message started{records.get(section::procedure, name)}; started.exists()) {
    const bool has_same_receivers = started->getReceiver().getName() == order.getEntity() &&
                                    text_of(started->getReceiver().getKey()) == key;
    const bool has_same_message = started->getType() == order.getType() &&
                                  text_of(started->getBody()) == text_of(order.getBody());
    const bool has_same_rate =
        std::abs(started->getJob().getRatePerSecond() - rate) <= rate * rate_rounding_error;
    if (has_same_receivers && has_same_message && has_same_rate) return;
    throw rejected{"the id " + id +
                   " has another message, another rate or other receivers; choose a new id"};
  }

  const auto& service = records.environment().service_name();
  const auto write_message = [&](StoredMessage::Builder out) {
    set_address(out.initSender(), {service, operator_sender_name}, id);
    set_address(out.initReceiver(), {service, order.getEntity().cStr()}, key);
    out.setType(order.getType());
    out.setBody(order.getBody());
  };

  // A message to one entity leaves now. Its procedure starts as finished, and only keeps the id.
  const auto partition = records.records().partition();
  if (order.isKey()) records.send(service, partition.index, write_message);

  // Each partition sends its first message at once, so 1,000 partitions would send a burst of 1,000
  // messages, however low the rate. Their starts are therefore spread over one interval.
  const auto turn_ms =
      std::min(1000.0 * partition.index / partition.count / rate, broadcast_pause_ms_max);
  const auto delay_ms =
      order.isKey() ? finished_broadcast_kept_ms : static_cast<std::int64_t>(turn_ms);
  put_procedure(records, name, Job::Kind::BROADCAST, records.records().now_ms() + delay_ms,
                [&](auto procedure) {
                  write_message(procedure);
                  procedure.getJob().setRatePerSecond(rate);
                  procedure.getJob().setIsFinished(order.isKey());
                });
}

bool end_broadcast(outbox& records, std::string_view id) {
  if (!records.get(section::procedure, broadcast_procedure_name(id)))
    return records.get(section::procedure, cancelled_procedure_name(id)).has_value();
  records.erase(section::procedure, broadcast_procedure_name(id));
  put_procedure(records, cancelled_procedure_name(id), Job::Kind::BROADCAST,
                records.records().now_ms() + finished_broadcast_kept_ms,
                [](auto procedure) { procedure.getJob().setIsFinished(true); });
  return true;
}

void start_cancelling(outbox& records, Job::Kind kind, std::uint64_t step,
                      const outbox::message_filler& fill) {
  put_procedure(records, step_procedure_name(step, kind), kind, records.records().now_ms(),
                [&](auto procedure) {
                  procedure.setStep(step);
                  fill(procedure);
                });
}

void start_closing_requests(outbox& records, std::string_view entity, std::string_view key,
                            const std::string& reason, const std::string& spared) {
  put_procedure(
      records, "close/" + owner_name(entity, key), Job::Kind::CLOSE_REQUESTS,
      records.records().now_ms(), [&](auto procedure) {
        set_address(procedure.initSender(), {records.environment().service_name(), entity}, key);
        procedure.setFailure(reason);
        if (!spared.empty()) procedure.setName(spared);
      });
}

void set_aside(outbox& records, StoredMessage::Reader pending) {
  const auto owner = owner_at(pending.getReceiver());
  records.put(section::aside, owner + sortable_hex(records.next_serial()),
              edited_copy(pending, [](auto) {}));
  records.save_serial();
  // All further messages to the entity wait for this procedure, so it must always be due. The time
  // 0 ensures that even in a cluster with an earlier clock, into which a backup is restored.
  if (!records.get(section::procedure, resume_procedure_name(owner)))
    put_procedure(records, resume_procedure_name(owner), Job::Kind::RESUME_ENTITY, /*due_ms=*/0);
}

void start_parking_effects(outbox& records) {
  put_procedure(records, "park", Job::Kind::PARK_EFFECTS, records.records().now_ms());
}

void set_effect_deadline(outbox& records, std::string_view effect, std::int64_t due_ms) {
  put_procedure(records, deadline_procedure_name(effect), Job::Kind::END_EFFECT, due_ms);
}

std::string broadcast_procedure_name(std::string_view id) {
  return "broadcast/" + std::string{id};
}

std::string deadline_procedure_name(std::string_view effect) {
  return std::string{deadline_procedure_prefix}.append(effect);
}

std::string resume_procedure_name(std::string_view owner) {
  return "resume/" + std::string{owner};
}

bool run_procedure(dispatcher& handlers, std::string_view name, StoredMessage::Reader procedure) {
  procedure_firing firing{handlers, name, procedure};
  if (!firing.can_send()) return false;
  firing.run();
  return true;
}

}  // namespace understudy::entities

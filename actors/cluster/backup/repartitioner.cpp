// A restore calls survey() for each block of the file, and then finish_survey(). In a second pass,
// it calls rewrite() for each block, and finally write_positions().
//
// - The *section* of a hidden record says which kind of record it is.
// - The *parts* of an old partition are the new partitions into which it is split.
// - For each channel, the sender stores the messages, a *tail* for the newest one, and a *head* for
//   those that are delivered. The receiver stores its progress in an *inbox*.

#include "actors/cluster/backup/repartitioner.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "actors/entity/work/outbox.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::backup {

namespace {

using entities::section;
using entities::stored_message;
using entities::stored_position;
using procedure_kind = message::Job::Kind;

/// Returns true if `key` names one of the framework's records (hidden_keys.hpp).
bool is_hidden(const service& owner, std::string_view key) {
  const auto kind = owner.kinds().parse_key(key).kind_name;
  return kind == entities::hidden_kind || kind == entities::ordered_kind;
}

failure unknown_record_error(const std::string& service, std::string_view key) {
  return {errc::newer_format,
          fmt::format("this version cannot move the record {} of {} to another partition; use the "
                      "version that has written the backup",
                      quote_key(key), service)};
}

/// Calls `visit(key, value)` for the records of a block, until a call fails.
template <class Visit>
status visit_records(message::BackupRecords::Reader records, const Visit& visit) {
  status outcome = done{};
  (void)decode_records(text_of(records.getEncoded()), [&](auto key, auto value) {
    if (outcome) outcome = visit(key, value);
  });
  return outcome;
}

/// Returns the partition of an entity in the new cluster.
std::uint32_t new_partition_of(const repartitioned_service& owner, std::string_view entity,
                               std::string_view key) {
  return owner.definition->owning_partition(entities::stored_entity_key(entity, key),
                                            owner.new_count);
}

}  // namespace

/// One hidden record of the backup, with the ways to find its new partition.
struct repartitioner::hidden_record {
  const std::string& service;
  const repartitioned_service& owner;
  entities::hidden_key key;
  std::string value;  ///< A copy, because the values in a block are not aligned.

  /// Returns the number of new partitions into which each old one is split.
  std::uint32_t factor() const { return owner.new_count / owner.old_count; }
  /// Returns the lowest of the new partitions into which this record's partition is split.
  std::uint32_t first_part() const { return key.partition * factor(); }

  std::uint32_t home_of(message::EntityAddress::Reader entity) const {
    return new_partition_of(owner, entity.getName().cStr(), text_of(entity.getKey()));
  }
  /// Returns the new partition of the entity whose owner_name() is `name`.
  std::uint32_t home_of(std::string_view name) const {
    // The name is the entity's type and its key, each followed by a zero byte.
    const auto entity = name.substr(0, name.find('\0'));
    const auto rest = name.substr(std::min(entity.size() + 1, name.size()));
    return new_partition_of(owner, entity, rest.substr(0, rest.rfind('\0')));
  }
  /// Returns the new partition of a record whose name starts with an owner_name().
  std::uint32_t home_by_name() const {
    const auto end_of_type = key.name.find('\0');
    const auto end_of_key = key.name.find('\0', end_of_type + 1);
    return home_of(key.name.substr(0, end_of_key + 1));
  }
  /// Returns the channel of a message, head or tail, which the sender stores as `name`.
  channel_ends outgoing_channel(std::string_view name) const {
    auto to = entities::channel_name::parse(name);
    return {service, key.partition, std::move(to.service), to.partition, to.writer};
  }

  /// Passes a record of the same section to `sink`, for the new partition `to`.
  status write(const record_sink& sink, std::uint32_t to, std::string_view name,
               std::string_view new_value) const {
    return sink(service, to, entities::hidden_key{to, key.section, name}.stored(), new_value);
  }
  /// Passes this record to `sink`, unchanged except for its partition.
  status move(const record_sink& sink, std::uint32_t to) const {
    return write(sink, to, key.name, value);
  }
  status copy_to_all_parts(const record_sink& sink) const {
    status outcome = done{};
    for (std::uint32_t i = 0; outcome && i < factor(); ++i) outcome = move(sink, first_part() + i);
    return outcome;
  }
  /// Lets each part continue a broadcast at its share of the rate. The cursor stays valid, because
  /// the order of a scan does not depend on the partition.
  status split_broadcast(const record_sink& sink) const {
    status outcome = done{};
    for (std::uint32_t i = 0; outcome && i < factor(); ++i) {
      const auto share = entities::edited_copy(*stored_message{value}, [&](auto copy) {
        auto broadcast = copy.getJob();
        broadcast.setRatePerSecond(broadcast.getRatePerSecond() / factor());
        // Only the first part keeps the count, so that the sum stays right.
        if (i > 0) broadcast.setSent(0);
      });
      outcome = write(sink, first_part() + i, key.name, share);
    }
    return outcome;
  }
};

failure needs_survey_error(const std::string& service) {
  return {errc::invalid_input,
          "a restore into more partitions must read the backup twice, because " + service +
              " has entities; save the stream to a file, and pass that file to --from"};
}

failure changed_file_error() {
  return {errc::corrupted, "the backup file has changed while it was read"};
}

repartitioner::repartitioner(std::map<std::string, repartitioned_service> services)
    : services_(std::move(services)) {}

// -- The survey

bool repartitioner::needs_survey() const {
  return std::ranges::any_of(services_, [](const auto& each) {
    return is_hidden(*each.second.definition, entities::hidden_key{}.stored());
  });
}

status repartitioner::survey(message::BackupRecords::Reader records) {
  const std::string name = records.getService();
  const auto& owner = services_.at(name);
  return visit_records(records, [&](std::string_view key, std::string_view value) -> status {
    if (!is_hidden(*owner.definition, key)) return done{};
    const auto hidden = entities::hidden_key::parse(key);
    if (!hidden || hidden->partition != records.getPartition())
      return unknown_record_error(name, key);
    return survey_record({name, owner, *hidden, std::string{value}});
  });
}

status repartitioner::survey_record(const hidden_record& record) {
  auto& found = surveys_[record.service];
  auto& homes = found.partitions[record.key.partition];
  switch (record.key.section) {
    case section::message: survey_message(record); break;
    case section::head:
      channels_.set_head(record.outgoing_channel(record.key.name), *stored_position{record.value});
      break;
    case section::inbox: {
      // The receiver stores an inbox, so its name is that of the sending end.
      const auto from = entities::channel_name::parse(record.key.name);
      channels_.set_inbox(
          {from.service, from.partition, record.service, record.key.partition, from.writer},
          *stored_position{record.value});
      break;
    }
    case section::serial: {
      // Any other serial belongs to one run of a multi-writer replica, and that run has ended.
      const auto name = record.key.name;
      if (!name.empty() && name != "0" && name != entities::sequence_counter_name) break;
      const stored_position position{record.value};
      auto& highest = found.serials[std::string{name}];
      highest.number = std::max(highest.number, position->getNumber());
      highest.created_ms = std::max(highest.created_ms, position->getCreatedMillis());
      break;
    }
    case section::summary: {
      // The rows of a table follow the entity whose summary lists the table.
      const entities::stored_record<message::EntitySummary> summary{record.value};
      for (const auto table : summary->getTables())
        homes.tables.emplace_back(table.getId(), record.home_of(record.key.name));
      break;
    }
    case section::effect:
      // A deadline follows its effect, which follows the sender.
      if (const stored_message effect{record.value}; effect->getDueMillis() != 0)
        homes.deadlines.emplace_back(key_hash(record.key.name),
                                     record.home_of(effect->getSender()));
      break;
    case section::procedure: {
      // A fan-out may outlive its table's entry in the summary.
      const stored_message procedure{record.value};
      if (procedure->getJob().getKind() == procedure_kind::FAN_OUT)
        homes.tables.emplace_back(procedure->getJob().getTable(),
                                  record.home_of(procedure->getSender()));

      // A kind from a newer version has no rule, and must fail before the restore changes anything.
      if (static_cast<unsigned>(procedure->getJob().getKind()) >=
          capnp::Schema::from<procedure_kind>().getEnumerants().size())
        return unknown_record_error(record.service, record.key.stored());
      break;
    }
    default: break;
  }
  return done{};
}

/// Finds the new sending and receiving partitions of an undelivered message.
///
/// An entity's messages must arrive in order, also relative to those that it sends after the
/// restore. The message therefore goes into the new partition of its sender. The message of an
/// effect, of a fan-out's end or of an operator has no sending entity in this partition. Its
/// receiver is in this partition, so such a message follows the receiver.
void repartitioner::survey_message(const hidden_record& record) {
  const stored_message sent{record.value};
  const auto channel = record.outgoing_channel(record.key.name);
  const auto sender = sent->getSender();
  const auto receiver = sent->getReceiver();

  // Decide whether the sender is an entity of this partition. An entity type may have the same name
  // as the operator's pseudo-sender.
  const auto& types = record.owner.definition->receivers();
  const bool is_from_operator =
      sender.getName() == entities::operator_sender_name &&
      std::ranges::count(types, sender.getName().cStr(), &detail::receiver_info::name) == 0;
  const bool has_local_sender = sender.getKey().size() > 0 && !is_from_operator &&
                                !entities::is_answer_of_effect(*sent) &&
                                record.home_of(sender) / record.factor() == record.key.partition;
  const auto new_from = record.home_of(has_local_sender ? sender : receiver);

  // A service that the backup lacks keeps the partition that the channel names.
  auto new_to = channel.to;
  if (const auto to = services_.find(channel.to_service); to != services_.end())
    new_to = new_partition_of(to->second, receiver.getName().cStr(), text_of(receiver.getKey()));

  channels_.add_message(channel, {.old_number = sent->getNumber(),
                                  .created_ms = sent->getCreatedMillis(),
                                  .process = entities::process_of(*sent),
                                  .bytes = static_cast<std::uint32_t>(record.value.size()),
                                  .from = static_cast<std::uint16_t>(new_from),
                                  .to = static_cast<std::uint16_t>(new_to)});
}

void repartitioner::finish_survey() {
  channels_.assign_numbers();
  for (auto& [name, found] : surveys_) {
    ++found.serials[""].number;  // Makes the new tickets differ; see await_answer().
    // find_home() uses a binary search.
    for (auto& [index, homes] : found.partitions) {
      std::ranges::sort(homes.tables);
      std::ranges::sort(homes.deadlines);
    }
  }
  has_survey_ = true;
}

// -- Rewriting

status repartitioner::rewrite(message::BackupRecords::Reader records,
                              const record_sink& sink) const {
  const std::string name = records.getService();
  const auto& owner = services_.at(name);
  return visit_records(records, [&](std::string_view key, std::string_view value) -> status {
    // A program's own record keeps its key, and needs nothing from the survey.
    if (!is_hidden(*owner.definition, key))
      return sink(name, owner.definition->owning_partition(key, owner.new_count), key, value);

    if (!has_survey_) return needs_survey_error(name);
    const auto hidden = entities::hidden_key::parse(key);
    if (!hidden || !surveys_.contains(name)) return changed_file_error();
    return rewrite_record({name, owner, *hidden, std::string{value}}, sink);
  });
}

/// The switch has no default, so that the compiler demands a rule for each new section.
status repartitioner::rewrite_record(const hidden_record& record, const record_sink& sink) const {
  const auto name = record.key.name;
  switch (record.key.section) {
    // write_positions() writes new tails and serials, and the channels start without the others.
    case section::tail:
    case section::head:
    case section::inbox:
    case section::serial:
    // These records have a meaning only in the old cluster.
    case section::barrier:
    case section::pause:
    case section::log: return done{};
    case section::message: return rewrite_message(record, sink);
    case section::procedure: return rewrite_procedure(record, sink);
    case section::park: return record.copy_to_all_parts(sink);
    case section::summary: return record.move(sink, record.home_of(name));
    case section::reply:
    case section::ticket:
    case section::timer:
    case section::sent:
    case section::request:
    case section::awaited: return record.move(sink, record.home_by_name());
    case section::effect:
      return record.move(sink, record.home_of(stored_message(record.value)->getSender()));
    case section::aside:
      return record.move(sink, record.home_of(stored_message(record.value)->getReceiver()));
    case section::row: {
      // A row's name starts with the id of its table.
      const auto table =
          leading_number<std::uint64_t, 16>(name.substr(0, entities::sortable_hex(0).size()));
      return record.move(sink, find_home(record, &partition_survey::tables, table));
    }
    case section::dead: {
      // The id starts with the partition, by which the operator's commands find the letter.
      const stored_message letter{record.value};
      const auto to = record.home_of(entities::deciding_entity(*letter));
      return record.write(sink, to, fmt::format("{}-{}", to, name.substr(name.find('-') + 1)),
                          record.value);
    }
  }
  return unknown_record_error(record.service, record.key.stored());
}

status repartitioner::rewrite_message(const hidden_record& record, const record_sink& sink) const {
  const stored_message sent{record.value};
  auto channel = record.outgoing_channel(record.key.name);
  const auto* planned = channels_.find(channel, sent->getNumber());
  if (planned == nullptr) return changed_file_error();
  if (planned->number == 0) return done{};  // The message was already delivered.

  channel.to = planned->to;
  return record.write(sink, planned->from, entities::message_name(channel.name(), planned->number),
                      entities::edited_copy(*sent, [&](auto copy) {
                        copy.setNumber(planned->number);
                        copy.setOffset(planned->offset);
                      }));
}

status repartitioner::rewrite_procedure(const hidden_record& record,
                                        const record_sink& sink) const {
  const auto name = record.key.name;
  const auto after = [&](const std::string& prefix) {
    return name.substr(std::min(prefix.size(), name.size()));
  };
  const stored_message procedure{record.value};
  switch (procedure->getJob().getKind()) {
    case procedure_kind::SWEEP_TABLE:
    case procedure_kind::FAN_OUT:
      return record.move(
          sink, find_home(record, &partition_survey::tables, procedure->getJob().getTable()));
    case procedure_kind::BROADCAST:
      if (name.starts_with(entities::broadcast_procedure_name("")))
        return record.split_broadcast(sink);
      // The memory of a message to one entity, or else of a cancelled broadcast.
      return procedure->hasReceiver() ? record.move(sink, record.home_of(procedure->getReceiver()))
                                      : record.copy_to_all_parts(sink);
    case procedure_kind::END_EFFECT:
      return record.move(sink, find_home(record, &partition_survey::deadlines,
                                         key_hash(after(entities::deadline_procedure_name("")))));
    case procedure_kind::PARK_EFFECTS: return record.copy_to_all_parts(sink);
    case procedure_kind::CANCEL_SENDS:
    case procedure_kind::CANCEL_EFFECTS:
    case procedure_kind::ABANDON_SENDS:
    case procedure_kind::CLOSE_REQUESTS:
      return record.move(sink, record.home_of(procedure->getSender()));
    case procedure_kind::RESUME_ENTITY:
      return record.move(sink, record.home_of(after(entities::resume_procedure_name(""))));
  }
  return unknown_record_error(record.service, record.key.stored());
}

/// Returns the new partition that the survey has found for the table or deadline `id`.
///
/// The survey may have found none, because a cleared table belongs to no entity any more. Its rows
/// and the procedure that erases them only have to stay together, so all go to the first part.
std::uint32_t repartitioner::find_home(const hidden_record& record,
                                       home_list partition_survey::*list, std::uint64_t id) const {
  const auto& partitions = surveys_.at(record.service).partitions;
  const auto old = partitions.find(record.key.partition);
  if (old == partitions.end()) return record.first_part();
  const auto& homes = old->second.*list;
  const auto found = std::ranges::lower_bound(homes, id, {}, &home_list::value_type::first);
  return found != homes.end() && found->first == id ? found->second : record.first_part();
}

/// Writes the tails of the new channels, and the serials of the new partitions.
///
/// An effect's id consists of the partition and a serial, and must never repeat. Suppose that two
/// partitions become four. The new partition 1 descends from the old partition 0, but its ids look
/// like those of the old partition 1. Each partition therefore continues after the highest serial
/// of the whole service.
status repartitioner::write_positions(const record_sink& sink) const {
  status outcome = done{};
  const auto write = [&](const std::string& service, const entities::hidden_key& key,
                         const channel_plan::tail& last) {
    if (!outcome) return;
    outcome = sink(service, key.partition, key.stored(),
                   entities::serialize<message::ChannelPosition>([&](auto position) {
                     position.setNumber(last.number);
                     position.setCreatedMillis(last.created_ms);
                     position.setBytes(last.bytes);
                   }));
  };
  for (const auto& [ends, last] : channels_.tails())
    write(ends.from_service, {ends.from, section::tail, ends.name()}, last);
  for (const auto& [service, found] : surveys_)
    for (const auto& [name, highest] : found.serials)
      for (std::uint32_t i = 0; i < services_.at(service).new_count; ++i)
        write(service, {i, section::serial, name}, highest);
  return outcome;
}

}  // namespace understudy::backup

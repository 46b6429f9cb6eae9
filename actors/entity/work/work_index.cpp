// The commit hook calls update() for each of the framework's own, *hidden* records, and update()
// selects what to do by the record's section. continue_scan() feeds the same function from the
// stored records. The remaining functions answer the queries of the relay, the dispatcher and the
// status.
//
// A *channel* is a queue of messages to one partition, with a `head` and a `tail` record. A *kept
// message* is a copy in this index, which saves the relay a read. A *kept reply* is the stored
// result of a client's open request, which expires like a timer. A node *drives* a partition if its
// relay does that partition's background work.
#include "actors/entity/work/work_index.hpp"

#include "actors/entity/dispatcher.hpp"
#include "actors/entity/flows/flow_record.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/service/import_records.hpp"

#include <algorithm>
#include <span>

namespace understudy::entities {

namespace {

/// The most bytes of messages that the index of one service keeps.
constexpr std::size_t kept_message_bytes_max = 2u << 20;

/// Reads the backlog of `channel` from the channel's head, tail and oldest message.
channel_backlog read_backlog(std::uint32_t partition, std::string_view channel,
                             const work_index::record_getter& get) {
  const auto load = [&](section part, std::string_view name) {
    return get(hidden_key{partition, part, name}.stored());
  };
  const stored_position tail{load(section::tail, channel)};
  const stored_position head{load(section::head, channel)};
  if (tail->getNumber() <= head->getNumber()) return {};
  channel_backlog backlog{.count = tail->getNumber() - head->getNumber(),
                          .oldest_ms = tail->getCreatedMillis(),
                          .last = {tail->getCreatedMillis(), tail->getNumber()}};

  // With several writers, the message after the head may be missing (outbox.cpp).
  const stored_message oldest{load(section::message, message_name(channel, head->getNumber() + 1))};
  if (!oldest.exists()) return backlog;
  backlog.bytes = tail->getBytes() - oldest->getOffset();
  backlog.oldest_ms = oldest->getCreatedMillis();
  return backlog;
}

// In the following functions, a `value` of nullopt means that the record was erased.

void update_timer(partition_work& work, std::string_view name,
                  std::optional<std::string_view> value) {
  if (!value) {
    work.timers.erase(name);
    return;
  }
  const stored_message timer{*value};
  work.timers.put(name, timer->getDueMillis());
  work.latest_timer_set_ms = std::max(work.latest_timer_set_ms, timer->getCreatedMillis());
}

/// Schedules the expiry of a kept reply. The expiry is computed here, and is not stored, so that a
/// new retention time applies to the existing replies too.
void update_kept_reply(partition_work& work, std::string_view name,
                       std::optional<std::string_view> value, std::int64_t retention_ms) {
  const auto scheduled = scheduled_name(section::reply, name);
  if (work.timers.contains(scheduled)) --work.kept_replies;
  if (!value) {
    work.timers.erase(scheduled);
    return;
  }

  ++work.kept_replies;
  const auto created_ms = stored_message(*value)->getCreatedMillis();
  work.timers.put(scheduled, created_ms + retention_ms, name.size() + value->size());
  work.latest_timer_set_ms = std::max(work.latest_timer_set_ms, created_ms);
}

void update_effect(partition_work& work, std::string_view name,
                   std::optional<std::string_view> value, std::int64_t arrival) {
  const auto queue = work.effects.try_emplace(std::string{effect_destination(name)}).first;
  if (value)
    queue->second.put(name, *stored_message{*value}, value->size(), arrival);
  else
    queue->second.erase(name);
  if (queue->second.size() == 0) work.effects.erase(queue);
}

void update_tally(work_tally& tally, const hidden_key& key, std::optional<std::string_view> value) {
  const auto part = static_cast<unsigned>(key.section);
  if (value)
    tally.put(part, key.name, *stored_message{*value}, value->size());
  else
    tally.erase(part, key.name);
}

void update_owed_answer(partition_work& work, const hidden_key& key,
                        std::optional<std::string_view> value) {
  for (auto& [service, names] : work.owed_answers)
    names.erase(scheduled_name(key.section, key.name));
  if (!value) return;
  const stored_message held{*value};
  const auto sender = held->getSender().getService();
  if (held->getWantsAnswer() && sender != held->getReceiver().getService())
    work.owed_answers[sender].insert(scheduled_name(key.section, key.name));
}

}  // namespace

// -- The schedule of timers, procedures and expiries

void schedule::put(std::string_view name, std::int64_t due_ms, std::size_t bytes) {
  erase(name);
  const auto added =
      items_.emplace(name, item{due_ms, due_ms, static_cast<std::uint32_t>(bytes)}).first;
  queue_.emplace(due_ms, added->first);
  bytes_ += bytes;
}

void schedule::erase(std::string_view name) {
  const auto found = items_.find(name);
  if (found == items_.end()) return;
  queue_.erase({found->second.wake_ms, name});
  bytes_ -= found->second.bytes;
  items_.erase(found);
}

void schedule::postpone(std::string_view name, std::int64_t until_ms) {
  const auto found = items_.find(name);
  if (found == items_.end()) return;
  auto& moved = found->second;
  queue_.erase({moved.wake_ms, name});
  moved.wake_ms = std::max(moved.due_ms, until_ms);
  queue_.emplace(moved.wake_ms, found->first);
}

void schedule::undo_postponement(std::int64_t until_ms) {
  std::vector<std::string_view> names;
  for (auto each = queue_.lower_bound({until_ms, ""});
       each != queue_.end() && each->first == until_ms; ++each)
    names.push_back(each->second);
  for (const auto name : names) postpone(name, /*until_ms=*/0);
}

std::vector<std::string> schedule::due(std::int64_t now_ms, std::size_t count_max) const {
  std::vector<std::string> names;
  for (const auto& [wake_ms, name] : queue_) {
    if (wake_ms > now_ms || names.size() == count_max) break;
    names.emplace_back(name);
  }
  return names;
}

std::vector<std::string> schedule::queue_heads(std::string_view prefix,
                                               std::size_t count_max) const {
  std::vector<std::string> names;
  for (auto head = items_.lower_bound(prefix);
       head != items_.end() && head->first.starts_with(prefix) && names.size() < count_max;) {
    const auto& name = names.emplace_back(head->first);

    // Jump behind all other items of this queue.
    const auto queue = name.substr(0, name.rfind('/') + 1);
    head = items_.lower_bound(queue + '\xff');
  }
  return names;
}

std::optional<std::int64_t> schedule::next_wake_ms() const {
  return queue_.empty() ? std::nullopt : std::optional{queue_.begin()->first};
}

// -- Load and admission

const effect_queue* work_index::driven_queue(const partition_work& work,
                                             std::string_view destination) {
  const auto found = work.effects.find(destination);
  return work.is_driven && found != work.effects.end() ? &found->second : nullptr;
}

queue_load work_index::load_of(std::string_view destination) const {
  auto load = queue_load::idle;
  for (const auto& work : partitions_)
    if (const auto* queue = driven_queue(work, destination)) {
      if (queue->has_backlog()) return queue_load::backlogged;
      if (queue->first_attempt_count() > 0) load = queue_load::busy;
    }
  return load;
}

std::uint64_t work_index::waiting_count(std::string_view destination) const {
  std::uint64_t count = 0;
  for (const auto& work : partitions_)
    if (const auto* queue = driven_queue(work, destination)) count += queue->waiting_count();
  return count;
}

queue_load work_index::effect_load(std::string_view destination) const {
  const std::lock_guard lock{mutex_};
  return load_of(destination);
}

bool work_index::admits(std::uint32_t partition, std::string_view entity, time_point now) {
  const std::lock_guard lock{mutex_};
  auto& work = partitions_.at(partition);
  const auto channel_load = [&](std::string_view channel) {
    return work.channels.contains(channel) ? queue_load::backlogged : queue_load::idle;
  };
  if (!work.admission.admits(entity, now, channel_load)) return false;

  // This node knows the load of the effects only where it runs them.
  if (!work.is_driven) return true;
  return effect_admission_.admits(entity, now, std::bind_front(&work_index::load_of, this));
}

void work_index::count_opened(std::uint32_t partition, std::string_view entity) {
  with(partition, [&](partition_work& work) {
    work.admission.count_opened(entity);
    if (work.is_driven) effect_admission_.count_opened(entity);
  });
}

// -- Following the records

void work_index::reset(std::uint32_t partition) {
  with(partition, [this, partition](partition_work& work) {
    backlogs_.reset(partition);
    for (const auto& [channel, messages] : work.kept_messages)
      for (const auto& [number, bytes] : messages) kept_bytes_ -= bytes.size();

    // Keep only what does not follow from the records.
    work = {.generation = work.generation + 1,
            .read_count = work.read_count,
            .scan_cursor = 0,
            .keeps_messages = work.keeps_messages};
  });
}

void work_index::continue_scan(std::uint32_t partition, const record_scanner& scan,
                               const record_getter& get) {
  const auto cursor = with(partition, [](auto& work) { return work.scan_cursor; });
  if (!cursor) return;

  // Updating a channel reads other records, so that waits until the scan of this chunk has ended.
  std::vector<std::pair<std::string, std::string>> found;
  // One record whose merge function fails or is parked must not stop the work of all others.
  scan_budget budget;
  budget.skip_values();
  const auto next = scan(*cursor, budget, [&](std::string_view key, std::string_view value) {
    const auto hidden = hidden_key::parse(key);
    if (hidden && (hidden->section == section::tail || hidden->section == section::head))
      found.emplace_back(key, value);
    else if (hidden)
      update(partition, *hidden, value, get);
    else
      update_entity(partition, key, /*exists=*/true);
  });
  for (const auto& [key, value] : found) update(partition, *hidden_key::parse(key), value, get);

  // The scan is complete when its cursor returns to 0.
  with(partition,
       [next](auto& work) { work.scan_cursor = next == 0 ? std::nullopt : std::optional{next}; });
}

void work_index::update_entity(std::uint32_t partition, std::string_view stored_key, bool exists) {
  constexpr std::size_t types_max = 16;
  constexpr std::size_t sampled_keys_max = 256;

  // Only a kind that the program lacks is of interest. The framework's own kinds start with '.'.
  const auto kind = kinds_.parse_key(stored_key).kind_name;
  if (kind.empty() || kind.front() == '.') return;
  if (std::ranges::count(kinds_.all(), kind, &record_kinds::kind::name) > 0) return;

  // Remember some keys of the unknown type. Once all of them are erased, the type is assumed to be
  // gone, and the status stops reporting it.
  const std::lock_guard lock{mutex_};
  auto& types = partitions_.at(partition).unknown_entity_types;
  const auto type = types.try_emplace(std::string{kind}).first;
  auto& sample = type->second;
  if (!exists)
    sample.erase(key_hash(stored_key));
  else if (sample.size() < sampled_keys_max)
    sample.insert(key_hash(stored_key));
  if (sample.empty() || types.size() > types_max) types.erase(type);
}

bool work_index::update(std::uint32_t partition, const hidden_key& key,
                        std::optional<std::string_view> value, const record_getter& get) {
  const std::lock_guard lock{mutex_};
  auto& work = partitions_.at(partition);
  backlogs_.update(partition, key, value);
  switch (key.section) {
    case section::tail:
    case section::head: {
      const auto backlog = read_backlog(partition, key.name, get);
      if (backlog.count > 0)
        work.channels[std::string{key.name}] = backlog;
      else
        work.channels.erase(std::string{key.name});
      return backlog.count > 0;
    }
    case section::message:
      // The change of the channel's tail wakes the relay.
      update_kept_message(work, key.name, value, get);
      update_tally(work.tally, key, value);
      return false;
    case section::request:
      // A request that has closed lets the entity type admit another one (flow_admission.hpp).
      if (!value) {
        const auto entity = key.name.substr(0, key.name.find('\0'));
        work.admission.count_closed(entity);
        if (work.is_driven) effect_admission_.count_closed(entity);
      }
      update_tally(work.tally, key, value);
      update_owed_answer(work, key, value);
      return false;
    case section::timer: update_tally(work.tally, key, value); [[fallthrough]];
    case section::procedure:
      update_timer(work, scheduled_name(key.section, key.name), value);
      return value.has_value();
    case section::reply:
      update_kept_reply(work, key.name, value, reply_retention_ms_);
      return value.has_value();
    case section::effect:
      update_tally(work.tally, key, value);
      ++effect_updates_;
      update_effect(work, key.name, value, effect_updates_);
      return true;
    case section::aside:
      update_tally(work.tally, key, value);
      update_tally(work.aside, key, value);
      update_owed_answer(work, key, value);
      return false;
    case section::summary: update_flow(work, key.name, value); return false;
    case section::park: work.park_rules = value.value_or(""); return value.has_value();
    case section::dead:
      if (value)
        work.dead_letters.emplace(key.name);
      else
        work.dead_letters.erase(std::string{key.name});
      return false;
    default: return false;
  }
}

void work_index::update_flow(partition_work& work, std::string_view owner,
                             std::optional<std::string_view> value) const {
  const stored_record<message::EntitySummary> summary{value ? record_bytes{*value} : std::nullopt};
  if (!is_unfinished(summary->getFlow())) {
    work.flows.erase(owner);
    return;
  }

  // An owner's name starts with its entity type, which this version may lack.
  const auto entity = std::ranges::find(receivers_, owner.substr(0, owner.find('\0')),
                                        &detail::receiver_info::name);
  if (entity != receivers_.end()) work.flows.put(owner, *entity, summary->getFlow());
}

/// Keeps or drops the copy of the message record `name`. Without a copy, the relay reads the
/// message from the replica, so dropping one is always safe.
void work_index::update_kept_message(partition_work& work, std::string_view name,
                                     std::optional<std::string_view> value,
                                     const record_getter& get) {
  if (!work.keeps_messages && work.kept_messages.empty()) return;

  // Drop the old copy of the message, whose name is `CHANNEL/NUMBER`.
  const auto channel = name.substr(0, name.rfind('/'));
  const auto number =
      leading_number<std::uint64_t>(name.substr(std::min(channel.size() + 1, name.size())));
  if (const auto kept = work.kept_messages.find(channel); kept != work.kept_messages.end()) {
    if (const auto old = kept->second.extract(number)) kept_bytes_ -= old.mapped().size();
    if (kept->second.empty()) work.kept_messages.erase(kept);
  }
  if (!value || !work.keeps_messages) return;

  // During a restore, a message must not be delivered before its receiver's inbox position is
  // restored too. A kept message would bypass the read that the restore holds back.
  if (marker_reason(get(restore_marker_key))) return;

  // A scan keeps nothing, because on a leader it also finds uncommitted messages.
  if (work.scan_cursor) return;

  // A full index forgets all messages, so that a stuck channel cannot occupy the space for ever.
  if (kept_bytes_ + value->size() > kept_message_bytes_max) {
    for (auto& each : partitions_) each.kept_messages.clear();
    kept_bytes_ = 0;
  }
  work.kept_messages[std::string{channel}].emplace(number, *value);
  kept_bytes_ += value->size();
}

// -- Queries

/// The result must have no gap, because the receiver ignores every message that is older than the
/// last one that it has handled. Suppose that node b becomes the leader while message 7 waits, and
/// then commits message 8. Its index has kept only message 8. Delivering that would lose message 7.
std::vector<capnp::Data::Reader> work_index::next_messages(
    std::uint32_t partition, std::string_view channel, std::optional<message_position> delivered,
    std::size_t count_max, std::size_t bytes_max) const {
  const std::lock_guard lock{mutex_};
  const auto& work = partitions_.at(partition);
  const auto backlog = work.channels.find(channel);
  const auto kept = work.kept_messages.find(channel);
  if (backlog == work.channels.end() || kept == work.kept_messages.end()) return {};
  const auto& messages = kept->second;

  // Start at the channel's head, or behind what the relay has delivered since.
  auto number = backlog->second.last.number - backlog->second.count + 1;
  if (delivered && delivered->number >= number) {
    // After a restore, another message may have the number of the delivered one.
    const auto previous = messages.find(delivered->number);
    if (previous == messages.end() ||
        stored_message(previous->second)->getCreatedMillis() != delivered->created_ms)
      return {};
    number = delivered->number + 1;
  }

  // Take consecutive messages, up to the first that the index has not kept.
  std::vector<capnp::Data::Reader> found;
  std::size_t bytes = 0;
  for (auto next = messages.find(number); next != messages.end(); ++next) {
    const bool is_full = found.size() >= count_max || bytes >= bytes_max;
    if (is_full || next->first != number) break;
    found.push_back(data_of(next->second));
    bytes += next->second.size();
    ++number;
  }
  return found;
}

std::uint64_t work_index::backlog_bytes(std::uint32_t partition, const std::string& destination,
                                        bool is_effect) const {
  const std::lock_guard lock{mutex_};
  const auto& work = partitions_.at(partition);
  if (is_effect) {
    const auto queue = work.effects.find(destination);
    return queue == work.effects.end() ? 0 : queue->second.bytes();
  }
  const auto prefix = destination + '/';  // The channels of all writers follow each other.
  std::uint64_t sum = 0;
  for (auto each = work.channels.lower_bound(prefix);
       each != work.channels.end() && each->first.starts_with(prefix); ++each)
    sum += each->second.bytes;
  return sum;
}

std::uint64_t work_index::backlog_memory() const {
  const std::lock_guard lock{mutex_};
  return backlogs_.bytes();
}

std::uint64_t work_index::backlog_memory(std::uint32_t partition) const {
  const std::lock_guard lock{mutex_};
  return backlogs_.bytes_in(partition);
}

backlog_usage work_index::usage_of_backlog(std::string_view destination,
                                           std::string_view entity) const {
  const std::lock_guard lock{mutex_};
  return backlogs_.usage(destination, entity);
}

std::set<std::string> work_index::largest_backlog_holders() const {
  const std::lock_guard lock{mutex_};
  return backlogs_.largest_holders();
}

std::set<std::string> work_index::fed_services() const {
  const std::lock_guard lock{mutex_};
  return {backlogs_.fed_services().begin(), backlogs_.fed_services().end()};
}

std::uint64_t work_index::aside_bytes(std::uint32_t partition) const {
  const std::lock_guard lock{mutex_};
  return partitions_.at(partition).aside.sum_of_types().bytes;
}

outbox_status work_index::status(std::optional<std::uint32_t> partition) const {
  const std::lock_guard lock{mutex_};
  outbox_status total{.blocked = blocked_};
  const auto add = [&total](const channel_backlog& backlog) {
    total.messages += backlog.count;
    total.bytes += backlog.bytes;
    total.oldest_ms = std::min(total.oldest_ms.value_or(backlog.oldest_ms), backlog.oldest_ms);
  };
  const std::span all{partitions_};
  for (const auto& work : partition ? all.subspan(*partition, 1) : all) {
    // Messages, effects and messages that are set aside all count as the outbox.
    for (const auto& [name, backlog] : work.channels) add(backlog);
    for (const auto& [name, queue] : work.effects)
      add({queue.size(), queue.bytes(), queue.oldest_ms()});
    if (const auto aside = work.aside.sum_of_types(); aside.count > 0)
      add({aside.count, aside.bytes, aside.oldest_ms});

    work.flows.add_to(total.flows);
    total.timers += work.tally.count(work_kind::timer);
    total.kept_replies += work.kept_replies;
    total.kept_reply_bytes += work.timers.bytes();
    work.tally.add_to(total.types);
    for (const auto& [type, sample] : work.unknown_entity_types)
      total.unknown_entity_types.insert(type);
    if (!work.park_rules.empty())
      total.park_rules[static_cast<std::uint32_t>(&work - all.data())] = work.park_rules;
    total.dead_letters += work.dead_letters.size();
    total.is_rebuilding |= work.scan_cursor.has_value();
  }
  return total;
}

bool work_index::may_await(const std::string& service) const {
  // The names of channels and of effects begin with the receiver's service.
  const auto has_destination = [prefix = service + '/'](const auto& queues) {
    const auto found = queues.lower_bound(prefix);
    return found != queues.end() && found->first.starts_with(prefix);
  };
  const std::lock_guard lock{mutex_};
  return std::ranges::any_of(partitions_, [&](const partition_work& work) {
    const auto held = work.owed_answers.find(service);
    const bool owes_answer = held != work.owed_answers.end() && !held->second.empty();
    return work.scan_cursor || owes_answer || has_destination(work.channels) ||
           has_destination(work.effects);
  });
}

void work_index::check_invariants(std::uint32_t partition) const {
  const std::lock_guard lock{mutex_};
  const auto& work = partitions_.at(partition);
  for (const auto& [name, backlog] : work.channels)
    ensure(backlog.count <= backlog.last.number, name);

  // The queues and the tally follow the same records, each in its own way.
  std::uint64_t effect_count = 0;
  for (const auto& [name, queue] : work.effects) effect_count += queue.size();
  ensure(effect_count == work.tally.count(work_kind::effect), effect_count);
  ensure(work.kept_replies <= work.timers.size());
  ensure(work.kept_replies > 0 || work.timers.bytes() == 0);
}

void work_index::set_blocked(std::string reason) {
  const std::lock_guard lock{mutex_};
  blocked_ = std::move(reason);
}

}  // namespace understudy::entities

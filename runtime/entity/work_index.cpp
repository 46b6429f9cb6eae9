#include "runtime/entity/work_index.hpp"

#include "runtime/entity/dispatcher.hpp"

#include <algorithm>
#include <limits>
#include <span>

namespace understudy::entities {

namespace {

/// Reads the backlog of `channel` from the channel's head, tail and oldest message.
channel_backlog read_backlog(std::uint32_t partition, std::string_view channel,
                             const work_index::record_getter& get) {
  const auto load = [&](section part, std::string_view name) {
    return get(hidden_key{partition, part, name}.stored());
  };
  const stored_position tail{load(section::tail, channel)};
  const stored_position head{load(section::head, channel)};
  if (tail->getNumber() <= head->getNumber()) return {};
  channel_backlog backlog{tail->getNumber() - head->getNumber(), 0, tail->getCreatedMillis()};
  const stored_message oldest{load(section::message, message_name(channel, head->getNumber() + 1))};
  if (!oldest.exists()) return backlog;
  backlog.bytes = tail->getBytes() - oldest->getOffset();
  backlog.oldest_ms = oldest->getCreatedMillis();
  return backlog;
}

void update_timer(partition_work& work, std::string_view name,
                  std::optional<std::string_view> value) {
  if (!value) return work.timers.erase(name);
  const stored_message timer{*value};
  work.timers.put(name, timer->getDueMillis());
  work.latest_timer_set_ms = std::max(work.latest_timer_set_ms, timer->getCreatedMillis());
}

void update_effect(partition_work& work, std::string_view name,
                   std::optional<std::string_view> value) {
  const auto queue = work.effects.try_emplace(std::string{effect_destination(name)}).first;
  if (!value)
    queue->second.erase(name);
  else if (!queue->second.contains(name))  // The commit of a failed attempt keeps the backoff.
    queue->second.put(name, std::numeric_limits<std::int64_t>::min(),
                      stored_message(*value)->getCreatedMillis(), value->size());
  if (queue->second.size() == 0) work.effects.erase(queue);
}

void update_tally(partition_work& work, const hidden_key& key,
                  std::optional<std::string_view> value) {
  const auto part = static_cast<unsigned>(key.section);
  if (value)
    work.tally.put(part, key.name, *stored_message{*value}, value->size());
  else
    work.tally.erase(part, key.name);
}

}  // namespace

void schedule::put(std::string_view name, std::int64_t due_ms, std::int64_t created_ms,
                   std::size_t bytes) {
  erase(name);
  const auto added = items_.emplace(name, item{due_ms, due_ms, created_ms, bytes}).first;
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

std::vector<std::string> schedule::due(std::int64_t now_ms, std::size_t count_max) const {
  std::vector<std::string> names;
  for (const auto& [wake_ms, name] : queue_) {
    if (wake_ms > now_ms || names.size() == count_max) break;
    names.emplace_back(name);
  }
  return names;
}

std::optional<std::int64_t> schedule::next_wake_ms() const {
  return queue_.empty() ? std::nullopt : std::optional{queue_.begin()->first};
}

void work_index::reset(std::uint32_t partition) {
  with(partition, [](partition_work& work) {
    work = {.generation = work.generation + 1, .read_count = work.read_count, .scan_cursor = 0};
  });
}

void work_index::continue_scan(std::uint32_t partition, const record_scanner& scan,
                               const record_getter& get) {
  const auto cursor = with(partition, [](auto& work) { return work.scan_cursor; });
  if (!cursor) return;
  std::vector<std::pair<std::string, std::string>> found;
  scan_budget budget;
  const auto next = scan(*cursor, budget, [&](std::string_view key, std::string_view value) {
    const auto hidden = hidden_key::parse(key);
    const auto kind = std::string{kinds_.parse_key(key).kind_name};
    if (hidden && (hidden->section == section::tail || hidden->section == section::head))
      found.emplace_back(key, value);  // Their update reads other records.
    else if (hidden)
      update(partition, *hidden, value, get);
    else if (!kind.empty() && kind.front() != '.' &&
             std::ranges::count(kinds_.all(), kind, &record_kinds::kind::name) == 0)
      with(partition, [&](partition_work& work) {
        if (work.unknown_entity_types.size() < 16) work.unknown_entity_types.insert(kind);
      });
  });
  for (const auto& [key, value] : found) update(partition, *hidden_key::parse(key), value, get);
  with(partition,
       [next](auto& work) { work.scan_cursor = next == 0 ? std::nullopt : std::optional{next}; });
}

bool work_index::update(std::uint32_t partition, const hidden_key& key,
                        std::optional<std::string_view> value, const record_getter& get) {
  const std::lock_guard lock{mutex_};
  auto& work = partitions_.at(partition);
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
    case section::request: update_tally(work, key, value); return false;
    case section::timer: update_tally(work, key, value); [[fallthrough]];
    case section::job:
    case section::reply:
      update_timer(work, scheduled_name(key.section, key.name), value);
      return value.has_value();
    case section::effect:
      update_tally(work, key, value);
      update_effect(work, key.name, value);
      return true;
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
    for (const auto& [name, backlog] : work.channels) add(backlog);
    // The name of an effect record starts with the time of the send.
    for (const auto& [name, queue] : work.effects)
      add({queue.size(), queue.bytes(), queue.first_created_ms()});
    total.timers += work.tally.count(work_kind::timer);
    work.tally.add_to(total.types);
    total.unknown_entity_types.insert(work.unknown_entity_types.begin(),
                                      work.unknown_entity_types.end());
    if (!work.park_rules.empty())
      total.park_rules[static_cast<std::uint32_t>(&work - all.data())] = work.park_rules;
    total.dead_letters += work.dead_letters.size();
    total.is_rebuilding |= work.scan_cursor.has_value();
  }
  return total;
}

void work_index::set_blocked(std::string reason) {
  const std::lock_guard lock{mutex_};
  blocked_ = std::move(reason);
}

}  // namespace understudy::entities

#include "actors/entity/work/backlog_ledger.hpp"

#include "actors/entity/flows/awaited_sends.hpp"
#include "actors/entity/work/outbox.hpp"
#include "actors/entity/work/stored_work.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::entities {

namespace {

/// Each bad row takes less than the one before it, so this many fill most of a service's part.
constexpr std::uint64_t largest_holders_max = 16;
/// A smaller backlog is far from any share. This spares the usual send a search.
constexpr std::uint64_t large_backlog_bytes = 64U << 10;

bool may_be_backlog(section part) {
  return part == section::message || part == section::effect || part == section::procedure ||
         part == section::aside || part == section::dead;
}

/// Returns the destination of the record `key`, or an empty text if it is no part of a backlog.
std::string backlog_destination_of(const hidden_key& key, message::StoredMessage::Reader work) {
  if (key.section == section::effect) return std::string{effect_destination(key.name)};
  if (key.section == section::aside) return std::string{aside_destination};
  if (key.section == section::message) {
    // The name begins with `SERVICE/PARTITION/`.
    const auto end = key.name.find('/', key.name.find('/') + 1);
    return std::string{key.name.substr(0, end)};
  }
  if (key.section == section::procedure) {
    const bool is_fan_out = work.getJob().getKind() == message::Job::Kind::FAN_OUT;
    return is_fan_out ? std::string{fan_out_destination} : std::string{};
  }
  if (!is_effect(work)) return std::string{dead_letter_destination};
  const auto to = work.getReceiver();
  return destination_of_effect({to.getService().cStr(), to.getName().cStr()}, text_of(to.getKey()));
}

/// Estimates the memory that the record `key` takes in addition to its value. For a small record,
/// that is most of its memory.
std::uint64_t backlog_overhead_bytes(const hidden_key& key, std::string_view entity) {
  // The slot in the record store, the work_tally, this ledger, and the allocator's rounding.
  constexpr std::uint64_t fixed_bytes = 256;
  if (key.section != section::effect) return fixed_bytes + key.name.size();

  // An effect also has a record in the ordered section `sent`, whose name includes its sender's and
  // its own, and an item in its effect_queue.
  return 3 * (fixed_bytes + key.name.size() + entity.size());
}

}  // namespace

std::uint64_t origin_id(std::string_view from_service, std::string_view sender,
                        std::string_view to_service, std::string_view receiver) {
  const auto from = key_hash(fmt::format("{}/{}", from_service, sender));
  const auto to = key_hash(fmt::format("{}/{}", to_service, receiver));
  // The upper half names the sender. The lowest bit tells a pair from its sender alone.
  return sender_of_origin(from) | to >> 32 | 1;
}

std::uint64_t sender_of_origin(std::uint64_t origin) {
  return origin >> 32 << 32;
}

std::uint64_t origin_of(message::StoredMessage::Reader sent) {
  if (sent.getOrigin() != 0) return sent.getOrigin();
  const auto from = sent.getSender();
  const auto to = sent.getReceiver();
  return origin_id(from.getService().cStr(), owner_at(from), to.getService().cStr(), owner_at(to));
}

std::string origin_name(std::uint64_t id) {
  return sortable_hex(id);
}

void backlog_ledger::update(std::uint32_t partition, const hidden_key& key,
                            std::optional<std::string_view> value) {
  if (!may_be_backlog(key.section)) return;
  auto& charges = charges_.at(partition);
  const auto id = hash_(key.name) + static_cast<unsigned>(key.section);
  if (const auto earlier = charges.extract(id)) refund(partition, earlier.mapped());

  if (!value) return;
  const stored_message work{*value};
  if (key.section == section::message && !is_answer(*work)) {
    const auto service = key.name.substr(0, key.name.find('/'));
    if (!fed_services_.contains(service)) fed_services_.emplace(service);
  }

  const auto destination = backlog_destination_of(key, *work);
  if (destination.empty()) return;

  // The entity is the one that lives in this partition.
  const bool has_arrived = key.section == section::aside || key.section == section::dead;
  const auto entity = owner_at(has_arrived ? deciding_entity(*work) : work->getSender());
  std::vector<std::string> holders;
  if (const auto origin = work->getOrigin(); origin != 0)
    holders = {origin_name(origin), origin_name(sender_of_origin(origin))};
  holders.push_back(entity);
  const auto first_large =
      std::find_if(holders.begin(), holders.end() - 1,
                   [this](const std::string& each) { return !is_small(each); });
  holders.erase(first_large + 1, holders.end());

  charge added{.destination = hash_(destination),
               .bytes = value->size() + backlog_overhead_bytes(key, entity)};
  for (std::size_t i = 0; i < holders.size(); ++i) {
    added.holders[i] = hash_(holders[i]);
    by_entity_[added.holders[i]] += added.bytes;
  }
  charges.emplace(id, added);
  by_destination_[added.destination] += added.bytes;
  by_partition_[partition] += added.bytes;
  bytes_ += added.bytes;

  if (bytes_ < large_backlog_bytes) return;
  for (const auto& each : holders) note_if_large(each);
}

bool backlog_ledger::is_small(std::string_view holder) const {
  return usage(/*destination=*/"", holder).of_entity < bytes_ / largest_holders_max;
}

void backlog_ledger::note_if_large(const std::string& entity) {
  if (is_small(entity) || !largest_holders_.insert(entity).second) return;
  std::erase_if(largest_holders_, [this](const std::string& each) { return is_small(each); });
}

void backlog_ledger::reset(std::uint32_t partition) {
  for (const auto& [id, each] : charges_.at(partition)) refund(partition, each);
  charges_.at(partition).clear();
}

backlog_usage backlog_ledger::usage(std::string_view destination, std::string_view entity) const {
  const auto bytes_of = [this](const totals& held, std::string_view name) -> std::uint64_t {
    const auto found = held.find(hash_(name));
    return found == held.end() ? 0 : found->second;
  };
  return {.of_node = bytes_,
          .of_service = bytes_,
          .of_destination = bytes_of(by_destination_, destination),
          .of_entity = bytes_of(by_entity_, entity)};
}

void backlog_ledger::refund(std::uint32_t partition, const charge& ended) {
  const auto subtract = [&ended](totals& held, std::uint64_t name) {
    auto& total = held.at(name);
    total -= ended.bytes;
    if (total == 0) held.erase(name);
  };
  subtract(by_destination_, ended.destination);
  for (const auto holder : ended.holders)
    if (holder != 0) subtract(by_entity_, holder);
  by_partition_[partition] -= ended.bytes;
  bytes_ -= ended.bytes;
}

}  // namespace understudy::entities

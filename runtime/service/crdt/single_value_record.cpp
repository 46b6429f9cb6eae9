#include "runtime/service/crdt/single_value_record.hpp"

#include <understudy/record.hpp>

#include "runtime/service/crdt/counters/counter_compaction.hpp"
#include "runtime/service/crdt/counters/counter_record.hpp"
#include "runtime/service/crdt/lww_fields.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace understudy::crdt {
namespace {

// A deadline is an expiry time in which the maximum, instead of 0, means never.
constexpr std::int64_t never = std::numeric_limits<std::int64_t>::max();
/// Bounds the memory that expired counters occupy while a node is unreachable.
constexpr std::int64_t await_peers_ms_max = 60 * 60 * 1000;

std::int64_t to_deadline(std::int64_t expires_at_ms) {
  return expires_at_ms == 0 ? never : expires_at_ms;
}

std::int64_t to_expiry(std::int64_t deadline_ms) {
  return deadline_ms == never ? 0 : deadline_ms;
}

/// Returns the deadline of a serialized record, which must be 8-byte aligned.
std::int64_t deadline_of(const merge_plan& plan, std::string_view record) {
  if (!plan.expiry_field) return never;
  record_message message{record};
  return to_deadline(message.as(plan.type).get(*plan.expiry_field).as<std::int64_t>());
}

/// Returns a copy of a serialized record, which must be 8-byte aligned, with another deadline.
std::string with_deadline(const merge_plan& plan, std::string_view record,
                          std::int64_t deadline_ms) {
  record_message message{record};
  small_message_builder builder;
  builder.setRoot(message.as(plan.type));
  builder.getRoot<capnp::DynamicStruct>(plan.type).set(*plan.expiry_field, to_expiry(deadline_ms));
  return to_bytes(builder);
}

bool differ_only_in_expiry(const merge_plan& plan, std::string_view before,
                           std::string_view after) {
  if (!plan.expiry_field) return false;
  const auto renewed = with_deadline(plan, before, deadline_of(plan, after));
  return canonical_bytes(record_message{renewed}.as(plan.type)) ==
         canonical_bytes(record_message{after}.as(plan.type));
}

bool has_contributions(const cell& each) {
  return !each.contributions.empty();
}

bool is_zero(const field_increment& each) {
  return each.increment.amount == 0;
}

}  // namespace

bool has_expired(const merge_plan& plan, std::string_view record, std::int64_t now_ms) {
  return deadline_of(plan, record) <= now_ms;
}

single_value_record::single_value_record(const merge_plan& plan, const record_store& records,
                                         std::string_view key, std::int64_t now_ms)
    : plan_(plan),
      records_(records),
      now_ms_(now_ms),
      cells_(records.cells_of(key)),
      is_aligned_(cells_.items().size() == 1 && cells_.items().front().id.empty() &&
                  cells_.items().front().contributions.empty()),
      deadline_ms_(std::numeric_limits<std::int64_t>::min()),
      alive_at_ms_(never) {
  load_versions();
  choose_winner();

  // A record that was only ever incremented lives as long as its longest-lived contribution.
  if (!winner_ && renewals_.empty())
    for (const auto& each : cells_.items())
      for (const auto& contributed : each.contributions)
        deadline_ms_ = std::max(deadline_ms_, to_deadline(contributed.expires_at_ms));

  if (!is_expired()) drop_ended_contributions();
  is_deleted_ =
      !winner_ && !renewals_.empty() && std::ranges::none_of(cells_.items(), has_contributions);
}

/// Returns true if data with this deadline belongs to an earlier record with the same key.
bool single_value_record::has_ended(std::int64_t deadline_ms) const {
  return deadline_ms <= now_ms_ && deadline_ms < alive_at_ms_;
}

/// Fills renewals_ and versions_ from the cells.
void single_value_record::load_versions() {
  if (const auto* renewals = cells_.find(renewal_cell_id))
    for (const auto& each : renewals->siblings) renewals_.push_back(decode_renewal(each.value));
  const auto* values = cells_.find({});
  if (values == nullptr) return;

  for (const auto& each : values->siblings) {
    const auto writer = records_.info_of(each.tag);
    // A renewal overrides the version's own expiry time. Of concurrent
    // renewals, the latest time wins.
    std::optional<std::int64_t> deadline_ms;
    for (const auto& renewed : renewals_)
      if (std::ranges::count(renewed.versions, writer.id) > 0)
        deadline_ms = std::max(deadline_ms.value_or(renewed.deadline_ms), renewed.deadline_ms);
    if (!deadline_ms)
      deadline_ms = is_aligned_ ? deadline_of(plan_, each.value)
                                : deadline_of(plan_, std::string{each.value});
    versions_.push_back({writer.id, each.timestamp, writer.node, *deadline_ms, each.value});
  }
}

/// Sets winner_, deadline_ms_ and alive_at_ms_. If all versions and renewals have expired, the
/// newest version wins, and the record has expired.
void single_value_record::choose_winner() {
  // Find out whether any part is unexpired, and since when the current record is known to exist.
  bool is_alive = false;
  const auto count_if_alive = [&](std::int64_t deadline_ms, std::int64_t alive_at_ms) {
    if (deadline_ms <= now_ms_) return;
    is_alive = true;
    alive_at_ms_ = std::min(alive_at_ms_, alive_at_ms);
  };
  for (const auto& each : versions_) count_if_alive(each.deadline_ms, each.deadline_ms);
  for (const auto& each : renewals_) {
    count_if_alive(each.deadline_ms, each.alive_at_ms);
    deadline_ms_ = std::max(deadline_ms_, each.deadline_ms);
  }

  // Versions that expired before then belong to an earlier record. The newest other one wins.
  if (is_alive)
    std::erase_if(versions_, [&](const auto& each) { return has_ended(each.deadline_ms); });
  if (versions_.empty()) return;
  winner_ = *std::ranges::max_element(versions_, {}, [](const value_version& each) {
    return std::tuple{each.timestamp, each.node, each.id.origin};
  });
  deadline_ms_ = std::max(deadline_ms_, winner_->deadline_ms);
}

/// Removes the increments of earlier records. encode_edit() later cancels them on all replicas.
void single_value_record::drop_ended_contributions() {
  for (auto& each : cells_.items())
    std::erase_if(each.contributions, [&](const contribution& contributed) {
      if (!has_ended(to_deadline(contributed.expires_at_ms))) return false;
      ended_.push_back({each.id, {records_.info_of(contributed.tag).id.origin, contributed.total}});
      return true;
    });
  if (!ended_.empty()) cells_.drop_empty();
}

std::optional<std::string_view> single_value_record::view() const {
  if (!is_aligned_ || !winner_) return std::nullopt;
  return winner_->record;
}

std::string single_value_record::read() const {
  if (is_deleted_) {
    small_message_builder empty;
    auto root = empty.initRoot<capnp::DynamicStruct>(plan_.type);
    if (plan_.expiry_field) root.set(*plan_.expiry_field, 1);  // Long ago; 0 would mean never.
    return to_bytes(empty);
  }

  // The value is the winning version plus the increments. The copy also aligns the version.
  std::string record;
  if (winner_) {
    record = winner_->record;
    if (std::ranges::any_of(cells_.items(), has_contributions))
      record = apply_contributions(plan_, record, cells_);
  } else {
    record = apply_contributions(plan_, std::nullopt, cells_);
  }

  // The expiry time needs a correction if it comes from a renewal or from the increments.
  const bool has_own_deadline = renewals_.empty() && (winner_ || deadline_ms_ == never);
  if (!plan_.expiry_field || has_own_deadline) return record;
  return with_deadline(plan_, record, deadline_ms_);
}

bool single_value_record::is_awaiting_increments() const {
  const auto* renewals = cells_.find(renewal_cell_id);
  if (!plan_.is_counter_record || renewals == nullptr) return false;
  if (!is_expired() && !is_deleted_) return false;
  const bool has_waited_enough = deadline_ms_ <= now_ms_ - await_peers_ms_max;
  if (has_waited_enough) return false;

  // A replica that lacks a renewal increments without its expiry time, if the value is a number.
  const auto is_stable = [&](const sibling& each) { return records_.info_of(each.tag).is_stable; };
  return !std::ranges::all_of(renewals->siblings, is_stable) && holds_numbers(plan_, read());
}

bool single_value_record::is_awaiting_renewals(std::span<const peer_horizon> peers) const {
  if (is_deleted_ || !is_expired()) return false;

  // Find the earliest time at which a peer may have had the record.
  auto created_ms = never;
  for (const auto& each : versions_) created_ms = std::min(created_ms, each.timestamp.ms());
  for (const auto& each : renewals_) created_ms = std::min(created_ms, each.alive_at_ms);
  // An increment has no timestamp, but all peers have a stable one.
  for (const auto& each : cells_.items())
    for (const auto& contributed : each.contributions)
      if (records_.info_of(contributed.tag).is_stable) created_ms = 0;

  // A peer may have renewed the record if it had it, and has not been heard
  // since before the expiry.
  return std::ranges::any_of(peers, [&](const peer_horizon& peer) {
    return peer.synchronized_ms < deadline_ms_ && created_ms <= peer.shared_until_ms;
  });
}

std::optional<std::string> single_value_record::encode_edit(std::string_view after,
                                                            origin_id origin) const {
  // An edit of an expired record that sets another expiry time is the first write of a new record.
  const auto deadline_ms = deadline_of(plan_, after);
  const bool exists = !cells_.items().empty();
  const bool starts_record =
      !exists || is_deleted_ || (is_expired() && deadline_ms != deadline_ms_);
  const bool changes_expiry = deadline_ms != (starts_record ? never : deadline_ms_);

  // Try to express the edit as increments, as a renewal, or as both.
  std::optional<std::string> before;
  if (!starts_record) before = read();
  const auto dot_of = records_.tag_resolver();
  auto increments = plan_.is_counter_record
                        ? find_increments(plan_, {origin, before, after}, cells_, dot_of)
                        : std::nullopt;
  const bool only_zeros = increments && std::ranges::all_of(*increments, is_zero);
  const bool only_renews = before && (increments ? only_zeros && changes_expiry
                                                 : differ_only_in_expiry(plan_, *before, after));
  if (!increments && !only_renews) return std::nullopt;

  // A new record replaces all remains of the old one. In any case, cancel the ended increments.
  auto delta = exists && starts_record ? cells_.make_reset_delta(dot_of) : cell_delta{};
  for (const auto& each : ended_)
    delta.change_for(each.cell_id).observed_totals.push_back(each.observed);

  if (!only_renews) {
    for (auto& each : *increments) {
      // Increments of 0 are kept only if there is no other, because they make the record exist.
      if (is_zero(each) && !only_zeros) continue;
      auto& change = delta.change_for(each.cell_id);
      each.increment.expires_at_ms = to_expiry(deadline_ms);
      change.increment = each.increment;
      if (const auto* counter = cells_.find(each.cell_id); counter != nullptr && !starts_record)
        compact_counter(*counter, records_, change);
    }
  }

  std::string renewed;  // The delta points into these bytes until it is encoded.
  if (only_renews || changes_expiry) {
    renewed = make_renewal(deadline_ms, starts_record);
    delta.change_for(renewal_cell_id) = {renewal_cell_id, true, {}, renewed};
  }

  std::string bytes;
  delta.encode(bytes);
  return bytes;
}

/// Returns an encoded renewal of all current versions. Any of them can become the winner if a
/// concurrent delete has seen only the others.
std::string single_value_record::make_renewal(std::int64_t deadline_ms, bool starts_record) const {
  if (starts_record) return encode_renewal({deadline_ms, now_ms_});
  renewal renewed{deadline_ms, std::min(now_ms_, alive_at_ms_)};
  for (const auto& each : versions_) renewed.versions.push_back(each.id);
  return encode_renewal(renewed);
}

}  // namespace understudy::crdt

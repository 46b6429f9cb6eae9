// The constructor resolves the record once, and the other functions use its result:
//
// 1. load_versions() decodes the renewals, and gives each version of the value its deadline.
// 2. choose_winner() drops the versions of earlier records, and picks the newest of the others.
// 3. drop_ended_contributions() drops the increments of earlier records.
//
// Why earlier records matter: node a increments a counter to 5, which expires at 10:00. Node b has
// not received these increments. At 10:05, it increments the same key and sets a new expiry time.
// After the merge, the counter must read 1, not 6. The new record is known to be alive at 10:05, so
// all data that expired before then has *ended*.
//
// A *deadline* is an expiry time in which the maximum, instead of 0, means never, so that deadlines
// compare in the natural way. A *contribution* is the sum of one writer's increments. A write is
// *stable* once every replica has applied it.
#include "actors/replication/multi_writer/crdt/single_value_record.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/counters/counter_compaction.hpp"
#include "actors/replication/multi_writer/crdt/counters/counter_record.hpp"
#include "actors/replication/multi_writer/crdt/lww_fields.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace understudy::crdt {
namespace {

/// The deadline of a record that does not expire.
constexpr std::int64_t never = std::numeric_limits<std::int64_t>::max();
/// Bounds the memory that expired counters occupy while a node is unreachable.
constexpr std::int64_t await_peers_ms_max = 60 * 60 * 1000;

std::int64_t to_deadline(std::int64_t expires_at_ms) {
  return expires_at_ms == 0 ? never : expires_at_ms;
}

std::int64_t to_expiry(std::int64_t deadline_ms) {
  return deadline_ms == never ? 0 : deadline_ms;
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

/// Returns true if the serialized records `before` and `after` are equal, except for their expiry.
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

std::int64_t deadline_of(const merge_plan& plan, std::string_view record) {
  if (!plan.expiry_field) return never;
  record_message message{record};
  return to_deadline(message.as(plan.type).get(*plan.expiry_field).as<std::int64_t>());
}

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
  // The deadline starts at the minimum and only rises. `alive_at_ms_` only falls.
  load_versions();
  choose_winner();

  // A record that was only ever incremented has no version to take the deadline from. It lives as
  // long as its longest-lived contribution.
  if (!winner_ && renewals_.empty())
    for (const auto& each : cells_.items())
      for (const auto& contributed : each.contributions)
        deadline_ms_ = std::max(deadline_ms_, to_deadline(contributed.expires_at_ms));

  if (!is_expired()) drop_ended_contributions();

  // A delete removes the versions and the increments, but not a renewal that it had not seen.
  is_deleted_ =
      !winner_ && !renewals_.empty() && std::ranges::none_of(cells_.items(), has_contributions);
}

/// Returns true if data with this deadline belongs to an earlier record with the same key: it has
/// expired, and did so before the current record was known to be alive.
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

    // A renewal that names this version overrides its expiry time. Of several such renewals, which
    // are concurrent, the latest time wins.
    std::optional<std::int64_t> deadline_ms;
    for (const auto& renewed : renewals_)
      if (std::ranges::count(renewed.versions, writer.id) > 0)
        deadline_ms = std::max(deadline_ms.value_or(renewed.deadline_ms), renewed.deadline_ms);
    // Without a renewal, the version's own time applies. Reading it needs aligned bytes, and a copy
    // into a string provides them.
    if (!deadline_ms)
      deadline_ms = is_aligned_ ? deadline_of(plan_, each.value)
                                : deadline_of(plan_, std::string{each.value});
    versions_.push_back({writer.id, each.timestamp, writer.node, *deadline_ms, each.value});
  }
}

/// Sets winner_, deadline_ms_ and alive_at_ms_. If all versions and renewals have expired, the
/// newest version wins, and the record has expired.
void single_value_record::choose_winner() {
  // First find out whether any part is unexpired, and the earliest time at which such a part shows
  // the record to be alive. A renewal states that time. A version proves only its own deadline.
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

  // If a part is unexpired, the versions that expired before that time belong to an earlier record.
  // Among the others, the last write wins.
  if (is_alive)
    std::erase_if(versions_, [&](const auto& each) { return has_ended(each.deadline_ms); });
  if (versions_.empty()) return;
  winner_ = *std::ranges::max_element(versions_, {}, [](const value_version& each) {
    return std::tuple{each.timestamp, each.node, each.id.origin};
  });
  deadline_ms_ = std::max(deadline_ms_, winner_->deadline_ms);
}

/// Moves the increments of earlier records from cells_ to ended_. This hides them only from this
/// read. The next encode_edit() cancels them on all replicas.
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
  // A deleted record reads as empty and expired, so that the expiry sweep erases its renewals.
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

  // Wait until every replica has the renewals. A replica that lacks one does not know the expiry
  // time, and its increments would never expire. Only a value that is a number can be incremented.
  const auto is_stable = [&](const sibling& each) { return records_.info_of(each.tag).is_stable; };
  return !std::ranges::all_of(renewals->siblings, is_stable) && holds_numbers(plan_, read());
}

bool single_value_record::is_awaiting_renewals(std::span<const peer_horizon> peers) const {
  if (is_deleted_ || !is_expired()) return false;

  // Find the earliest time at which a peer may have had the record.
  auto created_ms = never;
  for (const auto& each : versions_) created_ms = std::min(created_ms, each.timestamp.ms());
  for (const auto& each : renewals_) created_ms = std::min(created_ms, each.alive_at_ms);
  // An increment has no timestamp. But a stable increment has reached every peer, so any peer may
  // have had the record, which the time 0 expresses.
  for (const auto& each : cells_.items())
    for (const auto& contributed : each.contributions)
      if (records_.info_of(contributed.tag).is_stable) created_ms = 0;

  // A peer may have renewed the record if two things hold: this replica may lack renewals that the
  // peer made before the expiry, and the record is old enough to have reached the peer.
  return std::ranges::any_of(peers, [&](const peer_horizon& peer) {
    return peer.synchronized_ms < deadline_ms_ && created_ms <= peer.shared_until_ms;
  });
}

/// An increment or a renewal merges with concurrent writes, whereas a new version competes with
/// them. The edit therefore becomes a delta whenever possible:
///
/// | the edit changes           | the delta holds                                  |
/// |----------------------------|--------------------------------------------------|
/// | counters                   | increments                                       |
/// | the expiry time            | a renewal                                        |
/// | counters and expiry time   | both                                             |
/// | anything else              | no delta: the caller stores a new version        |
///
/// If the edit starts a new record, the delta also resets what is left of the old one.
std::optional<std::string> single_value_record::encode_edit(std::string_view after,
                                                            origin_id origin) const {
  // 1. Does the edit start a new record? It does if there is none, or if it gives an expired record
  // another expiry time. A new record starts without an expiry time.
  const auto deadline_ms = deadline_of(plan_, after);
  const bool exists = !cells_.items().empty();
  const bool starts_record =
      !exists || is_deleted_ || (is_expired() && deadline_ms != deadline_ms_);
  const bool changes_expiry = deadline_ms != (starts_record ? never : deadline_ms_);

  // 2. Can the edit be expressed as increments, as a renewal, or as both? An edit of counters that
  // adds 0 to each and changes the expiry time is only a renewal.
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

  // 3. Remove the remains of earlier records: all cells if a new record starts, and in any case the
  // increments that have ended.
  auto delta = exists && starts_record ? cells_.make_reset_delta(dot_of) : cell_delta{};
  for (const auto& each : ended_)
    delta.change_for(each.cell_id).observed_totals.push_back(each.observed);

  // 4. Add the increments. Each carries the expiry time, in case it survives a concurrent delete.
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

  // 5. Add the renewal, which replaces the renewals that this replica has seen.
  std::string renewed;  // The delta points into these bytes until it is encoded.
  if (only_renews || changes_expiry) {
    renewed = make_renewal(deadline_ms, starts_record);
    delta.change_for(renewal_cell_id) = {.id = renewal_cell_id, .resets = true, .value = renewed};
  }

  std::string bytes;
  delta.encode(bytes);
  return bytes;
}

/// Returns an encoded renewal that names all current versions, not only the winner. A concurrent
/// delete may have seen only the winner, and one of the other versions then takes its place.
std::string single_value_record::make_renewal(std::int64_t deadline_ms, bool starts_record) const {
  if (starts_record) return encode_renewal({deadline_ms, now_ms_});
  renewal renewed{deadline_ms, std::min(now_ms_, alive_at_ms_)};
  for (const auto& each : versions_) renewed.versions.push_back(each.id);
  return encode_renewal(renewed);
}

}  // namespace understudy::crdt

// The first half of this file serves the handler's reads, which see the buffered writes first and
// the stored records second. The second half, from changes() on, turns the buffered writes into the
// changes of a log entry.
//
// A stored record has one of three forms, and resolve() makes one value of each:
// - single: the only version, as it is.
// - siblings: concurrent versions. The newest wins, unless the service has a merge function.
// - cells: parts that merge independently. They are either the record's fields (crdt_codec.hpp), or
//   one value with its increments and renewals (single_value_record.hpp).
#include "actors/replication/multi_writer/crdt/request_view.hpp"

#include <understudy/service.hpp>

#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"
#include "actors/replication/multi_writer/crdt/materialize.hpp"
#include "actors/replication/multi_writer/crdt/single_value_record.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <limits>

namespace understudy::crdt {
namespace {

/// Returns an 8-byte aligned copy of `bytes`, because handlers require the same alignment as for
/// stored records.
record_bytes aligned_copy(const std::string& bytes) {
  auto buffer = std::make_unique_for_overwrite<char[]>(std::max<std::size_t>(bytes.size(), 1));
  bytes.copy(buffer.get(), bytes.size());
  return {std::move(buffer), bytes.size()};
}

/// Returns true if single_value_record can read the records of this plan.
bool is_single_value(const merge_plan* plan) {
  return plan != nullptr && (plan->is_counter_record || plan->expiry_field);
}

/// Returns an encoded delta that resets all cells of a record. If `is_put` is true, the delta also
/// stores `value` as the whole record.
std::string encode_overwrite_delta(std::string_view value, bool is_put, const cell_map& current,
                                   const cell_map::tag_resolver& dot_of) {
  auto resets = current.make_reset_delta(dot_of);
  // The empty id sorts first, and the changes must stay sorted.
  if (is_put) {
    const cell_change whole_record{.id = {}, .resets = true, .value = value};
    resets.changes.insert(resets.changes.begin(), whole_record);
  }
  std::string bytes;
  resets.encode(bytes);
  return bytes;
}

}  // namespace

const merge_plans& request_view::no_plans() {
  static const auto& none = *new merge_plans{};
  return none;
}

void request_view::reset() {
  reset_flags();
  write_set_.reset();
  if (!read_bases_.empty()) read_bases_.clear();
  retained_.clear();
}

request_view::resolved_record request_view::resolve(std::string_view key,
                                                    record_store::winner found) const {
  if (found.form == record_form::single) return {std::move(found.value), {found.id}};
  if (found.form == record_form::cells) return resolve_cells(key);
  return resolve_siblings(key, std::move(found));
}

request_view::resolved_record request_view::resolve_cells(std::string_view key) const {
  const auto* plan = plans_.find(key);
  if (plan == nullptr || (!plan->uses_cells && !is_single_value(plan)))
    throw rejected{
        "the record was written with merge annotations, but this program's schema has none; "
        "restore the annotations"};

  // The record is either assembled from its fields, or is one value with increments and renewals.
  // The caller gets a copy, because the next read may evict the assembled record from the cache.
  if (plan->uses_cells)
    return {aligned_copy(read_materialized(*plan, records_, key)->bytes),
            {.id = {}, .saw_all_siblings = true}};
  const single_value_record record{*plan, records_, key, now_ms()};
  if (record.is_deleted()) return {std::nullopt, {}};
  if (const auto stored = record.view()) return {*stored, {record.version_id()}};
  return {aligned_copy(record.read()), {record.version_id()}};
}

request_view::resolved_record request_view::resolve_siblings(std::string_view key,
                                                             record_store::winner found) const {
  const auto* plan = plans_.find(key);
  // Without a merge function or an expiry time, the last write wins.
  if (plan == nullptr || (!plan->custom_merge && !plan->expiry_field))
    return {std::move(found.value), {found.id}};
  if (!plan->custom_merge) return resolve_cells(key);

  // The siblings are views of the stored record, and are 8-byte aligned.
  const auto record_cells = records_.cells_of(key);
  std::vector<std::string_view> values;
  for (const auto& each : record_cells.items().front().siblings) values.push_back(each.value);
  return {aligned_copy(plan->custom_merge(key, values)),
          {.id = found.id, .saw_all_siblings = true}};
}

record_bytes request_view::get(std::string_view key) {
  // A request reads its own writes.
  if (const auto* buffered = write_set_.find(key)) {
    if (buffered->kind != understudy::change_kind::put) return std::nullopt;
    return std::string_view{buffered->value};
  }
  if (write_set_.is_cleared()) return std::nullopt;

  // A later write must name the version that was read. For a record with one version, make_change()
  // can look that up. For any other record, it depends on how the read was resolved, so note it.
  auto found = records_.get(key);
  if (found.form == record_form::single) return std::move(found.value);
  auto resolved = resolve(key, std::move(found));
  read_bases_.try_emplace(std::string{key}, resolved.base);
  return std::move(resolved.value);
}

std::vector<record_bytes> request_view::siblings(std::string_view key) {
  const bool has_siblings = plans_.exposes_siblings() && write_set_.find(key) == nullptr &&
                            !write_set_.is_cleared() &&
                            records_.get(key).form == record_form::siblings;
  if (!has_siblings) return record_view::siblings(key);

  // A write that follows is based on all siblings, so none of them counts as lost.
  const auto found = records_.siblings_of(key);
  read_bases_.insert_or_assign(std::string{key},
                               read_base{.id = found.front().id, .saw_all_siblings = true});
  std::vector<record_bytes> siblings;
  for (const auto& each : found) siblings.push_back(aligned_copy(each.value));
  return siblings;
}

status request_view::check_siblings_were_read() const {
  if (!plans_.exposes_siblings()) return done{};
  for (const auto& [key, base] : read_bases_) {
    const auto* plan = base.saw_all_siblings ? nullptr : plans_.find(key);
    if (plan == nullptr || !plan->needs_siblings) continue;
    if (records_.get(key).form != record_form::siblings) continue;
    return failure{errc::invalid_input,
                   fmt::format("a record of the type {0} has concurrent versions, but the handler "
                               "has read only the newest; call siblings() on the record, or accept "
                               "the loss of the others with last_write_wins<{0}>() on the service",
                               plan->type.getShortDisplayName().cStr())};
  }
  return done{};
}

void request_view::erase(std::string_view key) {
  // An erase of a record that does not exist is no change, and needs no log entry.
  const auto* buffered = write_set_.find(key);
  const bool exists = buffered != nullptr ? buffered->kind == understudy::change_kind::put
                                          : !write_set_.is_cleared() && records_.contains(key);
  if (exists) write_set_.erase(key);
}

std::uint64_t request_view::size() {
  auto count = write_set_.is_cleared() ? 0 : records_.size();
  write_set_.for_each_latest([&](const request_changes::value_type& each) {
    const bool existed = !write_set_.is_cleared() && records_.contains(each.key);
    const bool exists = each.kind == understudy::change_kind::put;
    if (exists && !existed) ++count;
    if (existed && !exists) --count;
  });
  return count;
}

std::uint32_t request_view::scan(std::uint32_t first_slot, scan_budget& budget,
                                 const record_callback& visit) {
  // First the stored records that the request has not changed.
  std::uint32_t next = 0;
  if (!write_set_.is_cleared())
    next = records_.scan(first_slot, budget, [&](std::string_view key, record_store::winner found) {
      if (write_set_.find(key) != nullptr) return;
      const auto* plan = found.form == record_form::siblings ? plans_.find(key) : nullptr;
      if (plan != nullptr && !budget.reads_value_of(key)) {
        if (plan->custom_merge && found.value) return visit(key, *found.value);
      } else if (plan != nullptr && plan->needs_siblings) {
        // The handler sees only the newest version, as after get(). See check_siblings_were_read().
        read_bases_.try_emplace(std::string{key}, read_base{found.id});
      }
      visit_stored(key, std::move(found), visit);
    });

  // Then the request's own writes, as far as they fall into the slots that were scanned.
  write_set_.for_each_latest([&](const request_changes::value_type& each) {
    const auto slot = state::slot_of(each.key);
    const bool is_scanned = slot >= first_slot && (next == 0 || slot < next);
    if (each.kind == understudy::change_kind::put && is_scanned) visit(each.key, each.value);
  });
  return next;
}

/// Calls `visit` with a stored record, unless the record has expired and must not be erased yet.
/// The expiry sweep erases what a scan shows it. A peer may meanwhile have renewed or incremented
/// the record, so the scan hides the record until such writes would have arrived.
void request_view::visit_stored(std::string_view key, record_store::winner found,
                                const record_callback& visit) const {
  const bool has_cells = found.form == record_form::cells;
  const auto* plan = has_cells || !renewing_peers_.empty() ? plans_.find(key) : nullptr;

  // A value with increments or renewals may be waiting for more of either.
  if (has_cells && is_single_value(plan)) {
    const single_value_record record{*plan, records_, key, now_ms()};
    if (!record.is_awaiting_increments() && !record.is_awaiting_renewals(renewing_peers_))
      visit(key, record.read());
    return;
  }

  // Any other record can wait only for a first renewal, and only once it has expired.
  const auto value = resolve(key, std::move(found)).value;
  if (is_single_value(plan) && has_expired(*plan, *value, now_ms())) {
    const single_value_record record{*plan, records_, key, now_ms()};
    if (record.is_awaiting_renewals(renewing_peers_)) return;
  }
  visit(key, *value);
}

std::uint64_t request_view::revision(std::string_view key) {
  if (write_set_.is_cleared() || write_set_.find(key) != nullptr) return 0;

  // The revision is a hash of the entries that wrote the record. The low bit keeps it from being 0.
  // Each form has its own seed, and an absent key a third one.
  constexpr std::uint64_t version_seed = 1;
  constexpr std::uint64_t cells_seed = 3;
  const auto found = records_.get(key);
  if (found.form == record_form::cells) {
    std::uint64_t hash = 0;  // A sum, so that the order of the tags does not matter.
    auto record_cells = records_.cells_of(key);
    record_cells.for_each_tag([&, id = records_.tag_resolver()](std::uint64_t tag) {
      hash += hash_combine(cells_seed, id(tag));
    });
    return hash | 1;
  }
  if (!found.id.none()) return hash_combine(version_seed, found.id) | 1;
  return records_.revision_of_absent(key);
}

std::size_t request_view::bytes() const {
  auto total = write_set_.bytes();
  if (!write_set_.is_cleared()) return total;

  // A clear also writes a reset for each counter, which may be far larger than the request.
  std::vector<change> resets;
  append_counter_resets(resets);
  for (const auto& each : resets) total += each.key.size() + each.value.size();
  return total;
}

bool request_view::adds_data() const {
  return write_set_.adds_data([this](std::string_view key) -> std::optional<std::size_t> {
    try {
      if (const auto stored = resolve(key).value) return stored->size();
    } catch (...) {  // The merge has failed, so the size is unknown. Count the record as new.
    }
    return std::nullopt;
  });
}

bool request_view::writes_to_slot_above(std::size_t bytes) const {
  return std::ranges::any_of(write_set_.all(), [&](const request_changes::value_type& each) {
    return each.kind == understudy::change_kind::put && records_.large_slot_bytes(each.key) > bytes;
  });
}

// -- From the buffered writes to the changes of a log entry

std::vector<change> request_view::changes(const dot& entry_id, std::vector<change> reusable) const
    try {
  auto result = std::move(reusable);
  result.clear();

  // A clear comes first, because the write set's latest changes all follow it.
  if (write_set_.is_cleared()) {
    append_counter_resets(result);
    result.push_back({change_kind::clear, {}, {}, {}});
  }
  for (const auto& each : write_set_.all())
    if (write_set_.is_latest(each)) result.push_back(make_change(each, entry_id));
  return result;
} catch (const kj::Exception& e) {
  throw rejected{std::string{"a record does not match its schema: "} + e.getDescription().cStr()};
}

/// Appends an explicit reset for each record that has counter contributions. A `clear` change alone
/// cannot reset counters, because a reset must include the observed totals.
void request_view::append_counter_resets(std::vector<change>& out) const {
  scan_budget unlimited{std::numeric_limits<std::size_t>::max()};
  records_.scan(0, unlimited, [&](std::string_view key, const record_store::winner& found) {
    if (found.form != record_form::cells) return;
    const auto resets = records_.cells_of(key).make_reset_delta(records_.tag_resolver());
    if (resets.changes.empty()) return;
    std::string bytes;
    resets.encode(bytes);
    out.push_back({change_kind::merge, retain(std::string{key}), retain(std::move(bytes)), {}});
  });
}

/// Returns the id of the version that a write replaces if the handler has not read the record.
dot request_view::base_of_blind_write(std::string_view key,
                                      const record_store::winner& found) const {
  const auto* plan = found.form == record_form::cells ? plans_.find(key) : nullptr;
  if (!is_single_value(plan)) return found.id;
  return single_value_record{*plan, records_, key, now_ms()}.version_id();
}

/// Turns a buffered write into a change of a log entry. The three cases are in the order below: a
/// delta that the merge rules compute, a plain put or erase, and a delta that replaces all cells.
change request_view::make_change(const request_changes::value_type& buffered,
                                 const dot& entry_id) const {
  // Merge rules may turn the write into operations on the record's cells.
  if (auto merge = make_delta(buffered, entry_id))
    return {change_kind::merge, buffered.key, retain(std::move(*merge)), {}};

  // Otherwise the write replaces the whole record, and names the version that it is based on.
  const bool is_put = buffered.kind == understudy::change_kind::put;
  const auto found = records_.get(buffered.key);
  const auto recorded_base = read_bases_.find(buffered.key);
  const auto base = recorded_base == read_bases_.end()
                        ? read_base{base_of_blind_write(buffered.key, found)}
                        : recorded_base->second;
  if (found.form != record_form::cells)
    return {is_put ? change_kind::put : change_kind::erase, buffered.key, buffered.value, base.id,
            base.saw_all_siblings};

  // A plain put or erase would leave the increments in place, so only a delta can replace cells.
  auto delta = encode_overwrite_delta(buffered.value, is_put, records_.cells_of(buffered.key),
                                      records_.tag_resolver());
  return {change_kind::merge, buffered.key, retain(std::move(delta)), base.id,
          base.saw_all_siblings};
}

/// Returns the encoded cell delta for a buffered write, or nullopt if the record is written or
/// erased as a single value.
std::optional<std::string> request_view::make_delta(const request_changes::value_type& buffered,
                                                    const dot& entry_id) const {
  const auto* plan = plans_.find(buffered.key);
  const bool is_put = buffered.kind == understudy::change_kind::put;
  const bool is_update = is_put && !buffered.overwrites;
  if (plan == nullptr) return std::nullopt;

  // A single value needs a delta only for an increment or a renewal.
  if (!plan->uses_cells) {
    // A merge function or a handler that asks for siblings needs each write as a whole version.
    const bool renews = plan->expiry_field && !plan->custom_merge && !plans_.exposes_siblings();
    if (!is_update || !(plan->is_counter_record || renews)) return std::nullopt;
    return single_value_record{*plan, records_, buffered.key, now_ms()}.encode_edit(
        buffered.value, entry_id.origin);
  }

  // A record of cells always needs a delta: the difference between what the handler read and wrote.
  record_write write{entry_id.origin, std::nullopt, std::nullopt, buffered.overwrites};
  const auto found = records_.get(buffered.key);
  materialized_ptr assembled;
  if (is_update && found.form == record_form::cells) {
    assembled = read_materialized(*plan, records_, buffered.key);
    write.before = assembled->bytes;
    write.has_unsplit_counters = assembled->has_unsplit_counters;
  } else if (is_update && found.value) {
    write.before = *found.value;  // The newest version of a record that is still stored whole.
  }
  if (is_put) write.after = buffered.value;
  return encode_delta(*plan, write, records_.open_cells(buffered.key), records_);
}

}  // namespace understudy::crdt

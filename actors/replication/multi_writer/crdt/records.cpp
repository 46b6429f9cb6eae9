// The records change in two ways, one for each half of this file:
//
// 1. Log entries. apply() checks that an entry is new and that its dependencies are here. Each
//    change then removes the versions that its writer had seen, and a put adds its own version.
// 2. Snapshot chunks. write_chunk() encodes a range of hash slots. merge_chunk() combines such a
//    range with the local records: a version survives unless the other side has seen and dropped
//    it.
//
// Chunks arrive one by one, so for a while some slots are newer than others, and the store is not
// *consistent*. Each slot then remembers which entries its chunks have covered (slot_covers()), so
// that such an entry is not applied to the slot a second time.
#include "actors/replication/multi_writer/crdt/records.hpp"

#include "actors/replication/multi_writer/crdt/renewal.hpp"
#include "actors/replication/multi_writer/crdt/varint.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <algorithm>
#include <limits>
#include <span>

namespace understudy::crdt {
namespace {

/// Returns the kind of conflict that `record_change` has run into. `has_sibling` is true if a
/// concurrent version survives. Otherwise the version that the change read is gone: either through
/// a clear that the change has not seen (`unseen_clear`), or through an erase.
conflict_kind classify_conflict(const change& record_change, bool has_sibling, bool unseen_clear) {
  if (record_change.kind == change_kind::clear) return conflict_kind::cleared_updated;
  if (!has_sibling && unseen_clear) return conflict_kind::cleared_updated;
  if (record_change.kind == change_kind::erase || !has_sibling)
    return conflict_kind::erased_updated;
  return record_change.base.none() ? conflict_kind::created_both : conflict_kind::updated_both;
}

/// Returns true if a write stores a version that is built on an earlier one, although `before` has
/// no version left. A concurrent erase has then removed that earlier version.
bool undoes_erase(const change& record_change, const cell_delta* delta, const cell_map& before) {
  if (before.newest_version({}) != nullptr || before.newest_version(lww_cell_id) != nullptr)
    return false;
  if (delta == nullptr) return record_change.kind == change_kind::put && !record_change.base.none();
  const bool stores_whole_record = !delta->changes.empty() && delta->changes.front().id.empty() &&
                                   delta->changes.front().value.has_value();
  return stores_whole_record ? !record_change.base.none() : repeats_fields(*delta);
}

/// Returns the sorted ids of the cells that `delta` changes, and of those that show its conflicts.
/// Returns nullopt if that may be any cell, because the change concerns the whole record.
std::optional<std::vector<std::string>> cells_concerned_by(const cell_delta* delta) {
  if (delta == nullptr || delta->resets_all) return std::nullopt;
  std::vector<std::string> ids;
  ids.reserve(3 + delta->changes.size());
  for (const auto id : {whole_record_cell_id, renewal_cell_id, lww_cell_id}) ids.emplace_back(id);
  for (const auto& each : delta->changes) {
    if (each.id == whole_record_cell_id) return std::nullopt;
    ids.emplace_back(each.id);

    // An element is removed only if both its cell and its fallback end up empty.
    if (!each.resets || each.value) continue;
    const auto element = without_fallback_prefix(each.id);
    ids.emplace_back(element);
    ids.push_back(fallback_id(element));
  }
  std::ranges::sort(ids);
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  return ids;
}

/// Bounds the memory of record_store::removals_ while a node is unreachable.
constexpr std::size_t removals_max = 100'000;

std::size_t hash_of_cell(std::string_view key, std::string_view id) {
  const std::hash<std::string_view> hash;
  return 31 * hash(key) + hash(without_fallback_prefix(id));
}

constexpr char chunk_format_version = 1;

struct chunk_origin {
  dot last_dot;
  std::string_view node;
};

void put_dot(const dot& id, std::string& out) {
  put_fixed64(id.origin.value, out);
  put_varint(id.number, out);
}
dot read_dot(varint_reader& in) {
  const origin_id origin{in.fixed64()};
  return {origin, in.varint()};
}

}  // namespace

// -- reading

record_store::winner record_store::winner_of(const sibling_store::record_summary& found) const {
  if (found.form == record_form::cells) return {std::nullopt, {}, found.form};
  return {found.newest.value, siblings_.dot_of(found.newest.tag), found.form};
}

record_store::winner record_store::get(std::string_view key) const {
  const auto found = siblings_.find(key);
  if (!found) return {std::nullopt, {}};
  return winner_of(*found);
}

std::vector<version> record_store::siblings_of(std::string_view key) const {
  std::vector<version> versions;
  if (get(key).form == record_form::cells) return versions;
  std::vector<sibling> found;
  siblings_.read(key, found);
  for (const auto& each : found)
    versions.push_back({siblings_.dot_of(each.tag), each.timestamp,
                        siblings_.writer_of(each.tag).node, std::string{each.value}});
  return versions;
}

std::string record_store::fingerprint(std::string_view key) const {
  // Tags differ between replicas, so each is written as the node, origin and number that it means.
  std::string text;
  const auto add = [&](std::uint64_t tag, std::uint64_t number, std::string_view value) {
    const auto& writer = siblings_.writer_of(tag);
    put_text(writer.node, text);
    for (const auto each : {writer.origin.value, siblings_.dot_of(tag).number, number})
      put_fixed64(each, text);
    put_text(value, text);
  };

  auto record_cells = siblings_.read_cells(key);
  for (auto& each : record_cells.items()) {
    put_text(each.id, text);
    for (const auto& version : each.siblings)
      add(version.tag, version.timestamp.value, version.value);

    // The contributions are stored in the order of their arrival, which differs too.
    std::ranges::sort(each.contributions, {}, [&](const contribution& contributed) {
      return siblings_.dot_of(contributed.tag);
    });
    for (const auto& contributed : each.contributions)
      add(contributed.tag, static_cast<std::uint64_t>(contributed.net_value()),
          std::to_string(contributed.expires_at_ms));
  }
  return text;
}

// -- applying log entries

result<apply_outcome> record_store::apply(const entry& incoming, std::vector<conflict>* conflicts) {
  const auto& id = incoming.id;
  const bool is_valid_id = !id.none() && !id.origin.none() && id.number <= dot_number_max;
  if (!is_valid_id || incoming.context[id.origin] != id.number - 1)
    return failure{errc::corrupted, "entry has an invalid origin or sequence number"};

  if (applied_.covers(incoming.id)) return apply_outcome::duplicate;

  // Causal delivery: the entry waits for everything that its writer had seen, including the base
  // vector against which its context is encoded. If that base vector was applied here and has been
  // evicted since, it will never come back, so waiting would be useless.
  if (!incoming.missing_base.none() && applied_.covers(incoming.missing_base))
    return failure{errc::corrupted, "entry refers to a base vector that this replica has evicted"};
  const bool dependencies_applied = applied_.covers(incoming.context);
  if (!incoming.missing_base.none() || !dependencies_applied)
    return apply_outcome::missing_dependencies;
  return apply_changes(incoming, incoming.context.covers(applied_), conflicts);
}

/// Applies an entry that is new and whose causal dependencies are applied. `context_covers_all` is
/// true if the entry has observed every applied entry, so that no write is concurrent.
result<apply_outcome> record_store::apply_changes(const entry& incoming, bool context_covers_all,
                                                  std::vector<conflict>* conflicts) {
  // Everything that can fail comes first, so that a rejected entry changes no record.
  if (auto decoded = decode_merges(incoming); !decoded) return decoded.error();
  const auto tag = siblings_.make_tag(incoming.id, incoming.node);
  if (!tag)
    return failure{errc::corrupted, "entry from node " + std::string{incoming.node} +
                                        " uses an origin that belongs to another node, or the "
                                        "partition has reached the limit of origins"};

  const bool no_concurrent_writes = is_consistent() && context_covers_all;
  const auto conflicts_before = conflicts == nullptr ? 0 : conflicts->size();
  auto next_delta = deltas_.begin();
  for (const auto& each : incoming.changes) {
    if (each.kind == change_kind::base_vector) continue;  // Changes no record.
    if (each.kind == change_kind::merge) {
      apply_to_cells(incoming, each, &*next_delta, *tag, conflicts);
      ++next_delta;
    } else if (each.kind == change_kind::clear) {
      apply_clear(incoming, no_concurrent_writes, conflicts);
    } else if (no_concurrent_writes && each.kind == change_kind::put) {
      // The fast path: the put replaces all versions, so the old record need not be read.
      siblings_.write(each.key, {incoming.timestamp, *tag, each.value});
    } else {
      change_value(incoming, each, *tag, conflicts);
    }
  }
  applied_.advance_to(incoming.id);
  reset_log_.on_entry_applied(incoming);

  // An entry that has not seen the stable entries may conflict with writes that seemed decided.
  const bool has_conflicts = conflicts != nullptr && conflicts->size() > conflicts_before;
  if (has_conflicts && !incoming.context.covers(stable_))
    for (auto& each : std::span{*conflicts}.subspan(conflicts_before)) each.is_late = true;

  if (incoming.is_base_vector()) add_base_vector(incoming);
  latest_timestamp_ = std::max(latest_timestamp_, incoming.timestamp);
  if (!is_consistent()) finish_merge_if_complete();
  return apply_outcome::applied;
}

/// Within a batch, the entries of one origin share their node and base vector, and the last entry
/// has the largest context. Checking the last entry is therefore enough.
bool record_store::can_apply_rest(std::span<const entry> batch) const {
  const auto is_merge = [](const change& record_change) {
    return record_change.kind == change_kind::merge;
  };

  // The entries must be consecutive. A merge could be malformed, which only decoding would show.
  auto id = batch.front().id;
  if (!is_consistent()) return false;
  for (const auto& each : batch.subspan(1)) {
    ++id.number;
    if (each.id != id || std::ranges::any_of(each.changes, is_merge)) return false;
  }

  auto projected = applied_;
  projected.advance_to(id);
  return projected.covers(batch.back().context);
}

/// Decodes all cell changes before any record is modified, so that a malformed entry has no effect.
status record_store::decode_merges(const entry& incoming) {
  deltas_.clear();
  for (const auto& each : incoming.changes) {
    if (each.kind != change_kind::merge) continue;
    auto decoded = cell_delta::decode(each.value);
    if (!decoded) return failure{errc::corrupted, "entry contains a malformed cell delta"};
    deltas_.push_back(std::move(*decoded));
  }
  return done{};
}

/// Applies a change to a record of cells. `delta` is null for a put or an erase of the whole
/// record.
void record_store::apply_to_cells(const entry& writer_entry, const change& record_change,
                                  const cell_delta* delta, std::uint64_t tag,
                                  std::vector<conflict>* conflicts) {
  // A snapshot chunk that is ahead of the log may already contain this change.
  if (!is_consistent() && slot_covers(record_change.key, writer_entry.id)) return;

  // A record may have many cells, so work only on those that the change concerns.
  const bool has_cells = get(record_change.key).form == record_form::cells;
  const auto ids = has_cells ? cells_concerned_by(delta) : std::nullopt;
  const auto read_cells = [&] {
    return ids ? open_cells(record_change.key).select(*ids) : cells_of(record_change.key);
  };
  auto record_cells = read_cells();
  if (conflicts != nullptr && is_consistent() && undoes_erase(record_change, delta, record_cells))
    conflicts->push_back({.kind = conflict_kind::erased_updated,
                          .key = std::string{record_change.key},
                          .incoming = writer_entry.id,
                          .existing = {}});

  if (delta != nullptr) {
    record_cells.apply(*delta, writer_entry, tag, tag_resolver());
    record_resets(writer_entry, record_change.key, *delta);
    record_removals(writer_entry, record_change.key, *delta, record_cells);
  } else {
    record_cells.remove_superseded(writer_entry, tag_resolver());
    if (record_change.kind == change_kind::put)
      record_cells.get_or_insert({}).siblings.push_back(
          {writer_entry.timestamp, tag, record_change.value});
  }
  if (ids)
    siblings_.write(record_change.key, record_cells, *ids);
  else
    siblings_.write(record_change.key, record_cells);

  // Only versions can conflict, so a record of increments alone needs no search.
  if (conflicts == nullptr || !is_consistent()) return;
  if (std::ranges::all_of(record_cells.items(),
                          [](const cell& each) { return each.siblings.empty(); }))
    return;

  // The cells point into the previous stored record, which the write has freed. Read them again.
  record_cells = read_cells();
  auto concurrent = find_cell_conflict(record_cells, writer_entry, tag);
  if (!concurrent) concurrent = find_overridden_write(record_cells, writer_entry, tag);
  if (!concurrent && delta != nullptr)
    concurrent = find_undone_removal(writer_entry, record_change.key, *delta);
  if (concurrent) {
    concurrent->key = record_change.key;
    conflicts->push_back(std::move(*concurrent));
  }
}

/// Returns a conflict if the entry wrote a version that now has a concurrent sibling. Set elements
/// and renewals have no value and never conflict.
std::optional<conflict> record_store::find_cell_conflict(const cell_map& record_cells,
                                                         const entry& writer_entry,
                                                         std::uint64_t tag) const {
  for (const auto& each : record_cells.items()) {
    const auto written = std::ranges::find(each.siblings, tag, &sibling::tag);
    if (written == each.siblings.end() || each.id == renewal_cell_id) continue;
    if (each.siblings.size() < 2) continue;
    if (written->value.empty() && !each.id.empty()) continue;

    // The siblings are sorted newest first, so report the newest of the others.
    const auto& concurrent = each.siblings[written == each.siblings.begin() ? 1 : 0];
    return conflict{.kind = conflict_kind::updated_both,
                    .key = {},  // The caller sets the key.
                    .incoming = writer_entry.id,
                    .existing = siblings_.dot_of(concurrent.tag)};
  }
  return std::nullopt;
}

/// Returns a conflict if the entry may leave a concurrent increment or renewal without effect. Only
/// the schema tells whether a value is a number, and when it expires.
std::optional<conflict> record_store::find_overridden_write(const cell_map& record_cells,
                                                            const entry& writer_entry,
                                                            std::uint64_t tag) const {
  const auto written_to = [&](std::string_view id) -> const sibling* {
    const auto* found = record_cells.find(id);
    if (found == nullptr) return nullptr;
    const auto written = std::ranges::find(found->siblings, tag, &sibling::tag);
    return written == found->siblings.end() ? nullptr : &*written;
  };
  const auto conflict_with = [&](std::uint64_t other) {
    return conflict{conflict_kind::updated_both, {}, writer_entry.id, siblings_.dot_of(other)};
  };
  const auto* value = written_to({});
  const auto* renewed = written_to(renewal_cell_id);
  if (value == nullptr && renewed == nullptr) return std::nullopt;

  // The entry has removed the renewals and the increments that it had seen.
  if (const auto* renewals = record_cells.find(renewal_cell_id))
    for (const auto& each : renewals->siblings) {
      if (each.tag == tag || each.timestamp < writer_entry.timestamp) continue;
      if (value != nullptr || overrides_renewal(decode_renewal(renewed->value).deadline_ms,
                                                decode_renewal(each.value).deadline_ms))
        return conflict_with(each.tag);
    }
  if (value == nullptr) return std::nullopt;
  for (const auto& each : record_cells.items())
    for (const auto& contributed : each.contributions)
      if (contributed.net_value() != 0) return conflict_with(contributed.tag);
  return std::nullopt;
}

/// Returns a conflict if `delta` stores an entry of a map whose removal it has not seen.
std::optional<conflict> record_store::find_undone_removal(const entry& writer_entry,
                                                          std::string_view key,
                                                          const cell_delta& delta) const {
  if (removals_.empty()) return std::nullopt;
  for (const auto& each : delta.changes) {
    if (!each.value || each.value->empty()) continue;
    const auto hash = hash_of_cell(key, each.id);
    for (auto found = removals_.lower_bound({hash, origin_id{}});
         found != removals_.end() && found->first.first == hash; ++found)
      if (!writer_entry.supersedes({found->first.second, found->second}))
        return conflict{conflict_kind::erased_updated, {}, writer_entry.id, {}};
  }
  return std::nullopt;
}

/// Adds the cells that `delta` has emptied to `removals_`. `after` holds the resulting cells.
void record_store::record_removals(const entry& writer_entry, std::string_view key,
                                   const cell_delta& delta, const cell_map& after) {
  if (delta.resets_all) return;
  for (const auto& each : delta.changes) {
    const bool is_removal = each.resets && !each.value &&
                            after.newest_version(without_fallback_prefix(each.id)) == nullptr;
    if (is_removal && removals_.size() < removals_max)
      removals_[{hash_of_cell(key, each.id), writer_entry.id.origin}] = writer_entry.id.number;
  }
}

/// Keeps the counter resets of `delta` for later merges of snapshots (reset_log.hpp).
void record_store::record_resets(const entry& writer_entry, std::string_view key,
                                 const cell_delta& delta) {
  for (const auto& each : delta.changes)
    for (const auto& sum : each.observed_totals)
      reset_log_.add({state::slot_of(key), std::string{key}, std::string{each.id}, sum.origin},
                     {writer_entry.id, writer_entry.context[sum.origin], sum.total}, stable_);
}

/// Registers the base vector that `writer_entry` declares, and shrinks applied_ by referring to it.
void record_store::add_base_vector(const entry& writer_entry) {
  auto covered = writer_entry.context;
  covered.advance_to(writer_entry.id);
  bases_.add(std::make_shared<base_vector>(base_vector{writer_entry.id, covered.dots()}));
  applied_.rebase(bases_.preferred());
}

void record_store::set_stable_vector(const version_vector& stable_vector) {
  stable_ = stable_vector;
  if (!clears_.empty()) clears_ = clears_.difference(stable_vector);
  std::erase_if(removals_, [&](const auto& each) {
    return stable_vector.covers(dot{each.first.second, each.second});
  });
  reset_log_.collect_garbage(stable_vector);
}

/// Applies a put, an erase or a clear to one record, which may have concurrent versions.
void record_store::change_value(const entry& writer_entry, const change& record_change,
                                std::uint64_t tag, std::vector<conflict>* conflicts) {
  // A snapshot chunk that is ahead of the log may already contain this change.
  if (!is_consistent() && slot_covers(record_change.key, writer_entry.id)) return;
  if (get(record_change.key).form == record_form::cells) {
    apply_to_cells(writer_entry, record_change, /*delta=*/nullptr, tag, conflicts);
    return;
  }

  // Remove the versions that the entry has seen. On the way, note the newest version that it has
  // not seen, and whether the version that its handler read still exists.
  siblings_.read(record_change.key, scratch_siblings_);
  bool has_base = record_change.base.none() || record_change.base == writer_entry.id;
  dot concurrent;
  const auto removed_begin =
      std::remove_if(scratch_siblings_.begin(), scratch_siblings_.end(), [&](const sibling& each) {
        const auto id = siblings_.dot_of(each.tag);
        has_base = has_base || id == record_change.base;
        if (writer_entry.supersedes(id)) return true;
        if (concurrent.none()) concurrent = id;
        return false;
      });
  const bool superseded_any = removed_begin != scratch_siblings_.end();
  scratch_siblings_.erase(removed_begin, scratch_siblings_.end());

  if (record_change.kind == change_kind::put)
    scratch_siblings_.push_back({writer_entry.timestamp, tag, record_change.value});
  if (superseded_any || record_change.kind == change_kind::put)
    siblings_.write(record_change.key, scratch_siblings_);

  // Report a conflict in two cases: a concurrent version survives, or the change is a put whose
  // base a concurrent erase has removed. Two concurrent erases do not conflict.
  const bool conflict_free =
      concurrent.none() && (has_base || record_change.kind != change_kind::put);
  if (conflicts == nullptr || !is_consistent() || conflict_free) return;
  const bool cleared = std::ranges::any_of(clears_.dots(), [&](const dot& each) {
    return each != writer_entry.id && !writer_entry.context.covers(each);
  });
  conflicts->push_back({classify_conflict(record_change, !concurrent.none(), cleared),
                        std::string{record_change.key}, writer_entry.id, concurrent});
}

/// Removes from every record the versions that the entry has observed. `context_covers_all` is true
/// if the entry has observed every version.
void record_store::apply_clear(const entry& writer_entry, bool context_covers_all,
                               std::vector<conflict>* conflicts) {
  clears_.advance_to(writer_entry.id);
  if (context_covers_all) {
    siblings_.clear();
    return;
  }

  // Concurrent versions must survive, so the clear becomes an erase of each record. The keys are
  // collected first, because the records must not change during a scan.
  std::vector<std::string> keys;
  scan_budget unlimited{std::numeric_limits<std::size_t>::max()};
  siblings_.scan(0, unlimited, [&](std::string_view key, const auto&) { keys.emplace_back(key); });
  for (const auto& key : keys)
    change_value(writer_entry, {change_kind::clear, key, {}, {}}, /*tag=*/0, conflicts);
}

// -- snapshot chunks
//
// Encoding of a chunk:
//
// - The format version (1 byte), the first slot, and the slot after the last.
// - The version vector of the records, and the highest timestamp.
// - The origins that the versions refer to, each with its node name.
// - The count of records. Each record has its key and its count of versions. Each version has the
//   position of its origin in the list above, its number, its timestamp and its value. A count of 0
//   marks a record of cells. The encoded cells follow, with positions and numbers as tags.
// - The count of recent counter resets. Each reset has the record's key, the resetting write, the
//   cell, the origin, the origin's last entry that the reset covers, and the running total.
// - The base vectors, only in the chunk that begins at slot 0.

struct record_store::decoded_chunk {
  std::uint32_t begin_slot = 0;
  std::uint32_t end_slot = 0;
  version_vector context = {};
  hlc_timestamp latest_timestamp = {};
  std::vector<chunk_origin> writers = {};
  std::unordered_map<std::string_view, cell_map, keyed_hash> cells_by_key = {};
  std::vector<std::pair<reset_log::location, reset_log::counter_reset>> resets = {};
  crdt::base_vector_set bases = {};

  bool contains(std::string_view key) const {
    const auto slot = state::slot_of(key);
    return slot >= begin_slot && slot < end_slot;
  }
};

std::uint32_t record_store::write_chunk(std::uint32_t first_slot, std::size_t bytes_max,
                                        scan_budget& budget, std::string& out) {
  ensure(is_consistent() && first_slot < state::slot_count, first_slot);

  // Encode the records first, because the header needs their count and the last slot.
  std::string body{std::move(chunk_buffer_)};
  body.clear();
  std::uint64_t count = 0;
  std::vector<sibling> siblings;
  siblings_.begin_chunk(first_slot);
  const auto next_slot =
      siblings_.scan(first_slot, budget, [&](std::string_view key, const auto& summary) {
        ++count;
        write_record(key, summary, siblings, body);
        if (body.size() >= bytes_max) budget.exhaust();
      });
  siblings_.end_chunk(first_slot, next_slot);

  // Write the header, the records and the rest, in the format that is described above.
  const auto end_slot = next_slot == 0 ? state::slot_count : next_slot;
  out.reserve(out.size() + body.size() + body.size() / 64);
  out.push_back(chunk_format_version);
  put_varint(first_slot, out);
  put_varint(end_slot, out);
  applied_.encode(out);
  put_fixed64(latest_timestamp_.value, out);
  put_varint(siblings_.writers().size(), out);
  for (const auto& each : siblings_.writers()) {
    put_fixed64(each.origin.value, out);
    put_text(each.node, out);
  }
  put_varint(count, out);
  out.append(body);
  encode_resets(first_slot, end_slot, out);
  if (first_slot == 0) bases_.encode(out);

  // Keep the buffer for the next chunk, but not beyond the end of the snapshot.
  if (next_slot != 0) chunk_buffer_ = std::move(body);
  return next_slot;
}

/// Appends one record of a chunk, and marks its writers as in use. `versions` is scratch space.
void record_store::write_record(std::string_view key, const sibling_store::record_summary& summary,
                                std::vector<sibling>& versions, std::string& out) {
  put_text(key, out);
  versions.clear();
  if (summary.form == record_form::single) versions.push_back(summary.newest);
  if (summary.form == record_form::siblings) siblings_.read(key, versions);
  put_varint(versions.size(), out);
  for (const auto& each : versions) {
    siblings_.mark_referenced(each.tag);
    put_varint(each.tag >> tag_number_bits, out);
    put_varint(each.tag & dot_number_max, out);
    put_fixed64(each.timestamp.value, out);
    put_text(each.value, out);
  }

  // A record of cells is copied as it is stored.
  if (versions.empty()) {
    put_text(summary.newest.value, out);
    siblings_.read_cells(key).for_each_tag(
        [this](std::uint64_t tag) { siblings_.mark_referenced(tag); });
  }
}

void record_store::encode_resets(std::uint32_t begin, std::uint32_t end, std::string& out) const {
  std::uint64_t count = 0;
  std::string body;
  reset_log_.for_each_in_slots(
      begin, end, [&](const reset_log::location& location, const reset_log::counter_reset& reset) {
        ++count;
        put_text(location.key, body);
        put_dot(reset.reset_by, body);
        put_text(location.cell, body);
        put_dot({location.origin, reset.until}, body);
        put_signed_varint(reset.total, body);
      });
  put_varint(count, out);
  out.append(body);
}

void record_store::decode_reset(varint_reader& in, decoded_chunk& chunk) {
  const auto key = in.text();
  const auto reset_by = read_dot(in);
  const auto cell = in.text();
  const auto until = read_dot(in);
  const auto sum = in.signed_varint();
  in.require(chunk.contains(key) && chunk.context.covers(reset_by));
  chunk.resets.push_back({{state::slot_of(key), std::string{key}, std::string{cell}, until.origin},
                          {reset_by, until.number, sum}});
}

/// Returns the local tag of a version that the chunk identifies by its writer's position and its
/// number. Returns 0 if the chunk is malformed.
std::uint64_t record_store::local_tag(const decoded_chunk& from, std::uint64_t writer_index,
                                      std::uint64_t number) {
  if (writer_index >= from.writers.size()) return 0;
  const auto& writer = from.writers[writer_index];

  // The chunk's own version vector must cover each of its versions.
  if (number == 0 || number > writer.last_dot.number) return 0;
  return siblings_.make_tag({writer.last_dot.origin, number}, writer.node).value_or(0);
}

void record_store::read_record(varint_reader& in, decoded_chunk& chunk) {
  const auto key = in.text();
  const auto count = in.varint();
  in.require(chunk.contains(key) && !chunk.cells_by_key.contains(key));
  auto& record = chunk.cells_by_key[key];

  // A record of cells. Its tags refer to the sender's table of writers, and are translated.
  if (count == 0) {
    auto cells_of = cell_map::decode(in.text());
    in.require(cells_of && !cells_of->items().empty());
    if (!in.ok()) return;
    record = std::move(*cells_of);
    record.for_each_tag([&](std::uint64_t& tag) {
      tag = local_tag(chunk, tag >> tag_number_bits, tag & dot_number_max);
      in.require(tag != 0);
    });
  }

  // Any other record: its versions go into the cell with the empty id.
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    const auto writer_index = in.varint();
    const auto tag = local_tag(chunk, writer_index, in.varint());
    const hlc_timestamp timestamp{in.fixed64()};
    in.require(tag != 0);
    record.get_or_insert({}).siblings.push_back({timestamp, tag, in.text()});
  }
}

std::pair<std::uint64_t, std::uint64_t> slots_of_chunk(std::string_view chunk) {
  varint_reader in{chunk};
  (void)in.byte();
  const auto begin = in.varint();
  return {begin, in.varint()};
}

result<record_store::decoded_chunk> record_store::decode_chunk(std::string_view bytes) {
  const failure malformed{errc::corrupted, "snapshot chunk is malformed"};
  varint_reader in{bytes};
  const auto format = in.byte();
  if (in.ok() && format != chunk_format_version)
    return failure{errc::newer_format, "snapshot chunk has unsupported format version " +
                                           std::to_string(format) + "; upgrade this program"};

  // The header. `in` and the decode() functions all advance `bytes`.
  const auto begin = in.varint();
  const auto end = in.varint();
  auto context = version_vector::decode(bytes);
  if (!context || begin >= end || end > state::slot_count) return malformed;
  decoded_chunk decoded{static_cast<std::uint32_t>(begin),
                        static_cast<std::uint32_t>(end),
                        std::move(*context),
                        {in.fixed64()}};
  const auto writers = in.varint();
  for (std::uint64_t i = 0; i < writers && in.ok(); ++i) {
    const origin_id origin{in.fixed64()};
    decoded.writers.push_back({{origin, decoded.context[origin]}, in.text()});
  }

  // The records, the counter resets, and in the first chunk the base vectors.
  for (auto count = in.varint(); count > 0 && in.ok(); --count) read_record(in, decoded);
  for (auto count = in.varint(); count > 0 && in.ok(); --count) decode_reset(in, decoded);
  if (begin == 0 && in.ok()) {
    auto bases = crdt::base_vector_set::decode(bytes);
    if (!bases) return malformed;
    decoded.bases = std::move(*bases);
  }
  if (!in.ok() || !in.at_end()) return malformed;
  return decoded;
}

std::optional<version_vector> vector_of_chunk(std::string_view chunk) {
  varint_reader in{chunk};
  if (in.byte() != chunk_format_version) return std::nullopt;
  (void)in.varint();  // The first slot.
  (void)in.varint();  // The end of the slots.
  return in.ok() ? version_vector::decode(chunk) : std::nullopt;
}

// -- merging snapshot chunks

status record_store::merge_chunk(std::string_view bytes, std::vector<conflict>* conflicts) {
  auto decoded = decode_chunk(bytes);
  if (!decoded) return decoded.error();
  latest_timestamp_ = std::max(latest_timestamp_, decoded->latest_timestamp);
  bases_.merge(decoded->bases);
  if (applied_.covers(decoded->context)) return done{};  // The chunk has nothing new.

  for (auto& [location, reset] : decoded->resets)
    reset_log_.add(std::move(location), reset, stable_);

  // A record that the chunk lacks may have been erased there, so it is merged with an empty one.
  std::vector<std::string> local_only_keys;
  for (auto slot = decoded->begin_slot; slot < decoded->end_slot;) {
    scan_budget budget;
    const auto next_slot = siblings_.scan(slot, budget, [&](std::string_view key, const auto&) {
      if (state::slot_of(key) < decoded->end_slot && !decoded->cells_by_key.contains(key))
        local_only_keys.emplace_back(key);
    });
    slot = next_slot == 0 ? state::slot_count : next_slot;
  }
  for (const auto& key : local_only_keys) {
    cell_map none;
    merge_record(key, none, decoded->context, conflicts);
  }

  for (auto& [key, remote] : decoded->cells_by_key)
    merge_record(key, remote, decoded->context, conflicts);
  advance_slots(*decoded);
  return done{};
}

/// Appends a conflict for each version of the record, or of one of its cells, that is concurrent
/// with the winner. Set elements have no value and never conflict.
void record_store::append_sibling_conflicts(std::string_view key,
                                            std::vector<conflict>& out) const {
  const auto record_cells = siblings_.read_cells(key);
  for (const auto& each : record_cells.items())
    for (std::size_t i = 1; i < each.siblings.size(); ++i) {
      if (each.siblings[i].value.empty() && !each.id.empty()) continue;
      const auto newest = siblings_.dot_of(each.siblings.front().tag);
      out.push_back({conflict_kind::updated_both, std::string{key}, newest,
                     siblings_.dot_of(each.siblings[i].tag)});
    }
}

/// Merges the version `remote` of a record, from a snapshot that covers the entries `remote_seen`.
void record_store::merge_record(std::string_view key, cell_map& remote,
                                const version_vector& remote_seen,
                                std::vector<conflict>* conflicts) {
  auto local = siblings_.read_cells(key);
  const auto dot_of = tag_resolver();

  // Apply the retained counter resets to both sides, because either may have missed one.
  reset_log_.for_each_of_key(
      state::slot_of(key), key,
      [&](const reset_log::location& location, const reset_log::counter_reset& reset) {
        for (auto* side : {&local, &remote})
          reset_contribution(side->get_or_insert(location.cell), {location.origin, reset.until},
                             reset.total, dot_of);
      });

  local.insert_missing(ids_of(remote.items()));
  for (auto& each : local.items()) {
    const auto* remote_cell = remote.find(each.id);
    merge_cell(key, each, remote_cell == nullptr ? cell{each.id} : *remote_cell, remote_seen);
  }
  siblings_.write(key, local);

  const auto has_siblings = [](const cell& each) { return each.siblings.size() > 1; };
  if (conflicts != nullptr && std::ranges::any_of(local.items(), has_siblings))
    append_sibling_conflicts(key, *conflicts);
}

/// Merges one cell. A version that only one side holds survives unless the other side has seen, and
/// therefore replaced, that version.
void record_store::merge_cell(std::string_view key, cell& local, const cell& remote,
                              const version_vector& remote_seen) const {
  std::erase_if(local.siblings, [&](const sibling& each) {
    return remote_seen.covers(siblings_.dot_of(each.tag)) &&
           std::ranges::find(remote.siblings, each.tag, &sibling::tag) == remote.siblings.end();
  });
  for (const auto& each : remote.siblings)
    if (!slot_covers(key, siblings_.dot_of(each.tag))) local.siblings.push_back(each);

  // The increments of counters follow the same rule, but are matched by their origin. If both sides
  // have a contribution of one origin, the two are merged.
  const auto origin = [this](const contribution& contributed) {
    return siblings_.dot_of(contributed.tag).origin;
  };
  std::erase_if(local.contributions, [&](const contribution& each) {
    return remote_seen.covers(siblings_.dot_of(each.tag)) &&
           std::ranges::find(remote.contributions, origin(each), origin) ==
               remote.contributions.end();
  });
  for (const auto& each : remote.contributions) {
    const auto written = std::ranges::find(local.contributions, origin(each), origin);
    if (written != local.contributions.end())
      written->merge(each);
    else if (!slot_covers(key, siblings_.dot_of(each.tag)))
      local.contributions.push_back(each);
  }
}

bool record_store::slot_covers(std::string_view key, const dot& id) const {
  if (applied_.covers(id)) return true;
  const auto* slot_context = is_consistent() ? nullptr : slot_contexts_[state::slot_of(key)].get();
  return slot_context != nullptr && slot_context->covers(id);
}

/// Adds the chunk's version vector to each slot of the chunk. Then advances applied_ to the entries
/// that every slot has seen.
void record_store::advance_slots(const decoded_chunk& merged) {
  // The chunk does not show whether an absent key was created and erased meanwhile, so the
  // revisions of all absent keys must change.
  siblings_.absent_keys().on_cleared();
  if (is_consistent()) slot_contexts_.resize(state::slot_count);
  ahead_union_.merge(merged.context);

  // Neighbouring slots usually share one vector, so each run of equal pointers is merged only once.
  std::shared_ptr<const version_vector> before;
  std::shared_ptr<const version_vector> after = std::make_shared<version_vector>(merged.context);
  for (auto slot = merged.begin_slot; slot < merged.end_slot; ++slot) {
    if (slot_contexts_[slot] != before) {
      before = slot_contexts_[slot];
      auto combined = merged.context;
      if (before != nullptr) combined.merge(*before);
      after = std::make_shared<version_vector>(std::move(combined));
    }
    slot_contexts_[slot] = after;
  }

  // applied_ describes all records, so it cannot advance while any slot has seen no chunk.
  auto intersection = ahead_union_;
  before = nullptr;
  for (const auto& each : slot_contexts_) {
    if (each == nullptr) return;
    if (each != before) intersection.intersect(*each);
    before = each;
  }
  applied_.merge(intersection);
  applied_.rebase(bases_.preferred());
  finish_merge_if_complete();
}

/// Returns to the consistent state once applied_ covers all that any chunk has brought.
void record_store::finish_merge_if_complete() {
  if (!applied_.covers(ahead_union_)) return;
  slot_contexts_.clear();
  ahead_union_ = {};
}

}  // namespace understudy::crdt

#include "actors/replication/multi_writer/crdt/sibling_store.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/storage/state/memory_state.hpp"

#include <algorithm>
#include <tuple>

namespace understudy::crdt {
namespace {

/// The highest indexes are reserved for `siblings_tag` and `cells_tag`.
constexpr std::size_t writers_max = 0xfff0;
constexpr std::size_t word_bytes = sizeof(std::uint64_t);

/// Returns the 8-byte word number `index` of `bytes`.
std::uint64_t word_at(std::string_view bytes, std::size_t index) {
  return get_u64(bytes.data() + index * word_bytes);
}

void put_words(std::initializer_list<std::uint64_t> words, std::string& out) {
  out.append(reinterpret_cast<const char*>(words.begin()), words.size() * word_bytes);
}

std::size_t padded_size(std::size_t size) {
  return (size + word_bytes - 1) / word_bytes * word_bytes;
}

/// Decodes the first version in the encoding of a multi-version record, and advances `remaining`
/// past that version.
sibling pop_sibling(std::string_view& remaining) {
  const auto size = word_at(remaining, 2);
  const sibling decoded{
      {word_at(remaining, 0)}, word_at(remaining, 1), remaining.substr(3 * word_bytes, size)};
  remaining.remove_prefix(3 * word_bytes + padded_size(size));
  return decoded;
}

}  // namespace

sibling_store::sibling_store() : state_(make_memory_state()) {}

std::optional<std::uint64_t> sibling_store::make_tag(const dot& entry, std::string_view node) {
  // Consecutive entries usually share an origin, which saves the lookup.
  if (last_index_ >= writers_.size() || writers_[last_index_].origin != entry.origin) {
    const auto index = intern_origin(entry.origin, node);
    if (!index) return std::nullopt;
    last_index_ = *index;
  }

  // An origin belongs to one node for good. The mark protects the writer from a running scan.
  if (writers_[last_index_].node != node) return std::nullopt;
  writers_[last_index_].referenced = true;
  return std::uint64_t{last_index_} << tag_number_bits | entry.number;
}

/// Returns the origin's index in the writer table, adding the origin if necessary. Returns nullopt
/// if the table is full.
std::optional<std::size_t> sibling_store::intern_origin(origin_id origin, std::string_view node) {
  if (const auto known = writer_indexes_.find(origin.value); known != writer_indexes_.end())
    return known->second;

  // Reuse an index that a snapshot has freed, before the table grows.
  auto index = writers_.size();
  if (!free_indexes_.empty()) {
    index = free_indexes_.back();
    free_indexes_.pop_back();
  } else if (index == writers_max) {
    return std::nullopt;
  } else {
    writers_.emplace_back();
  }
  writers_[index] = {origin, std::string{node}};
  writer_indexes_[origin.value] = static_cast<std::uint16_t>(index);
  ++new_writer_count_;
  return index;
}

/// Starts the scan of one snapshot chunk. A chunk at slot 0 restarts the garbage collection.
///
/// Two snapshots may be written at the same time. The collection only needs every slot to be
/// scanned once, so any chunk that starts at scanned_to_ advances it, whichever snapshot it belongs
/// to.
void sibling_store::begin_chunk(std::uint32_t first_slot) {
  if (first_slot != 0) return;
  scanned_to_ = 0;

  // Clear all marks. The scan marks each writer again that it finds in a record.
  for (auto& each : writers_) each.referenced = false;
}

void sibling_store::end_chunk(std::uint32_t first_slot, std::uint32_t next_slot) {
  // The marks are complete only if the chunks have covered all slots without a gap.
  if (first_slot != scanned_to_) return;
  scanned_to_ = next_slot;
  if (next_slot != 0) return;

  // Sweep: free the writers that no record refers to.
  for (std::size_t index = 0; index < writers_.size(); ++index) {
    auto& each = writers_[index];
    if (each.referenced || each.origin.none()) continue;
    writer_indexes_.erase(each.origin.value);
    each = {};
    free_indexes_.push_back(static_cast<std::uint16_t>(index));
  }
  new_writer_count_ = 0;
}

/// Sorts siblings in descending order of timestamp, then node name, then origin.
void sibling_store::sort_newest_first(std::vector<sibling>& siblings) const {
  std::ranges::sort(siblings, [this](const sibling& a, const sibling& b) {
    if (a.timestamp != b.timestamp) return a.timestamp > b.timestamp;

    // Indexes of writers differ between replicas, so ties are broken by what they stand for.
    const auto& writer_a = writer_of(a.tag);
    const auto& writer_b = writer_of(b.tag);
    return std::tie(writer_a.node, writer_a.origin) > std::tie(writer_b.node, writer_b.origin);
  });
}

sibling_store::record_summary sibling_store::decode_summary(std::string_view bytes) {
  // The second word is either a version's tag, or a marker for one of the two other layouts.
  const sibling first{{word_at(bytes, 0)}, word_at(bytes, 1), bytes.substr(2 * word_bytes)};
  if (first.tag == cells_tag)
    return {{first.timestamp, first.tag, stored_cells{{first.value}}.encoded()},
            record_form::cells};
  if (first.tag != siblings_tag) return {first, record_form::single};
  auto remaining = first.value;
  return {pop_sibling(remaining), record_form::siblings};
}

void sibling_store::decode_siblings(std::string_view bytes, std::vector<sibling>& out) {
  out.clear();
  const auto summary = decode_summary(bytes);
  ensure(summary.form != record_form::cells, bytes.size());
  if (summary.form == record_form::single) {
    out.push_back(summary.newest);
    return;
  }
  for (auto remaining = bytes.substr(2 * word_bytes); !remaining.empty();)
    out.push_back(pop_sibling(remaining));
}

std::size_t sibling_store::large_slot_bytes(std::string_view key) const {
  return understudy::large_slot_bytes(*state_, key);
}

void sibling_store::prefetch(std::span<const std::uint64_t> hashes) const {
  state_->prefetch(hashes);
}

std::optional<sibling_store::record_summary> sibling_store::find(std::string_view key) const {
  const auto bytes = state_->get(key);
  if (!bytes) return std::nullopt;
  return decode_summary(*bytes);
}

void sibling_store::read(std::string_view key, std::vector<sibling>& out) const {
  out.clear();
  if (const auto bytes = state_->get(key)) decode_siblings(*bytes, out);
}

cell_map sibling_store::read_cells(std::string_view key) const {
  const auto bytes = state_->get(key);
  cell_map record_cells;
  if (!bytes) return record_cells;

  // Whole versions appear as the siblings of the cell with the empty id.
  if (word_at(*bytes, 1) != cells_tag) {
    decode_siblings(*bytes, record_cells.get_or_insert({}).siblings);
    return record_cells;
  }
  return stored_cells{{bytes->substr(2 * word_bytes)}}.decode_all();
}

stored_cells sibling_store::open_cells(std::string_view key) const {
  const auto bytes = state_->get(key);
  if (!bytes) return {};
  if (word_at(*bytes, 1) != cells_tag) {
    const auto copy = std::make_shared<std::string>();
    stored_cells::encode(read_cells(key), *copy);
    return stored_cells{{*copy, copy}};
  }

  auto stored = bytes.can_share() ? bytes.share() : pinned_bytes{*bytes};
  stored.bytes.remove_prefix(2 * word_bytes);
  return stored_cells{std::move(stored)};
}

void sibling_store::write(std::string_view key, const sibling& version) {
  buffer_.clear();
  put_words({version.timestamp.value, version.tag}, buffer_);
  buffer_.append(version.value);
  apply_change({understudy::change_kind::put, key, buffer_});
}

void sibling_store::write(std::string_view key, std::vector<sibling>& siblings) {
  if (siblings.empty()) {
    erase(key);
    return;
  }
  if (siblings.size() == 1) {
    write(key, siblings.front());
    return;
  }

  // The values may point into the stored record, so the new record is built in a buffer.
  sort_newest_first(siblings);
  buffer_.clear();
  put_words({siblings.size(), siblings_tag}, buffer_);
  for (const auto& each : siblings) {
    put_words({each.timestamp.value, each.tag, each.value.size()}, buffer_);
    buffer_.append(each.value);
    buffer_.resize(padded_size(buffer_.size()));
  }
  apply_change({understudy::change_kind::put, key, buffer_});
}

void sibling_store::write(std::string_view key, cell_map& record_cells) {
  record_cells.drop_empty();
  if (record_cells.items().empty()) {
    erase(key);
    return;
  }

  // A record that has only whole versions gets one of the two compact layouts.
  const auto& first = record_cells.items().front();
  const bool has_only_versions =
      record_cells.items().size() == 1 && first.id.empty() && first.contributions.empty();
  if (has_only_versions) {
    write(key, record_cells.get_or_insert({}).siblings);
    return;
  }

  for (auto& each : record_cells.items()) sort_newest_first(each.siblings);
  buffer_.clear();
  put_words({0, cells_tag}, buffer_);
  stored_cells::encode(record_cells, buffer_);
  apply_change({understudy::change_kind::put, key, buffer_});
}

void sibling_store::write(std::string_view key, cell_map& changed,
                          std::span<const std::string> ids) {
  // Any cell that stays is not the whole record's, so the record keeps its form. If none stays, the
  // record may vanish, or get a compact layout.
  const auto stored = open_cells(key);
  if (!stored.has_other_than(ids)) {
    write(key, changed);
    return;
  }

  changed.drop_empty();
  for (auto& each : changed.items()) sort_newest_first(each.siblings);
  buffer_.clear();
  put_words({0, cells_tag}, buffer_);
  stored.encode_replaced(ids, changed, buffer_);
  apply_change({understudy::change_kind::put, key, buffer_});
}

void sibling_store::erase(std::string_view key) {
  absent_keys_.on_erased(key);
  cache_->erase(key);
  apply_change({understudy::change_kind::erased, key, {}});
}

void sibling_store::clear() {
  absent_keys_.on_cleared();
  cache_->clear();
  apply_change({understudy::change_kind::cleared, {}, {}});
}

}  // namespace understudy::crdt

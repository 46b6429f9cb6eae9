#include "actors/replication/multi_writer/conflicts/write_notes.hpp"

#include "actors/replication/multi_writer/crdt/counters/counter_record.hpp"
#include "actors/replication/multi_writer/crdt/single_value_record.hpp"
#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <map>

namespace understudy::multi_writer {

namespace {

using index_list = std::vector<std::size_t>;

std::string make_note(note_kind kind, std::string_view fact = {}) {
  return (std::string{crdt::fallback_prefix} + static_cast<char>(kind)).append(fact);
}

std::string make_note(note_kind kind, std::int64_t deadline_ms) {
  auto path = make_note(kind);
  crdt::put_signed_varint(deadline_ms, path);
  return path;
}

std::int64_t read_deadline(std::string_view fact) {
  return crdt::varint_reader{fact}.signed_varint();
}

bool has_increment(const crdt::cell_change& each) {
  return each.increment && each.increment->amount != 0;
}

void add_notes_of_value(std::string_view value, const crdt::merge_plan& plan,
                        std::vector<std::string>& notes) try {
  const std::string aligned{value};
  if (plan.expiry_field)
    notes.push_back(make_note(note_kind::deadline, crdt::deadline_of(plan, aligned)));
  if (plan.is_counter_record && !crdt::holds_numbers(plan, aligned))
    notes.push_back(make_note(note_kind::non_numeric));
} catch (const kj::Exception&) {  // The value does not match the schema, so no handler can read it.
}

std::uint64_t count_parts(const crdt::change& record_change) {
  if (record_change.kind != crdt::change_kind::merge) return 1;
  const auto delta = crdt::cell_delta::decode(record_change.value);
  if (!delta) return 1;
  const auto increments = std::ranges::count_if(delta->changes, has_increment);
  if (delta->resets_all) return static_cast<std::uint64_t>(1 + increments);

  // The counters of a map's entry go with that entry.
  const auto effects = std::ranges::count_if(crdt::effects_of(record_change), [](const auto& each) {
    return each.kind == crdt::change_kind::put ||
           !each.path.starts_with(crdt::entry_counter_prefix);
  });
  const auto others = std::ranges::count_if(delta->changes, [](const crdt::cell_change& each) {
    const bool adds_to_set = each.value && each.value->empty() && !each.id.empty();
    return adds_to_set || (each.value && each.id == crdt::renewal_cell_id);
  });
  return static_cast<std::uint64_t>(increments + effects + others);
}

/// Returns the note of `kind` that the entry of `writes.front()` has at or after that position.
std::optional<std::string_view> find_note(std::span<const concurrent_write> writes,
                                          note_kind kind) {
  for (const auto& each : writes) {
    if (each.id != writes.front().id) break;
    if (const auto fact = read_note(each.path, kind)) return fact;
  }
  return std::nullopt;
}

/// Returns the last write of `chain` that has not seen `write`. Each write of `chain` has seen
/// what its predecessors have seen.
std::optional<std::size_t> last_unaware(std::span<const concurrent_write> writes,
                                        const index_list& chain, const concurrent_write& write) {
  const auto aware = std::ranges::partition_point(chain, [&](std::size_t each) {
    return writes[each].id != write.id && !writes[each].has_seen(write);
  });
  return aware == chain.begin() ? std::nullopt : std::optional{*std::prev(aware)};
}

/// Returns the value that hides `increment`, if there is one.
std::optional<std::size_t> find_hiding_value(std::span<const concurrent_write> writes,
                                             const index_list& lineage,
                                             const concurrent_write& increment) {
  const auto base = last_unaware(writes, lineage, increment);
  if (!base || increment.has_seen(writes[*base])) return std::nullopt;
  return find_note(writes.subspan(*base), note_kind::non_numeric) ? base : std::nullopt;
}

/// Returns the write that overrides the renewal `renewed`, if there is one. `by_origin` has the
/// renewals and the writes of the whole record.
std::optional<std::size_t> find_later_expiry(std::span<const concurrent_write> writes,
                                             const index_list& lineage,
                                             const std::map<crdt::origin_id, index_list>& by_origin,
                                             const concurrent_write& renewed) {
  index_list rivals;
  for (const auto& [origin, chain] : by_origin)
    if (const auto last = last_unaware(writes, chain, renewed)) rivals.push_back(*last);

  const auto deadline_ms = read_deadline(*read_note(renewed.path, note_kind::renewal));
  for (const auto each : rivals) {
    const auto& rival = writes[each];
    const bool is_replaced = std::ranges::any_of(
        rivals, [&](std::size_t other) { return writes[other].has_seen(rival); });
    if (is_replaced || renewed.has_seen(rival) || !is_earlier(rival, renewed)) continue;

    // Every renewal counts for the expiry time, but of the values only the winner does.
    auto fact = read_note(rival.path, note_kind::renewal);
    if (!fact && std::ranges::binary_search(lineage, each))
      fact = find_note(writes.subspan(each), note_kind::deadline);
    if (fact && crdt::overrides_renewal(read_deadline(*fact), deadline_ms)) return each;
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string_view> read_note(std::string_view path, note_kind kind) {
  const auto prefix = make_note(kind);
  return path.starts_with(prefix) ? std::optional{path.substr(prefix.size())} : std::nullopt;
}

std::vector<std::string> notes_of(const crdt::change& record_change, const crdt::merge_plan* plan) {
  std::vector<std::string> notes;
  if (plan == nullptr) return notes;
  if (record_change.kind == crdt::change_kind::put)
    add_notes_of_value(record_change.value, *plan, notes);
  if (record_change.kind != crdt::change_kind::merge) return notes;
  const auto delta = crdt::cell_delta::decode(record_change.value);
  if (!delta) return notes;

  if (plan->is_counter_record && std::ranges::any_of(delta->changes, has_increment))
    notes.push_back(make_note(note_kind::increment));
  for (const auto& each : delta->changes) {
    if (!each.value) continue;
    if (each.id.empty()) add_notes_of_value(*each.value, *plan, notes);
    if (each.id == crdt::renewal_cell_id)
      notes.push_back(make_note(note_kind::renewal, crdt::decode_renewal(*each.value).deadline_ms));
    if (each.id.starts_with(crdt::fallback_prefix))
      notes.push_back(make_note(note_kind::repeated_entry, crdt::without_fallback_prefix(each.id)));
  }
  return notes;
}

std::optional<std::string> extent_note_of(const crdt::entry& source,
                                          const crdt::change& record_change) {
  const request_extent extent{source.changes.size(), count_parts(record_change)};
  if (extent.records == 1 && extent.parts <= 1) return std::nullopt;
  auto path = make_note(note_kind::extent);
  crdt::put_varint(extent.records, path);
  crdt::put_varint(extent.parts, path);
  return path;
}

request_extent extent_of(std::span<const concurrent_write> writes) {
  auto fact = find_note(writes, note_kind::extent);
  if (!fact) return {};
  crdt::varint_reader in{*fact};
  return {in.varint(), in.varint()};
}

std::vector<lost_write> find_overridden_writes(std::span<const concurrent_write> writes,
                                               const index_list& lineage) {
  std::map<crdt::origin_id, index_list> by_origin;
  for (std::size_t i = 0; i < writes.size(); ++i)
    if (writes[i].path.empty() || read_note(writes[i].path, note_kind::renewal))
      by_origin[writes[i].id.origin].push_back(i);

  // A delete in the lineage that has seen a write would have removed it anyway.
  crdt::version_vector erased;
  for (const auto each : lineage)
    if (!writes[each].is_put()) erased.merge(writes[each].context);

  std::vector<lost_write> lost;
  for (std::size_t i = 0; i < writes.size(); ++i) {
    const auto& write = writes[i];
    if (erased.covers(write.id)) continue;
    std::optional<std::size_t> winner;
    if (read_note(write.path, note_kind::increment))
      winner = find_hiding_value(writes, lineage, write);
    if (read_note(write.path, note_kind::renewal))
      winner = find_later_expiry(writes, lineage, by_origin, write);
    if (winner) lost.push_back({i, *winner});
  }
  return lost;
}

}  // namespace understudy::multi_writer

// The history collects writes and siblings until decide() can judge the oldest of them.
//
// Terms:
// - The *lineage* is the winner, its base, the base of that base, and so on.
// - A *path* names one field of a record. The empty path stands for the whole record.
#include "actors/replication/multi_writer/conflicts/conflict_history.hpp"

#include "actors/replication/multi_writer/conflicts/write_notes.hpp"
#include "actors/replication/multi_writer/requests/request_metadata.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// Limits the observed siblings of a record, and the concurrent versions of each sibling.
constexpr std::size_t observations_max = 16;

/// Appends `item`, and drops the oldest item of a full list.
template <class T>
void push_bounded(std::vector<T>& list, T item) {
  if (list.size() == observations_max) list.erase(list.begin());
  list.push_back(std::move(item));
}

std::size_t bytes_of(const concurrent_write& write) {
  return sizeof write + write.metadata.size() + write.context.delta_size() * sizeof(crdt::dot);
}

void put_dot(const crdt::dot& id, std::string& out) {
  crdt::put_fixed64(id.origin.value, out);
  crdt::put_varint(id.number, out);
}

crdt::dot read_dot(crdt::varint_reader& in) {
  return {{in.fixed64()}, in.varint()};
}

}  // namespace

void conflict_history::begin_scan() {
  sort_and_deduplicate();
  earlier_count_ = writes_.size();
}

void conflict_history::add_write(concurrent_write write) {
  const auto earlier = std::span{writes_}.first(earlier_count_);
  if (std::ranges::binary_search(earlier, write, is_earlier)) return;
  if (!writes_.empty() && writes_.back().id == write.id && writes_.back().path == write.path)
    writes_.back().kind = write.kind;  // The request changed the record twice.
  else
    append(std::move(write));
}

void conflict_history::append(concurrent_write write) {
  if (write.kind == crdt::change_kind::erase && !write.metadata.empty()) last_erase_ = write.id;
  bytes_ += bytes_of(write);
  writes_.push_back(std::move(write));
}

void conflict_history::undo_scan() {
  writes_.resize(earlier_count_);
  release_erased();
}

void conflict_history::drop_writes() {
  writes_.clear();
  release_erased();
}

/// Frees the memory of the writes that were just erased, and counts the rest.
void conflict_history::release_erased() {
  writes_.shrink_to_fit();
  earlier_count_ = 0;
  bytes_ = 0;
  for (const auto& each : writes_) bytes_ += bytes_of(each);
}

void conflict_history::add_sibling(const crdt::dot& id, crdt::hlc_timestamp timestamp,
                                   const std::string& node,
                                   const std::vector<crdt::dot>& siblings) {
  if (std::ranges::count(siblings_, id, &observed_sibling::id) == 0)
    push_bounded(siblings_, {id, timestamp, node, {}});

  // Repeated observations add up, because each may show other versions beside this one.
  auto& concurrent = std::ranges::find(siblings_, id, &observed_sibling::id)->concurrent;
  for (const auto& each : siblings)
    if (each != id && std::ranges::count(concurrent, each) == 0) push_bounded(concurrent, each);
}

/// Without a gap, find_lost_writes() decides. With a gap, only the known part of the winner's
/// lineage can be traced, and a write is lost only if it cannot belong to the unknown part.
conflict_history::decision conflict_history::decide(const crdt::version_vector& stable_vector,
                                                    std::optional<crdt::dot> winner) {
  sort_and_deduplicate();
  // A write can be decided once it is causally stable, because no concurrent write can then arrive.
  const auto count = count_stable(writes_, stable_vector);
  decision result{{}, has_gap()};
  if (has_gap()) {
    // The unknown writes must be stable too, and must have a known outcome.
    winner = winner_after(count, winner);
    if (!winner || !stable_vector.covers(gap_)) return {};
    const auto known = trace_lineage(count, *winner);
    result.lost = to_requests(find_lost_despite_gap(count, known));
    append_lost_siblings(known, result.lost);
  } else if (count > 0) {
    result.lost = to_requests(find_lost_writes(writes_, count));
  }

  // Forget what has been decided.
  writes_.erase(writes_.begin(), writes_.begin() + static_cast<std::ptrdiff_t>(count));
  release_erased();
  std::erase_if(siblings_, [&](const auto& each) {
    return stable_vector.covers(each.id) &&
           std::ranges::count(writes_, each.id, &concurrent_write::id) == 0;
  });
  gap_ = {};
  return result;
}

void conflict_history::sort_and_deduplicate() {
  std::ranges::sort(writes_, is_earlier);
  const auto same = [](const auto& a, const auto& b) { return a.id == b.id && a.path == b.path; };
  writes_.erase(std::unique(writes_.begin(), writes_.end(), same), writes_.end());
  release_erased();
}

/// Returns the winner after the unknown writes and the first `count` writes. Returns nullopt if a
/// later write is concurrent with an unknown write, so that the winner may still change.
std::optional<crdt::dot> conflict_history::winner_after(std::size_t count,
                                                        std::optional<crdt::dot> current) const {
  const auto later = std::span{writes_}.subspan(count);
  if (later.empty()) return current;
  if (!std::ranges::all_of(later, [&](const auto& each) { return each.context.covers(gap_); }))
    return std::nullopt;

  // The first later write has seen all decided writes, so its base was their winner.
  const auto first = std::ranges::find_if_not(later, &concurrent_write::is_note);
  if (first == later.end()) return current;
  return first->resolves_siblings ? crdt::dot{} : first->base;
}

/// Follows the bases from `winner` through the first `count` writes. Stops at an unknown write, at
/// a write that created the record, and at a write that merged all siblings.
conflict_history::lineage conflict_history::trace_lineage(std::size_t count,
                                                          crdt::dot winner) const {
  lineage known{std::vector<bool>(count), nullptr, winner};
  // The writes are sorted by time, so one backward pass meets each base after its successor.
  for (auto end = count; end > 0 && !known.unknown_base.none(); --end) {
    const auto& write = writes_[end - 1];
    if (write.id != known.unknown_base || !write.path.empty()) continue;
    known.contains[end - 1] = true;
    known.oldest = &write;
    known.unknown_base = write.resolves_siblings ? crdt::dot{} : write.base;
  }
  return known;
}

/// Returns true if the write `id` may belong to the unknown part of the winner's lineage, or may
/// have been deleted there. Such a write must not be reported as lost.
///
/// Any of three facts rules this out:
/// - The oldest known ancestor of the winner had not seen the write.
/// - No unknown write has seen the write.
/// - The write was observed to be concurrent with the newest unknown ancestor.
bool conflict_history::may_precede(const crdt::dot& id, const lineage& known) const {
  if (known.oldest != nullptr && !known.oldest->context.covers(id)) return false;
  if (known.unknown_base.none() || id == known.unknown_base) return true;
  if (!gap_.covers(id)) return false;
  const auto observed = std::ranges::find(siblings_, id, &observed_sibling::id);
  const bool was_concurrent = observed != siblings_.end() &&
                              std::ranges::count(observed->concurrent, known.unknown_base) > 0;
  return !was_concurrent;
}

std::vector<lost_write> conflict_history::find_lost_despite_gap(std::size_t count,
                                                                const lineage& known) const {
  if (count == 0) return {};
  // Start with the lost writes of single fields. A field has no base to follow across the gap, so
  // such a write is certainly lost only if no unknown write has seen it.
  auto lost = find_lost_writes(writes_, count);
  std::erase_if(lost, [&](const lost_write& each) {
    return writes_[each.index].path.empty() || gap_.covers(writes_[each.index].id);
  });

  // A write of the whole record is lost if it is certainly outside the winner's lineage.
  const auto unknown_winner = writes_.size();  // See to_requests().
  for (std::size_t i = 0; i < count; ++i) {
    const auto& write = writes_[i];
    const bool writes_record = write.path.empty() && write.kind != crdt::change_kind::clear;
    if (writes_record && !known.contains[i] && !may_precede(write.id, known))
      lost.push_back({.index = i, .overwritten_by = unknown_winner});
  }
  return lost;
}

/// Appends the lost siblings whose log entries are unknown.
void conflict_history::append_lost_siblings(const lineage& known,
                                            std::vector<lost_request>& out) const {
  for (const auto& each : siblings_) {
    const bool is_unknown =
        gap_.covers(each.id) && std::ranges::count(writes_, each.id, &concurrent_write::id) == 0;
    if (is_unknown && !may_precede(each.id, known))
      out.push_back({{each.id, each.timestamp, each.node, {}, {}}, {}});
  }
}

/// Converts `lost` to requests. An `overwritten_by` beyond `writes_` stands for an unknown write.
std::vector<conflict_history::lost_request> conflict_history::to_requests(
    const std::vector<lost_write>& lost) const {
  std::vector<lost_request> requests;
  for (const auto& each : lost) {
    if (writes_[each.index].metadata.empty()) continue;  // A remote write, or a periodic task.
    const bool knows_winner = each.overwritten_by < writes_.size();
    const auto extent = extent_of(std::span{writes_}.subspan(each.index));
    requests.push_back({writes_[each.index],
                        knows_winner ? writes_[each.overwritten_by].node : std::string{},
                        each.parts >= extent.parts ? extent.records : 0});
  }
  return requests;
}

/// The encoding has three parts: the gap, the writes and the siblings.
void conflict_history::encode(std::string& out) const {
  gap_.encode(out);

  crdt::put_varint(writes_.size(), out);
  for (const auto& each : writes_) {
    put_dot(each.id, out);
    crdt::put_fixed64(each.timestamp.value, out);
    crdt::put_text(each.node, out);
    put_dot(each.base, out);
    out.push_back(static_cast<char>(each.kind));
    out.push_back(each.resolves_siblings ? 1 : 0);
    crdt::put_text(each.path, out);
    crdt::put_text(each.metadata, out);
    each.context.encode(out);
  }

  crdt::put_varint(siblings_.size(), out);
  for (const auto& each : siblings_) {
    put_dot(each.id, out);
    crdt::put_fixed64(each.timestamp.value, out);
    crdt::put_text(each.node, out);
    crdt::put_varint(each.concurrent.size(), out);
    for (const auto& other : each.concurrent) put_dot(other, out);
  }
}

bool conflict_history::merge_encoded(std::string_view& input, const crdt::version_vector& applied) {
  crdt::varint_reader in{input};
  // The gap. `in` and decode() both advance `input`.
  auto gap = crdt::version_vector::decode(input);
  if (!gap) return false;
  gap->intersect(applied);
  add_gap(*gap);

  // The writes.
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    concurrent_write write{read_dot(in), {in.fixed64()}, std::string{in.text()}, read_dot(in), {}};
    write.kind = static_cast<crdt::change_kind>(in.byte());
    write.resolves_siblings = in.byte() != 0;
    write.path = in.text();
    write.metadata = in.text();
    auto context = crdt::version_vector::decode(input);
    if (!context || !in.ok()) return false;
    write.context = std::move(*context);
    write.context.rebase(applied.base());
    if (applied.covers(write.id)) append(std::move(write));
  }

  // The siblings, each with the versions that it is concurrent with.
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    observed_sibling sibling{read_dot(in), {in.fixed64()}, std::string{in.text()}, {}};
    for (auto others = in.varint(); others > 0 && in.ok(); --others)
      sibling.concurrent.push_back(read_dot(in));
    if (in.ok() && applied.covers(sibling.id))
      add_sibling(sibling.id, sibling.timestamp, sibling.node, sibling.concurrent);
  }
  return in.ok();
}

}  // namespace understudy::multi_writer

// A conflict is decided in three steps:
//
// 1. count_stable() finds the prefix of the writes that no later write can affect.
// 2. find_lost_writes() splits that prefix by field.
// 3. resolve_conflict() picks the winner of one field, marks its lineage, and reports the rest.
//
// The functions refer to writes by their indexes in the sorted list.
#include "actors/replication/multi_writer/conflicts/conflict_resolution.hpp"

#include "actors/replication/multi_writer/conflicts/write_notes.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <tuple>

namespace understudy::multi_writer {

namespace {

using index_list = std::vector<std::size_t>;

/// Last-write-wins. The node and the origin break ties in the same way on every replica.
bool is_newer(const concurrent_write& a, const concurrent_write& b) {
  return std::tie(a.timestamp, a.node, a.id.origin) > std::tie(b.timestamp, b.node, b.id.origin);
}

/// Returns the one of `siblings` that a read shows: the newest, except that any put beats a
/// concurrent delete. `siblings` must not be empty.
std::size_t winner_of(const std::vector<concurrent_write>& writes, const index_list& siblings) {
  return *std::ranges::max_element(siblings, [&](std::size_t a, std::size_t b) {
    if (writes[a].is_put() != writes[b].is_put()) return writes[b].is_put();
    return is_newer(writes[b], writes[a]);
  });
}

/// Answers causality queries about the first `count` writes of one record.
class causal_history {
 public:
  causal_history(const std::vector<concurrent_write>& writes, std::size_t count) : writes_(writes) {
    for (std::size_t i = 0; i < count; ++i) by_origin_[writes[i].id.origin].push_back(i);
  }

  /// Returns the writes that no other write has seen.
  index_list siblings() const {
    // An origin's last write has seen its earlier ones, so only the last can be a sibling.
    index_list last;
    for (const auto& [origin, origin_writes] : by_origin_) last.push_back(origin_writes.back());
    return not_superseded(last);
  }

  /// Returns the siblings that the record had when `child` was executed.
  index_list siblings_seen_by(const concurrent_write& child) const {
    index_list last;
    for (const auto& [origin, origin_writes] : by_origin_)
      if (const auto seen = last_up_to(origin_writes, child.context[origin])) last.push_back(*seen);
    return not_superseded(last);
  }

  /// Returns the index of the write `id`, or nullopt if it is unknown.
  std::optional<std::size_t> find(const crdt::dot& id) const {
    const auto origin_writes = by_origin_.find(id.origin);
    if (origin_writes == by_origin_.end()) return std::nullopt;
    const auto at = last_up_to(origin_writes->second, id.number);
    return at && writes_[*at].id == id ? at : std::nullopt;
  }

  /// Returns the known writes on which `child` was built.
  index_list parents_of(const concurrent_write& child) const {
    // The usual case: the write names its base.
    if (!child.resolves_siblings && !child.base.none()) {
      const auto base = find(child.base);
      return base ? index_list{*base} : index_list{};
    }

    auto found = siblings_seen_by(child);
    if (child.path.empty()) {
      if (child.resolves_siblings) return found;
      // The handler found no record, so the write descends from the newest delete that it has seen.
      std::erase_if(found, [&](std::size_t each) { return writes_[each].is_put(); });
    }

    // The write of a field replaces all versions of that field, but has read only their winner.
    return found.empty() ? found : index_list{winner_of(writes_, found)};
  }

 private:
  /// Returns the last of `origin_writes` whose entry number is at most `number`.
  std::optional<std::size_t> last_up_to(const index_list& origin_writes,
                                        std::uint64_t number) const {
    const auto after = std::ranges::upper_bound(
        origin_writes, number, {}, [&](std::size_t each) { return writes_[each].id.number; });
    return after == origin_writes.begin() ? std::nullopt : std::optional{*std::prev(after)};
  }

  /// Returns the writes of `subset` that no other write of `subset` has seen.
  index_list not_superseded(const index_list& subset) const {
    index_list left;
    std::ranges::copy_if(subset, std::back_inserter(left), [&](std::size_t each) {
      return std::ranges::none_of(
          subset, [&](std::size_t other) { return writes_[other].has_seen(writes_[each]); });
    });
    return left;
  }

  const std::vector<concurrent_write>& writes_;
  std::map<crdt::origin_id, index_list> by_origin_;
};

/// Marks the write `last` and all its ancestors. The result has one flag per write.
std::vector<bool> lineage_of(const std::vector<concurrent_write>& writes, std::size_t count,
                             const causal_history& before, std::size_t last) {
  std::vector<bool> in_lineage(count, false);
  index_list unvisited{last};
  while (!unvisited.empty()) {
    const auto next = unvisited.back();
    unvisited.pop_back();
    if (in_lineage[next]) continue;
    in_lineage[next] = true;
    for (const auto parent : before.parents_of(writes[next])) unvisited.push_back(parent);
  }
  return in_lineage;
}

/// Returns each origin's last delete in `lineage`. The origin's earlier deletes have seen less.
index_list erases_in_lineage(const std::vector<concurrent_write>& writes,
                             const std::vector<bool>& lineage) {
  std::map<crdt::origin_id, std::size_t> last;
  for (std::size_t i = 0; i < lineage.size(); ++i)
    if (lineage[i] && !writes[i].is_put()) last[writes[i].id.origin] = i;
  index_list found;
  for (const auto& [origin, at] : last) found.push_back(at);
  return found;
}

/// Returns the last write in `lineage` that had not seen `lost`, by binary search. If the lineage
/// has branches, returns any write that had not seen `lost`.
std::optional<std::size_t> last_concurrent_write(const std::vector<concurrent_write>& writes,
                                                 const index_list& lineage,
                                                 const concurrent_write& lost) {
  std::optional<std::size_t> found;
  for (std::size_t low = 0, high = lineage.size(); low < high;) {
    const auto middle = (low + high) / 2;
    if (writes[lineage[middle]].has_seen(lost)) {
      high = middle;
    } else {
      found = lineage[middle];
      low = middle + 1;
    }
  }
  return found;
}

/// Returns the indexes of the first `count` writes by their paths, without the removals of map
/// entries and the versions that these have removed.
///
/// Suppose that nodes a and b write an entry concurrently, and that b then removes it. The version
/// of b was the newer one, but that of a survives. A reset of the record removes entries likewise.
std::map<std::string_view, index_list> group_by_path(const std::vector<concurrent_write>& writes,
                                                     std::size_t count) {
  std::map<std::string_view, crdt::version_vector> removed;
  crdt::version_vector reset;
  for (const auto& each : std::span{writes}.first(count)) {
    if (!each.is_put()) removed[each.path].merge(each.context);
    if (each.path == crdt::lww_cell_id) reset.merge(each.context);
  }

  std::map<std::string_view, index_list> by_path;
  for (std::size_t i = 0; i < count; ++i) {
    const auto& write = writes[i];
    if (write.is_note() || write.path == repeated_fields_path) continue;
    const bool is_entry = !write.path.empty() && !write.path.starts_with(crdt::lww_cell_id);
    const bool is_gone =
        !write.is_put() || removed[write.path].covers(write.id) || reset.covers(write.id);
    if (!is_entry || !is_gone) by_path[write.path].push_back(i);
  }
  return by_path;
}

/// Returns the indexes of the writes whose paths overlap `path`, in ascending order.
///
/// One write can have thousands of paths, so comparing all pairs would be too slow. Only two paths
/// contain others: the empty path (the whole record) and `lww_cell_id`. These two are compared with
/// all paths, and any other path only with these two and with itself.
index_list writes_overlapping(std::string_view path,
                              const std::map<std::string_view, index_list>& by_path) {
  index_list found;
  const auto add = [&](const auto& other) {
    if (crdt::paths_overlap(other.first, path))
      found.insert(found.end(), other.second.begin(), other.second.end());
  };
  if (path.empty() || path == crdt::lww_cell_id)
    std::ranges::for_each(by_path, add);
  else
    for (const auto other : {std::string_view{}, crdt::lww_cell_id, path})
      if (const auto at = by_path.find(other); at != by_path.end()) add(*at);
  std::ranges::sort(found);
  return found;
}

/// Returns the deletes among the first `count` writes whose record has its old fields again.
///
/// Suppose that node a deletes a record, while node b increments its counter. The increment repeats
/// the title that node b has read, so the record is back with that title.
std::vector<lost_write> find_undone_erases(const std::vector<concurrent_write>& writes,
                                           std::size_t count) {
  // A later delete removes the repeated fields again, and a later reset replaces them.
  crdt::version_vector erased;
  crdt::version_vector reset;
  for (const auto& each : std::span{writes}.first(count)) {
    if (each.path.empty() && !each.is_put()) erased.merge(each.context);
    if (each.path == crdt::lww_cell_id) reset.merge(each.context);
  }
  index_list repeats;
  for (std::size_t i = 0; i < count; ++i) {
    const bool is_gone = erased.covers(writes[i].id) || reset.covers(writes[i].id);
    if (writes[i].path == repeated_fields_path && !is_gone) repeats.push_back(i);
  }

  std::vector<lost_write> undone;
  for (std::size_t i = 0; i < count; ++i) {
    if (!writes[i].erases_record() || reset.covers(writes[i].id)) continue;
    const auto concurrent = std::ranges::find_if(
        repeats, [&](std::size_t each) { return !writes[each].has_seen(writes[i]); });
    if (concurrent != repeats.end()) undone.push_back({i, *concurrent});
  }
  return undone;
}

/// Returns the removals of map entries among the first `count` writes that a concurrent write of
/// the entry has undone.
std::vector<lost_write> find_undone_removals(const std::vector<concurrent_write>& writes,
                                             std::size_t count) {
  std::map<std::string_view, crdt::version_vector> removed;
  crdt::version_vector all_removed;
  std::set<crdt::dot> resets;
  std::map<std::string_view, index_list> stores;
  for (std::size_t i = 0; i < count; ++i) {
    const auto& each = writes[i];
    if (each.path == crdt::lww_cell_id) resets.insert(each.id);
    if (each.path == crdt::lww_cell_id || each.path.empty())
      all_removed.merge(each.context);
    else if (const auto repeated = read_note(each.path, note_kind::repeated_entry))
      stores[*repeated].push_back(i);
    else if (each.is_put())
      stores[each.path].push_back(i);
    else if (!each.is_note())
      removed[each.path].merge(each.context);
  }

  std::vector<lost_write> undone;
  for (std::size_t i = 0; i < count; ++i) {
    const auto& removal = writes[i];
    if (removal.kind != crdt::change_kind::erase || resets.contains(removal.id)) continue;
    const auto found = stores.find(removal.path);
    if (found == stores.end() || all_removed.covers(removal.id)) continue;

    // A write that no removal has seen keeps the entry, unless the remover has added it again.
    const auto concurrent = std::ranges::find_if(found->second, [&](std::size_t each) {
      const auto& store = writes[each];
      const bool is_gone = all_removed.covers(store.id) || removed[removal.path].covers(store.id);
      return !is_gone && !store.has_seen(removal);
    });
    if (concurrent == found->second.end()) continue;
    const bool is_added_again = std::ranges::any_of(found->second, [&](std::size_t each) {
      return writes[each].has_seen(removal) && !writes[each].has_seen(writes[*concurrent]);
    });
    if (!is_added_again) undone.push_back({i, *concurrent});
  }
  return undone;
}

}  // namespace

bool is_earlier(const concurrent_write& a, const concurrent_write& b) {
  return std::tie(a.timestamp, a.node, a.id, a.path) < std::tie(b.timestamp, b.node, b.id, b.path);
}

std::size_t count_stable(const std::vector<concurrent_write>& writes,
                         const crdt::version_vector& stable_vector) {
  // Start with the longest prefix that every replica has.
  std::size_t count = 0;
  while (count < writes.size() && stable_vector.covers(writes[count].id)) ++count;
  if (count == writes.size()) return count;

  // Summarize both sides of that boundary: what all later writes have seen, and what the prefix has
  // of each origin.
  auto seen_by_rest = writes[count].context;
  for (auto i = count + 1; i < writes.size(); ++i) seen_by_rest.intersect(writes[i].context);
  std::map<crdt::origin_id, std::vector<std::uint64_t>> before;  // Ascending entry numbers.
  for (std::size_t i = 0; i < count; ++i)
    before[writes[i].id.origin].push_back(writes[i].id.number);
  const auto unseen = [&](const auto& origin_writes) {
    return !origin_writes.second.empty() &&
           seen_by_rest[origin_writes.first] < origin_writes.second.back();
  };

  // Shrink the prefix until every write after the prefix has seen every write in the prefix.
  while (std::ranges::any_of(before, unseen)) {
    --count;
    before[writes[count].id.origin].pop_back();
    seen_by_rest.intersect(writes[count].context);
  }
  return count;
}

conflict_outcome resolve_conflict(const std::vector<concurrent_write>& writes, std::size_t count) {
  ensure(count > 0 && count <= writes.size(), count, writes.size());
  const causal_history before{writes, count};

  // If no sibling is left, fall back on the newest write.
  const auto siblings = before.siblings();
  const auto winner = siblings.empty() ? count - 1 : winner_of(writes, siblings);

  // Collect the writes on which the winner was built, in the order of time.
  const auto in_lineage = lineage_of(writes, count, before, winner);
  const auto erasers = erases_in_lineage(writes, in_lineage);
  index_list lineage;
  for (std::size_t i = 0; i < count; ++i)
    if (in_lineage[i]) lineage.push_back(i);

  // A write outside the lineage is lost, unless the record looks as if the write had happened.
  conflict_outcome found{winner, {}, {}, lineage};
  for (std::size_t i = 0; i < count; ++i) {
    const auto& write = writes[i];
    if (in_lineage[i] || write.kind == crdt::change_kind::clear) continue;

    // A delete that lost to another delete still has its effect.
    if (!write.is_put() && !writes[winner].is_put()) continue;

    // A delete in the lineage that has seen the write would have removed it anyway.
    const bool was_erased = std::ranges::any_of(
        erasers, [&](std::size_t each) { return writes[each].has_seen(write); });
    if (was_erased) continue;

    found.lost.push_back(i);
    found.overwritten_by.push_back(last_concurrent_write(writes, lineage, write).value_or(winner));
  }
  return found;
}

std::vector<lost_write> find_lost_writes(const std::vector<concurrent_write>& writes,
                                         std::size_t count) {
  const auto by_path = group_by_path(writes, count);
  std::vector<lost_write> lost;
  std::map<crdt::dot, std::size_t> positions;
  const auto report = [&](const lost_write& found) {
    const auto [position, is_new] = positions.try_emplace(writes[found.index].id, lost.size());
    if (is_new)
      lost.push_back(found);
    else
      ++lost[position->second].parts;
  };
  std::ranges::for_each(find_undone_erases(writes, count), report);
  std::ranges::for_each(find_undone_removals(writes, count), report);

  index_list lineage;
  for (const auto& each : by_path) {
    // Decide this field together with the writes that overlap it, such as a delete of the record.
    const auto subset_indexes = writes_overlapping(each.first, by_path);
    std::vector<concurrent_write> subset;
    for (const auto i : subset_indexes) subset.push_back(writes[i]);
    const auto outcome = resolve_conflict(subset, subset.size());

    // The overlapping writes are reported with their own path.
    for (std::size_t i = 0; i < outcome.lost.size(); ++i)
      if (subset[outcome.lost[i]].path == each.first)
        report({subset_indexes[outcome.lost[i]], subset_indexes[outcome.overwritten_by[i]]});
    if (each.first.empty())
      for (const auto i : outcome.lineage) lineage.push_back(subset_indexes[i]);
  }
  std::ranges::for_each(find_overridden_writes(std::span{writes}.first(count), lineage), report);
  return lost;
}

}  // namespace understudy::multi_writer

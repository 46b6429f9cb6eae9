#include "actors/replication/multi_writer/crdt/counters/reset_log.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace understudy::crdt {

namespace {

/// Keeps obsolete resets to at most a quarter of the reset log.
constexpr std::size_t gc_steps_per_add = 4;
constexpr std::size_t gc_steps_per_pass = 1000;

}  // namespace

void reset_log::add(location key, const counter_reset& reset, const version_vector& stable_vector) {
  // A reset of an origin's own increments needs no record, because every later entry of that origin
  // has observed the reset.
  if (reset.reset_by.origin == key.origin) return;

  // Keep only the reset that has observed the most. From now on, follow the origin's context.
  origin_contexts_.try_emplace(key.origin);
  const auto [it, added] = resets_.try_emplace(std::move(key), reset);
  if (!added && it->second.until < reset.until) it->second = reset;

  evict_obsolete(gc_steps_per_add, stable_vector);
}

void reset_log::on_entry_applied(const entry& applied) {
  if (origin_contexts_.empty()) return;
  if (const auto it = origin_contexts_.find(applied.id.origin); it != origin_contexts_.end())
    it->second = applied.context;
}

void reset_log::collect_garbage(const version_vector& stable_vector) {
  if (!resets_.empty()) evict_obsolete(gc_steps_per_pass, stable_vector);
}

void reset_log::evict_obsolete(std::size_t count, const version_vector& stable_vector) {
  const auto is_obsolete = [&](const auto& each) {
    const auto& reset_by = each.second.reset_by;
    return stable_vector.covers(reset_by) ||
           origin_contexts_.at(each.first.origin).covers(reset_by);
  };

  // Continue where the previous call has stopped, and wrap around at the end.
  auto it = resets_.lower_bound(gc_cursor_);
  for (auto remaining = std::min(count, resets_.size()); remaining > 0; --remaining) {
    if (it == resets_.end()) it = resets_.begin();
    it = is_obsolete(*it) ? resets_.erase(it) : std::next(it);
  }
  gc_cursor_ = it == resets_.end() ? location{} : it->first;
  if (resets_.empty()) origin_contexts_.clear();
}

}  // namespace understudy::crdt

#include "actors/replication/multi_writer/conflicts/conflict_audit.hpp"

#include <utility>

namespace understudy::multi_writer {

void conflict_audit::add_entry(const crdt::entry& next) {
  if (resolved_.covers(next.id)) return;
  for (const auto& change : next.changes) {
    // Even a write without other effects may undo a delete that it has not seen.
    const std::string key{change.key};
    if (const auto last = last_writes_.find(key); last != last_writes_.end()) {
      const bool misses_erase = !last->second.is_put && !next.context.covers(last->second.id);
      if (misses_erase && crdt::repeats_fields(change)) suspects_.insert(key);
    }

    // Skip the changes that write no single record.
    const auto effects = crdt::effects_of(change);
    if (effects.empty() || change.kind == crdt::change_kind::clear ||
        change.kind == crdt::change_kind::base_vector)
      continue;

    // Siblings are the direct evidence of a conflict.
    if (records_.get(key).form == crdt::record_form::siblings) suspects_.insert(key);

    // The audit already follows this record. The record is a suspect if this write was not built on
    // the previous one: it has read another version, or has not seen the previous write at all.
    const last_write current{next.id, effects.back().kind == crdt::change_kind::put};
    if (const auto found = last_writes_.find(key); found != last_writes_.end()) {
      const auto previous = std::exchange(found->second, current).id;
      const bool has_other_base = !change.base.none() && change.base != previous;
      const bool breaks_chain = has_other_base || !next.context.covers(previous);
      if (previous != next.id && breaks_chain) suspects_.insert(key);
      continue;
    }

    // Start to follow a record at its first local write. Other nodes report their own losses.
    if (next.node != node_) continue;
    if (last_writes_.size() < followed_keys_max)
      last_writes_.emplace(key, current);
    else
      incomplete_ = true;
  }
}

std::set<std::string> conflict_audit::finish() {
  if (!has_snapshot_) return std::move(suspects_);
  // A snapshot may contain later writes to a record, which have no entry in this log.
  for (const auto& [key, last] : last_writes_) {
    const bool was_replaced =
        last.is_put ? records_.get(key).id != last.id : records_.contains(key);
    if (was_replaced) suspects_.insert(key);
  }
  return std::move(suspects_);
}

}  // namespace understudy::multi_writer

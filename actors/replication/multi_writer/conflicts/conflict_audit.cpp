#include "actors/replication/multi_writer/conflicts/conflict_audit.hpp"

#include <utility>

namespace understudy::multi_writer {

void conflict_audit::add_entry(const crdt::entry& next) {
  if (resolved_.covers(next.id)) return;
  for (const auto& change : next.changes) {
    const auto effects = crdt::effects_of(change);
    if (effects.empty() || change.kind == crdt::change_kind::clear ||
        change.kind == crdt::change_kind::base_vector)
      continue;
    const std::string key{change.key};
    if (records_.get(key).form == crdt::record_form::siblings) suspects_.insert(key);
    const last_write current{next.id, effects.back().kind == crdt::change_kind::put};
    if (const auto found = last_writes_.find(key); found != last_writes_.end()) {
      const auto previous = std::exchange(found->second, current).id;
      const bool has_other_base = !change.base.none() && change.base != previous;
      if (previous != next.id && (has_other_base || !next.context.covers(previous)))
        suspects_.insert(key);
    } else if (next.node == node_ && last_writes_.size() < followed_keys_max) {
      last_writes_.emplace(key, current);
    } else if (next.node == node_) {
      incomplete_ = true;
    }
  }
}

std::set<std::string> conflict_audit::finish() {
  if (!has_snapshot_) return std::move(suspects_);
  // A snapshot may contain later writes to a record, which have no entry in this log.
  for (const auto& [key, last] : last_writes_)
    if (last.is_put ? records_.get(key).id != last.id : records_.contains(key))
      suspects_.insert(key);
  return std::move(suspects_);
}

}  // namespace understudy::multi_writer

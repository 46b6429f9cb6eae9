#include "actors/replication/multi_writer/crdt/record_cache.hpp"

#include <utility>

namespace understudy::crdt {

void record_cache::set_limit(std::size_t bytes_max) {
  bytes_max_ = bytes_max;
  evict_to_limit();
}

materialized_ptr record_cache::find(std::string_view key) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return nullptr;
  by_use_.splice(by_use_.begin(), by_use_, found->second);
  return found->second->record;
}

void record_cache::put(std::string_view key, materialized_ptr record) {
  erase(key);

  // The pinned cells hold a second copy of the key.
  const auto record_size = 2 * key.size() + record->cells.bytes() + record->bytes.capacity();
  if (!record->cells.is_pinned() || record_size > bytes_max_) return;
  by_use_.push_front({std::string{key}, std::move(record), record_size});
  by_key_.emplace(by_use_.front().key, by_use_.begin());
  bytes_ += record_size;
  evict_to_limit();
}

void record_cache::erase(std::string_view key) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return;
  const auto element = found->second;
  bytes_ -= element->bytes;
  by_key_.erase(found);
  by_use_.erase(element);
}

void record_cache::clear() {
  by_key_.clear();
  by_use_.clear();
  bytes_ = 0;
}

void record_cache::evict_to_limit() {
  while (bytes_ > bytes_max_) erase(by_use_.back().key);
}

}  // namespace understudy::crdt

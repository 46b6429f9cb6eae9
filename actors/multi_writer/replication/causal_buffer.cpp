#include "actors/multi_writer/replication/causal_buffer.hpp"

#include <iterator>
#include <utility>

namespace understudy::multi_writer {

store::apply_result causal_buffer::deliver(entry_bytes batch,
                                           std::vector<crdt::conflict>& conflicts) {
  auto outcome = store_.apply_remote_batch(batch, conflicts);
  if (!outcome.blocked) return outcome;
  const auto size = batch->size();
  if (bytes_ + size > bytes_max_) {
    batches_.clear();
    bytes_ = 0;
  }
  if (batches_[outcome.last.origin].emplace(outcome.last.number, std::move(batch)).second)
    bytes_ += size;
  return outcome;
}

/// The entries of one origin depend on each other, so only an origin's first batch can be ready.
void causal_buffer::drain(std::vector<crdt::conflict>& conflicts) {
  for (bool progress = true; std::exchange(progress, false);)
    for (auto origin = batches_.begin(); origin != batches_.end();) {
      auto& waiting = origin->second;
      while (!waiting.empty()) {
        const auto [number, batch] = *waiting.begin();
        const auto outcome = store_.apply_remote_batch(batch, conflicts);
        progress = progress || outcome.applied;
        if (outcome.blocked && outcome.last.number == number) break;
        waiting.erase(number);
        if (!outcome.blocked || !waiting.emplace(outcome.last.number, batch).second)
          bytes_ -= batch->size();
      }
      origin = waiting.empty() ? batches_.erase(origin) : std::next(origin);
    }
}

}  // namespace understudy::multi_writer

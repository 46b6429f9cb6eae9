#include "actors/replication/multi_writer/log_exchange/causal_buffer.hpp"

#include <iterator>
#include <utility>

namespace understudy::multi_writer {

store::apply_result causal_buffer::deliver(entry_bytes batch,
                                           std::vector<crdt::conflict>& conflicts) {
  auto outcome = store_.apply_remote_batch(batch, conflicts);
  if (!outcome.blocked) return outcome;
  const auto size = batch->size();
  // Like the queue for a peer, the buffer gets half of what the other claims leave.
  if (memory_.bytes() + size > memory_.limit() / 2) {
    clear();
    return outcome;
  }
  if (batches_.empty()) progress_at_ = node_.ports.clock->now();
  if (batches_[outcome.last.origin].emplace(outcome.last.number, std::move(batch)).second)
    memory_.add(size);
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
        progress_at_ = node_.ports.clock->now();
        waiting.erase(number);
        if (!outcome.blocked || !waiting.emplace(outcome.last.number, batch).second)
          memory_.remove(batch->size());
      }
      origin = waiting.empty() ? batches_.erase(origin) : std::next(origin);
    }
}

void causal_buffer::expire() {
  if (!batches_.empty() && node_.ports.clock->now() - progress_at_ > node_.timing.request_timeout)
    clear();
}

void causal_buffer::clear() {
  batches_.clear();
  memory_.set(0);
}

}  // namespace understudy::multi_writer

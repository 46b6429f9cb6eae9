#include "actors/replication/multi_writer/log_exchange/causal_buffer.hpp"

#include <iterator>
#include <utility>

namespace understudy::multi_writer {

store::apply_result causal_buffer::deliver(entry_bytes batch,
                                           std::vector<crdt::conflict>& conflicts) {
  auto outcome = store_.apply_remote_batch(batch, conflicts);
  if (!outcome.blocked) return outcome;

  // Like the queue for a peer, the buffer gets half of what the other claims leave.
  const auto size = batch->size();
  if (memory_.bytes() + size > memory_.limit() / 2) {
    clear();
    return outcome;
  }

  // A retransmitted batch may already be waiting, and then needs no further memory.
  if (batches_.empty()) progress_at_ = node_.ports.clock->now();
  auto& waiting = batches_[outcome.last.origin];
  const bool is_new = waiting.emplace(outcome.last.number, std::move(batch)).second;
  if (is_new) memory_.add(size);
  return outcome;
}

void causal_buffer::drain(std::vector<crdt::conflict>& conflicts) {
  // Applying one origin's batch may unblock another origin, so repeat until nothing applies.
  bool has_applied = true;
  while (has_applied) {
    has_applied = false;
    for (auto& [origin, waiting] : batches_) has_applied |= apply_ready_batches(waiting, conflicts);
    std::erase_if(batches_, [](const auto& each) { return each.second.empty(); });
  }
}

/// Applies the batches of one origin until one is blocked. Returns true if it has applied an entry.
bool causal_buffer::apply_ready_batches(std::map<std::uint64_t, entry_bytes>& waiting,
                                        std::vector<crdt::conflict>& conflicts) {
  bool has_applied = false;
  while (!waiting.empty()) {
    // The entries of one origin depend on each other, so only the first batch can be ready.
    const auto [number, batch] = *waiting.begin();
    const auto outcome = store_.apply_remote_batch(batch, conflicts);
    has_applied |= outcome.applied;
    const bool is_still_blocked = outcome.blocked && outcome.last.number == number;
    if (is_still_blocked) break;

    // A batch that is applied only in part waits again, under its next blocked entry.
    progress_at_ = node_.ports.clock->now();
    waiting.erase(number);
    bool waits_again = false;
    if (outcome.blocked) waits_again = waiting.emplace(outcome.last.number, batch).second;
    if (!waits_again) memory_.remove(batch->size());
  }
  return has_applied;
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

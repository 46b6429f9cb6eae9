#include "actors/multi_writer/requests/executed_requests.hpp"

#include "runtime/mutants.hpp"

#include <string>
#include <utility>

namespace understudy::multi_writer {

void executed_requests::record_entry(const crdt::dot& entry, const request_metadata& metadata) {
  if (metadata.idempotency_key == 0) return;
  outcome stored{{.text = {}, .body = std::string{metadata.reply}}, entry, metadata.fingerprint};
  const auto bytes = cost(stored);
  if (!by_idempotency_key_.try_emplace(metadata.idempotency_key, std::move(stored)).second) return;
  idempotency_keys_.push_back(metadata.idempotency_key);
  idempotency_bytes_ += bytes;
  while (idempotency_keys_.size() > limits_.idempotency_keys_max ||
         (idempotency_bytes_ > limits_.idempotency_bytes_max && idempotency_keys_.size() > 1)) {
    const auto oldest = by_idempotency_key_.find(idempotency_keys_.front());
    idempotency_bytes_ -= cost(oldest->second);
    by_idempotency_key_.erase(oldest);
    idempotency_keys_.pop_front();
  }
}

void executed_requests::record_outcome(session_id id, request_sequence sequence, outcome stored,
                                       crdt::hlc_timestamp now) {
  const auto [at, added] = sessions_.try_emplace(id);
  auto& client = at->second;
  if (added)
    client.lru_position = lru_.insert(lru_.end(), id);
  else
    lru_.splice(lru_.end(), lru_, client.lru_position);
  client.latest = std::max(client.latest, now);
  if (sequence < client.first_pending || client.outcomes.find(sequence) != nullptr) return;
  bytes_ += cost(stored);
  client.outcomes.put(sequence, std::move(stored));
  evict_over_limit();
}

void executed_requests::advance(session_id id, request_sequence first_pending) {
  const auto at = sessions_.find(id);
  if (at == sessions_.end() || first_pending <= at->second.first_pending) return;
  at->second.first_pending = first_pending;
  for (const auto& [sequence, stored] : at->second.outcomes) {
    if (sequence >= first_pending) break;
    bytes_ -= cost(stored);
  }
  at->second.outcomes.erase_below(first_pending);
}

executed_requests::request_state executed_requests::state_of(
    session_id id, request_sequence sequence, crdt::hlc_timestamp first_sent_at) const {
  if (const auto at = sessions_.find(id); at != sessions_.end()) {
    if (sequence < at->second.first_pending) return request_state::acknowledged;
    if (at->second.outcomes.find(sequence) != nullptr) return request_state::executed;
  }
  const bool any = evicted_until_ > crdt::hlc_timestamp{} && !mutant(bug::evicted_request_executed);
  return any && first_sent_at <= evicted_until_ ? request_state::evicted : request_state::fresh;
}

const executed_requests::outcome* executed_requests::find(session_id id,
                                                          request_sequence sequence) const {
  const auto at = sessions_.find(id);
  return at == sessions_.end() ? nullptr : at->second.outcomes.find(sequence);
}

const executed_requests::outcome* executed_requests::find_by_idempotency_key(
    std::uint64_t idempotency_key) const {
  const auto at = by_idempotency_key_.find(idempotency_key);
  return at == by_idempotency_key_.end() ? nullptr : &at->second;
}

void executed_requests::evict_over_limit() {
  while (sessions_.size() > limits_.sessions_max || (bytes_ > limits_.bytes_max && !lru_.empty())) {
    const auto oldest = sessions_.find(lru_.front());
    mark_evicted_until(oldest->second.latest);
    for (const auto& [sequence, stored] : oldest->second.outcomes) bytes_ -= cost(stored);
    sessions_.erase(oldest);
    lru_.pop_front();
  }
}

}  // namespace understudy::multi_writer

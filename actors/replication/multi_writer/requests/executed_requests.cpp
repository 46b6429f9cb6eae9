#include "actors/replication/multi_writer/requests/executed_requests.hpp"

#include "runtime/core/mutants.hpp"

#include <string>
#include <utility>

namespace understudy::multi_writer {

void executed_requests::record_entry(const crdt::dot& entry, crdt::hlc_timestamp written_at,
                                     const request_metadata& metadata) {
  const auto key = metadata.idempotency_key;
  if (key == 0) return;
  // A replay of the log may meet a key that expired and was used again. The later use counts.
  if (idempotency_keys_.find(key) != nullptr) expire_keys(written_at.ms());
  outcome stored{{.text = {}, .body = std::string{metadata.reply}}, entry, metadata.fingerprint};
  idempotency_keys_.insert(key, {metadata.owner, written_at.ms(),
                                 sizeof stored + metadata.reply.size(), std::move(stored)});
  idempotency_keys_.shrink_to(limits_.idempotency.bytes);
}

void executed_requests::record_outcome(session_id id, request_sequence sequence, outcome stored,
                                       crdt::hlc_timestamp now) {
  if (find(id, sequence) != nullptr) return;
  sessions_.put(id, sequence, std::move(stored), now.value);
  mark_evicted_until({sessions_.evict({limits_.sessions_max, limits_.bytes_max})});
}

executed_requests::request_state executed_requests::state_of(
    session_id id, request_sequence sequence, crdt::hlc_timestamp first_sent_at) const {
  if (const auto* client = sessions_.find(id)) {
    if (sequence < client->first_open) return request_state::acknowledged;
    if (client->replies.find(sequence) != nullptr) return request_state::executed;
  }
  const bool any = evicted_until_ > crdt::hlc_timestamp{} && !mutant(bug::evicted_request_executed);
  return any && first_sent_at <= evicted_until_ ? request_state::evicted : request_state::fresh;
}

}  // namespace understudy::multi_writer

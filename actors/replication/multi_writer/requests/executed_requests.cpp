#include "actors/replication/multi_writer/requests/executed_requests.hpp"

#include "runtime/core/bytes.hpp"

#include <string>
#include <utility>

namespace understudy::multi_writer {

void executed_requests::record_entry(const crdt::dot& entry, crdt::hlc_timestamp written_at,
                                     const request_metadata& metadata) {
  if (metadata.idempotency_key == 0) return;
  std::string result;
  result.reserve(3 * sizeof(std::uint64_t) + metadata.reply.size());
  for (const auto each : {entry.origin.value, entry.number, metadata.fingerprint})
    put_u64(result, each);
  result += metadata.reply;
  keys_.insert(metadata.idempotency_key,
               {std::move(result), written_at.ms(), {limits_.idempotency_seconds}, metadata.owner});
}

std::optional<executed_requests::outcome> executed_requests::find_by_idempotency_key(
    std::uint64_t idempotency_key) const {
  const auto* result = keys_.find(idempotency_key);
  if (result == nullptr) return std::nullopt;
  const auto* numbers = result->data();
  return outcome{{.text = {}, .body = result->substr(24)},
                 {{get_u64(numbers)}, get_u64(numbers + 8)},
                 get_u64(numbers + 16)};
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
  const bool any = evicted_until_ > crdt::hlc_timestamp{};
  return any && first_sent_at <= evicted_until_ ? request_state::evicted : request_state::fresh;
}

}  // namespace understudy::multi_writer

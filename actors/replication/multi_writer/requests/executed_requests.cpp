#include "actors/replication/multi_writer/requests/executed_requests.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/service/import_records.hpp"

#include <string>
#include <utility>

namespace understudy::multi_writer {

namespace {

// The stored result of an idempotency key: the origin and the number of the entry, the request's
// fingerprint, and then the reply.
constexpr std::size_t result_number_offset = 8;
constexpr std::size_t result_fingerprint_offset = 16;
constexpr std::size_t result_reply_offset = 24;

}  // namespace

void executed_requests::record_entry(const crdt::dot& entry, crdt::hlc_timestamp written_at,
                                     const request_metadata& metadata) {
  if (metadata.idempotency_key == 0) return;

  std::string result;
  result.reserve(result_reply_offset + metadata.reply.size());
  for (const auto each : {entry.origin.value, entry.number, metadata.fingerprint})
    put_u64(result, each);
  result += metadata.reply;
  keys_.insert(metadata.idempotency_key,
               {result, written_at.ms(), {limits_.idempotency_seconds}, metadata.owner});
}

void executed_requests::forget_keys_if_erased(const crdt::entry& applied) {
  // Only the step `begin` of a restore both clears the records and writes the marker.
  const auto& changes = applied.changes;
  if (std::ranges::count(changes, crdt::change_kind::clear, &crdt::change::kind) > 0 &&
      changes.back().key == restore_marker_key)
    keys_.forget_all(applied.timestamp.ms());
}

std::optional<executed_requests::outcome> executed_requests::find_by_idempotency_key(
    std::uint64_t idempotency_key) const {
  const auto found = keys_.find(idempotency_key);
  if (!found) return std::nullopt;

  const auto* bytes = found->result.data();
  return outcome{
      .reply = {.text = {}, .body = std::string{found->result.substr(result_reply_offset)}},
      .entry = {{get_u64(bytes)}, get_u64(bytes + result_number_offset)},
      .fingerprint = get_u64(bytes + result_fingerprint_offset)};
}

exported_keys executed_requests::exported() const {
  return {.table = &keys_, .fingerprint_offset = result_fingerprint_offset};
}

void executed_requests::record_outcome(session_id id, request_sequence sequence, outcome stored,
                                       crdt::hlc_timestamp now) {
  // The first outcome is final.
  if (find(id, sequence) != nullptr) return;
  sessions_.put(id, sequence, std::move(stored), now.value);

  // Remember how new the evicted sessions were, so that state_of() rejects their retries.
  const auto newest_evicted = sessions_.evict({limits_.sessions_max, limits_.bytes_max});
  mark_evicted_until({newest_evicted});
}

executed_requests::request_state executed_requests::state_of(
    session_id id, request_sequence sequence, crdt::hlc_timestamp first_sent_at) const {
  if (const auto* client = sessions_.find(id)) {
    if (sequence < client->first_open) return request_state::acknowledged;
    if (client->replies.find(sequence) != nullptr) return request_state::executed;
  }

  // The request is unknown. If it is old enough, its outcome may have been evicted.
  const bool has_evicted = evicted_until_ > crdt::hlc_timestamp{};
  const bool may_be_evicted = has_evicted && first_sent_at <= evicted_until_;
  return may_be_evicted ? request_state::evicted : request_state::fresh;
}

}  // namespace understudy::multi_writer

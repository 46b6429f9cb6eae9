#include "actors/multi_writer/executed_requests.hpp"

#include "runtime/mutants.hpp"

#include <utility>

namespace understudy::multi_writer {

sequence_map<executed_requests::reply_range>::iterator executed_requests::session::lower_bound(
    request_sequence sequence) const {
  const auto earlier = [sequence](const auto& each) {
    return each.first.value + (each.second.count - 1) < sequence.value;
  };
  if (completed.empty() || earlier(completed.end()[-1])) return completed.end();
  return std::partition_point(completed.begin(), completed.end(), earlier);
}

const std::pair<request_sequence, executed_requests::reply_range>*
executed_requests::session::find_range(request_sequence sequence) const {
  const auto at = lower_bound(sequence);
  return at != completed.end() && std::max(at->first, first_open) <= sequence ? &*at : nullptr;
}

bool executed_requests::record_entry(const crdt::entry& applied, const request_metadata& metadata) {
  if (!metadata.reply || mutant(bug::remote_execution_ignored)) return false;
  const auto& reply = *metadata.reply;
  if (last_reply_ == nullptr || last_reply_->body != reply.reply_body)
    last_reply_ = std::make_shared<const cached_reply>(cached_reply{
        message::Outcome::DONE, message::Reason::NONE, {}, std::string{reply.reply_body}});
  if (reply.idempotency_key != 0)
    put_by_idempotency_key(reply.idempotency_key, {last_reply_, applied.id, reply.fingerprint});
  auto& client = touch(metadata.session, applied.timestamp);
  advance(client, reply.first_open);
  if (extend(client, metadata.sequence, applied.id)) return true;
  put(client, metadata.sequence, {last_reply_, applied.id});
  evict_over_limit();
  return true;
}

void executed_requests::record_outcome(session_id id, request_sequence sequence, outcome stored,
                                       crdt::hlc_timestamp now) {
  put(touch(id, now), sequence, std::move(stored));
  evict_over_limit();
}

void executed_requests::advance(session_id id, request_sequence first_open) {
  if (const auto at = sessions_.find(id); at != sessions_.end()) advance(at->second, first_open);
}

executed_requests::request_state executed_requests::state_of(
    session_id id, request_sequence sequence, crdt::hlc_timestamp first_sent_at) const {
  if (const auto at = sessions_.find(id); at != sessions_.end()) {
    if (sequence < at->second.first_open) return request_state::acknowledged;
    if (at->second.find_range(sequence) != nullptr) return request_state::executed;
  }
  const bool any = evicted_until_ > crdt::hlc_timestamp{} && !mutant(bug::evicted_request_executed);
  return any && first_sent_at <= evicted_until_ ? request_state::evicted : request_state::fresh;
}

std::optional<executed_requests::outcome> executed_requests::find(session_id id,
                                                                  request_sequence sequence) const {
  const auto at = sessions_.find(id);
  const auto* client = at == sessions_.end() ? nullptr : at->second.find_range(sequence);
  if (client == nullptr) return std::nullopt;
  auto found = client->second.first;
  found.entry.number += sequence.value - client->first.value;
  return found;
}

const executed_requests::outcome* executed_requests::find_by_idempotency_key(
    std::uint64_t idempotency_key) const {
  const auto at = by_idempotency_key_.find(idempotency_key);
  return at == by_idempotency_key_.end() ? nullptr : &at->second;
}

std::optional<request_sequence> executed_requests::first_executed_from(
    session_id id, request_sequence from) const {
  const auto client = sessions_.find(id);
  if (client == sessions_.end()) return std::nullopt;
  from = std::max(from, client->second.first_open);
  for (auto at = client->second.lower_bound(from); at != client->second.completed.end(); ++at)
    if (!at->second.first.entry.none()) return std::max(from, at->first);
  return std::nullopt;
}

executed_requests::session& executed_requests::touch(session_id id, crdt::hlc_timestamp now) {
  const auto [at, added] = sessions_.try_emplace(id);
  auto& found = at->second;
  if (added)
    found.lru_position = lru_.insert(lru_.end(), id);
  else if (lru_.back() != id)
    lru_.splice(lru_.end(), lru_, found.lru_position);
  found.latest = std::max(found.latest, now);
  return found;
}

void executed_requests::advance(session& client, request_sequence first_open) {
  if (first_open <= client.first_open) return;
  client.first_open = first_open;
  const auto open = client.lower_bound(first_open);
  for (auto at = client.completed.begin(); at != open; ++at) bytes_ -= cost(at->second.first);
  client.completed.erase_below(open == client.completed.end() ? first_open : open->first);
}

/// Appends a request whose reply is `last_reply_` to the session's newest range. Returns false if
/// the request does not continue that range.
bool executed_requests::extend(session& client, request_sequence sequence, const crdt::dot& entry) {
  if (client.completed.empty()) return false;
  const auto& [begin, newest] = client.completed.end()[-1];
  const crdt::dot next{newest.first.entry.origin, newest.first.entry.number + newest.count};
  if (newest.first.reply != last_reply_ || entry != next || sequence <= begin ||
      sequence.value - begin.value != newest.count)
    return false;
  ++client.completed.newest().count;
  return true;
}

/// The first outcome stays: its client may have it. But what changed nothing here may have been
/// executed elsewhere.
void executed_requests::put(session& client, request_sequence sequence, outcome stored) {
  if (sequence < client.first_open) return;
  const auto* known = client.find_range(sequence);
  if (known != nullptr && !known->second.first.entry.none()) return;
  if (known != nullptr) bytes_ -= cost(known->second.first);
  bytes_ += cost(stored);
  client.completed.put(sequence, {std::move(stored)});
}

void executed_requests::put_by_idempotency_key(std::uint64_t idempotency_key, outcome stored) {
  const auto bytes = cost(stored);
  if (!by_idempotency_key_.try_emplace(idempotency_key, std::move(stored)).second) return;
  idempotency_keys_.push_back(idempotency_key);
  idempotency_bytes_ += bytes;
  while (idempotency_keys_.size() > limits_.idempotency_keys_max ||
         (idempotency_bytes_ > limits_.idempotency_bytes_max && idempotency_keys_.size() > 1)) {
    const auto oldest = by_idempotency_key_.find(idempotency_keys_.front());
    idempotency_bytes_ -= cost(oldest->second);
    by_idempotency_key_.erase(oldest);
    idempotency_keys_.pop_front();
  }
}

void executed_requests::evict_over_limit() {
  while (sessions_.size() > limits_.sessions_max || (bytes_ > limits_.bytes_max && !lru_.empty())) {
    const auto oldest = sessions_.find(lru_.front());
    mark_evicted_until(oldest->second.latest);
    for (const auto& [sequence, ended] : oldest->second.completed) bytes_ -= cost(ended.first);
    sessions_.erase(oldest);
    lru_.pop_front();
  }
}

}  // namespace understudy::multi_writer

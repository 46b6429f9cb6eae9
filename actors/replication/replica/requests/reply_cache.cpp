#include "actors/replication/replica/requests/reply_cache.hpp"

#include <utility>

namespace understudy {

session_id reply_cache::open() {
  session_id id{next_session_++};
  if (id.is_none()) id = {next_session_++};
  sessions_.touch(id, ++use_count_);
  sessions_.evict({.sessions_max = limits_.sessions_max});
  return id;
}

void reply_cache::advance(session_id id, request_sequence first_open) {
  if (!contains(id)) return;
  sessions_.touch(id, ++use_count_);
  sessions_.advance(id, first_open);
}

reply_cache::request_state reply_cache::state_of(session_id id, request_sequence sequence) const {
  const auto* client = sessions_.find(id);
  if (client == nullptr) return request_state::unknown_session;
  if (sequence < client->first_open) return request_state::stale;
  if (const auto* known = client->replies.find(sequence))
    return known->has_value() ? request_state::completed : request_state::in_flight;
  return client->replies.size() < limits_.requests_max ? request_state::fresh
                                                       : request_state::session_full;
}

reply_cache::verdict reply_cache::check(session_id id, request_sequence sequence) const {
  static const auto& session_expired =
      *new cached_reply{message::Outcome::REJECTED,
                        message::Reason::SESSION_EXPIRED,
                        "this node has restarted and no longer knows this client",
                        {}};
  switch (state_of(id, sequence)) {
    case request_state::fresh: return {true};
    case request_state::completed: return {false, find(id, sequence)};
    case request_state::unknown_session: return {false, &session_expired};
    // Drop the request instead of rejecting. A full session cannot cache the rejection, so a later
    // duplicate could still be executed.
    case request_state::session_full:
    case request_state::in_flight:
    case request_state::stale: break;
  }
  return {};
}

const reply_cache::cached_reply* reply_cache::find(session_id id, request_sequence sequence) const {
  const auto* known = sessions_.find(id, sequence);
  return known != nullptr && known->has_value() ? &known->value() : nullptr;
}

// The session `id` is evicted last, but is evicted too if the session alone is too large. Rejecting
// a request is safer than executing the request twice.
void reply_cache::store(session_id id, request_sequence sequence, entry reply) {
  if (!contains(id)) return;
  sessions_.put(id, sequence, std::move(reply), ++use_count_);
  sessions_.evict({.bytes_max = limits_.bytes_max});
}

}  // namespace understudy

#include "actors/replica/reply_cache.hpp"

#include <utility>

namespace understudy {

session_id reply_cache::open() {
  while (sessions_.size() >= limits_.sessions_max) evict(lru_.front());
  session_id id{next_session_++};
  if (id.is_none()) id = {next_session_++};
  auto& s = sessions_[id];
  s.lru_position = lru_.insert(lru_.end(), id);
  return id;
}

void reply_cache::advance(session_id id, request_sequence first_open) {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  auto& s = it->second;
  lru_.splice(lru_.end(), lru_, s.lru_position);
  if (first_open <= s.first_open) return;
  s.first_open = first_open;
  while (!s.requests.empty() && s.requests.begin()->first < first_open)
    erase(s, s.requests.begin());
}

reply_cache::request_state reply_cache::state_of(session_id id, request_sequence sequence) const {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return request_state::unknown_session;
  const auto& s = it->second;
  if (sequence < s.first_open) return request_state::stale;
  auto request = s.requests.find(sequence);
  if (request != s.requests.end())
    return request->second.has_reply ? request_state::completed : request_state::in_flight;
  return s.requests.size() < limits_.requests_max ? request_state::fresh
                                                  : request_state::session_full;
}

reply_cache::verdict reply_cache::check(session_id id, request_sequence sequence) const {
  static const cached_reply session_expired{
      message::Outcome::REJECTED,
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
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return nullptr;
  auto request = it->second.requests.find(sequence);
  return request != it->second.requests.end() && request->second.has_reply ? &request->second.reply
                                                                           : nullptr;
}

void reply_cache::start(session_id id, request_sequence sequence) {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  auto [request, added] = it->second.requests.try_emplace(sequence);
  if (added) bytes_ += cost(request->second);
  evict_to_fit(id);
}

void reply_cache::complete(session_id id, request_sequence sequence, cached_reply reply) {
  auto it = sessions_.find(id);
  if (it == sessions_.end() || sequence < it->second.first_open) return;
  auto [request, added] = it->second.requests.try_emplace(sequence);
  if (!added) bytes_ -= cost(request->second);
  request->second = {true, std::move(reply)};
  bytes_ += cost(request->second);
  evict_to_fit(id);
}

void reply_cache::drop(session_id id, request_sequence sequence) {
  auto it = sessions_.find(id);
  if (it == sessions_.end()) return;
  auto request = it->second.requests.find(sequence);
  if (request != it->second.requests.end()) erase(it->second, request);
}

void reply_cache::erase(session& owner, std::map<request_sequence, entry>::iterator it) {
  bytes_ -= cost(it->second);
  owner.requests.erase(it);
}

void reply_cache::evict(session_id id) {
  auto it = sessions_.find(id);
  for (const auto& [sequence, e] : it->second.requests) bytes_ -= cost(e);
  lru_.erase(it->second.lru_position);
  sessions_.erase(it);
}

// Evicts sessions until the cache fits, evicting `keep` last. Even `keep` is evicted if too large,
// because rejecting a request is safer than executing the request twice.
void reply_cache::evict_to_fit(session_id keep) {
  while (bytes_ > limits_.bytes_max) {
    auto oldest = lru_.front();
    if (oldest == keep && lru_.size() > 1) oldest = *std::next(lru_.begin());
    evict(oldest);
  }
}

}  // namespace understudy

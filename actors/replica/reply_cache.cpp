#include "actors/replica/reply_cache.hpp"

#include <utility>

namespace us {

session_id reply_cache::open() {
  while (sessions_.size() >= limits_.sessions_max) forget(by_use_.front());
  session_id made{next_++};
  if (made.none()) made = {next_++};
  auto& s = sessions_[made];
  s.used = by_use_.insert(by_use_.end(), made);
  return made;
}

void reply_cache::advance(session_id which, request_sequence first_open) {
  auto at = sessions_.find(which);
  if (at == sessions_.end()) return;
  auto& s = at->second;
  by_use_.splice(by_use_.end(), by_use_, s.used);
  if (first_open <= s.first_open) return;
  s.first_open = first_open;
  while (!s.requests.empty() && s.requests.begin()->first < first_open)
    erase(s, s.requests.begin());
}

reply_cache::standing reply_cache::look(session_id which, request_sequence sequence) const {
  auto at = sessions_.find(which);
  if (at == sessions_.end()) return standing::no_session;
  const auto& s = at->second;
  if (sequence < s.first_open) return standing::late;
  auto known = s.requests.find(sequence);
  if (known != s.requests.end())
    return known->second.ended ? standing::completed : standing::under_way;
  return s.requests.size() < limits_.requests_max ? standing::fresh : standing::crowded;
}

reply_cache::verdict reply_cache::judge(session_id which, request_sequence sequence) const {
  static const cached_reply session_expired{message::Outcome::REJECTED,
                           message::Reason::SESSION_EXPIRED,
                           "this node has restarted and no longer knows this client",
                           {}};
  switch (look(which, sequence)) {
    case standing::fresh: return {true};
    case standing::completed: return {false, find(which, sequence)};
    case standing::no_session: return {false, &session_expired};
    // Not refused: it is not remembered, and a copy that comes later could be executed after all.
    case standing::crowded:
    case standing::under_way:
    case standing::late: break;
  }
  return {};
}

const reply_cache::cached_reply* reply_cache::find(session_id which, request_sequence sequence) const {
  auto at = sessions_.find(which);
  if (at == sessions_.end()) return nullptr;
  auto known = at->second.requests.find(sequence);
  return known != at->second.requests.end() && known->second.ended ? &known->second.what : nullptr;
}

void reply_cache::begin(session_id which, request_sequence sequence) {
  auto at = sessions_.find(which);
  if (at == sessions_.end()) return;
  auto [made, added] = at->second.requests.try_emplace(sequence);
  if (added) bytes_ += cost(made->second);
  shrink(which);
}

void reply_cache::end(session_id which, request_sequence sequence, cached_reply with) {
  auto at = sessions_.find(which);
  if (at == sessions_.end() || sequence < at->second.first_open) return;
  auto [known, added] = at->second.requests.try_emplace(sequence);
  if (!added) bytes_ -= cost(known->second);
  known->second = {true, std::move(with)};
  bytes_ += cost(known->second);
  shrink(which);
}

void reply_cache::drop(session_id which, request_sequence sequence) {
  auto at = sessions_.find(which);
  if (at == sessions_.end()) return;
  auto known = at->second.requests.find(sequence);
  if (known != at->second.requests.end()) erase(at->second, known);
}

void reply_cache::erase(session& of, std::map<request_sequence, entry>::iterator at) {
  bytes_ -= cost(at->second);
  of.requests.erase(at);
}

void reply_cache::forget(session_id which) {
  auto at = sessions_.find(which);
  for (const auto& [sequence, e] : at->second.requests) bytes_ -= cost(e);
  by_use_.erase(at->second.used);
  sessions_.erase(at);
}

// A session that alone is too large goes as well: better refused than executed twice.
void reply_cache::shrink(session_id keep) {
  while (bytes_ > limits_.bytes_max) {
    auto oldest = by_use_.front();
    if (oldest == keep && by_use_.size() > 1) oldest = *std::next(by_use_.begin());
    forget(oldest);
  }
}

}  // namespace us

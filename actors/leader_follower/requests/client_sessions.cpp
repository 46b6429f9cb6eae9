#include "actors/leader_follower/requests/client_sessions.hpp"

#include "runtime/bytes.hpp"
#include "runtime/mutants.hpp"

#include <utility>

namespace understudy {

request_sequence client_sessions::first_open(session_id session) const {
  auto it = sessions_.find(session);
  return it == sessions_.end() ? request_sequence{} : it->second.first_open;
}

const std::string* client_sessions::find(session_id session, request_sequence sequence) const {
  auto it = sessions_.find(session);
  return it == sessions_.end() ? nullptr : it->second.replies.find(sequence);
}

void client_sessions::open_or_advance(session_id session, request_sequence first_open,
                                      log_index index) {
  // Only a session's first update may create the session. A later update must not revive an evicted
  // session, because the revived session would have forgotten the executed requests.
  const bool opens = first_open <= request_sequence{1} || mutant(bug::expired_session_revived);
  if (!opens && !contains(session)) return;
  auto& s = sessions_[session];
  if (first_open > s.first_open) {
    s.first_open = first_open;
    s.replies.erase_below(first_open);
    if (mutant(bug::replies_evicted_early)) s.replies.clear();
  }
  touch(session, s, index);
  evict();
}

void client_sessions::record(session_id session, request_sequence sequence, std::string reply,
                             log_index index) {
  auto found = sessions_.find(session);
  if (found == sessions_.end()) return;
  if (is_idempotency_session(session)) idempotency_bytes_ += reply.size();
  if (sequence >= found->second.first_open) found->second.replies.put(sequence, std::move(reply));
  touch(session, found->second, index);
  if (is_idempotency_session(session)) evict();
}

void client_sessions::save(std::string& to) const {
  for (const auto& [session, s] : sessions_) {
    put_u64(to, session.value);
    put_u64(to, s.first_open.value);
    put_u64(to, s.last_used.value);
    put_u32(to, static_cast<std::uint32_t>(s.replies.size()));
    for (const auto& [sequence, reply] : s.replies) {
      put_u64(to, sequence.value);
      put_u32(to, static_cast<std::uint32_t>(reply.size()));
      to.append(reply);
    }
  }
}

bool client_sessions::load(std::string_view from) {
  while (!from.empty()) {
    if (from.size() < 28) return false;
    const session_id session{get_u64(from.data())};
    session_state s{{get_u64(from.data() + 8)}, {get_u64(from.data() + 16)}, {}};
    const auto replies = get_u32(from.data() + 24);
    from.remove_prefix(28);
    for (std::uint32_t i = 0; i < replies; ++i) {
      if (from.size() < 12) return false;
      const request_sequence sequence{get_u64(from.data())};
      const auto length = get_u32(from.data() + 8);
      from.remove_prefix(12);
      if (length > from.size()) return false;
      if (!s.replies.is_newest(sequence)) return false;
      if (is_idempotency_session(session)) idempotency_bytes_ += length;
      s.replies.put(sequence, std::string{from.substr(0, length)});
      from.remove_prefix(length);
    }
    lru_of(session).emplace(std::pair{s.last_used, session}, char{});
    sessions_.insert_or_assign(session, std::move(s));
  }
  return true;
}

void client_sessions::touch(session_id session, session_state& s, log_index index) {
  if (s.last_used == index) return;
  auto& order = lru_of(session);
  order.erase({s.last_used, session});
  s.last_used = index;
  order.emplace(std::pair{index, session}, char{});
}

void client_sessions::evict() {
  while (session_lru_.size() > sessions_max_) evict_oldest(session_lru_);
  while (idempotency_lru_.size() > idempotency_keys_max ||
         (idempotency_bytes_ > idempotency_bytes_max && idempotency_lru_.size() > 1))
    evict_oldest(idempotency_lru_);
}

void client_sessions::evict_oldest(lru_order& lru) {
  const auto oldest = sessions_.find(lru.begin()->first.second);
  if (&lru == &idempotency_lru_)
    for (const auto& [sequence, reply] : oldest->second.replies) idempotency_bytes_ -= reply.size();
  sessions_.erase(oldest);
  lru.erase(lru.begin());
}

}  // namespace understudy

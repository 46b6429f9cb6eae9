#include "actors/leader_follower/requests/client_sessions.hpp"

#include "runtime/bytes.hpp"
#include "runtime/mutants.hpp"

#include <utility>

namespace understudy {

request_sequence client_sessions::first_open(session_id session) const {
  const auto* found = table_of(session).find(session);
  return found == nullptr ? request_sequence{} : found->first_open;
}

const std::string* client_sessions::find(session_id session, request_sequence sequence) const {
  return table_of(session).find(session, sequence);
}

void client_sessions::open_or_advance(session_id session, request_sequence first_open,
                                      log_index index) {
  // Only a session's first update may create the session. A later update must not revive an evicted
  // session, because the revived session would have forgotten the executed requests.
  const bool opens = first_open <= request_sequence{1} || mutant(bug::expired_session_revived);
  if (!opens && !contains(session)) return;
  auto& sessions = table_of(session);
  sessions.touch(session, index.value);
  if (sessions.advance(session, first_open) && mutant(bug::replies_evicted_early))
    sessions.discard_replies(session);
  evict();
}

void client_sessions::record(session_id session, request_sequence sequence, std::string reply,
                             log_index index) {
  if (!contains(session)) return;
  table_of(session).put(session, sequence, std::move(reply), index.value);
  if (is_idempotency_session(session)) evict();
}

void client_sessions::save(std::string& to) const {
  for (const auto* sessions : {&clients_, &idempotency_keys_})
    for (const auto& [session, s] : *sessions) {
      put_u64(to, session.value);
      put_u64(to, s.first_open.value);
      put_u64(to, s.last_used);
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
    const auto last_used = get_u64(from.data() + 16);
    auto& sessions = table_of(session);
    sessions.touch(session, last_used);
    sessions.advance(session, {get_u64(from.data() + 8)});
    const auto replies = get_u32(from.data() + 24);
    from.remove_prefix(28);
    for (std::uint32_t i = 0; i < replies; ++i) {
      if (from.size() < 12) return false;
      const request_sequence sequence{get_u64(from.data())};
      const auto length = get_u32(from.data() + 8);
      from.remove_prefix(12);
      if (length > from.size() || !sessions.find(session)->replies.is_newest(sequence))
        return false;
      sessions.put(session, sequence, std::string{from.substr(0, length)}, last_used);
      from.remove_prefix(length);
    }
  }
  return true;
}

void client_sessions::evict() {
  clients_.evict({.sessions_max = sessions_max_});
  idempotency_keys_.evict({idempotency_keys_max, idempotency_bytes_max, /*keeps_newest=*/true});
}

}  // namespace understudy

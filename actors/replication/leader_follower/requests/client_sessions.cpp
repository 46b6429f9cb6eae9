#include "actors/replication/leader_follower/requests/client_sessions.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/mutants.hpp"

#include <utility>

namespace understudy::raft {

std::string idempotent_outcome::encode() const {
  std::string bytes;
  put_u32(bytes, owner);
  put_u64(bytes, fingerprint);
  return bytes.append(reply);
}

idempotent_outcome idempotent_outcome::decode(std::string_view bytes) {
  if (bytes.size() < 12) return {};
  return {get_u32(bytes.data()), get_u64(bytes.data() + 4), bytes.substr(12)};
}

client_sessions::client_sessions(std::size_t sessions_max) : sessions_max_(sessions_max) {}

bool client_sessions::contains(session_id session) const {
  return clients_.find(session) != nullptr;
}

std::size_t client_sessions::size() const {
  return clients_.size() + idempotency_keys_.size();
}

request_sequence client_sessions::first_open(session_id session) const {
  const auto* found = clients_.find(session);
  return found == nullptr ? request_sequence{} : found->first_open;
}

const std::string* client_sessions::find(session_id session, request_sequence sequence) const {
  return is_idempotency_session(session) ? idempotency_keys_.find(session.value)
                                         : clients_.find(session, sequence);
}

void client_sessions::open_or_advance(session_id session, request_sequence first_open,
                                      log_index index) {
  // Only a session's first update may create the session. A later update must not revive an evicted
  // session, because the revived session would have forgotten the executed requests.
  const bool opens = first_open <= request_sequence{1} || mutant(bug::expired_session_revived);
  if (!opens && !contains(session)) return;
  clients_.touch(session, index.value);
  if (clients_.advance(session, first_open) && mutant(bug::replies_evicted_early))
    clients_.discard_replies(session);
  clients_.evict({.sessions_max = sessions_max_});
}

void client_sessions::record(session_id session, request_sequence sequence, std::string reply,
                             log_index index, std::int64_t time_ms) {
  if (is_idempotency_session(session)) {
    const auto outcome = idempotent_outcome::decode(reply);
    idempotency_keys_.insert(session.value,
                             {outcome.owner, time_ms, reply.size(), std::move(reply)});
  } else if (contains(session)) {
    clients_.put(session, sequence, std::move(reply), index.value);
  }
}

void client_sessions::trim_keys(std::int64_t time_ms, const idempotency_limits& limits) {
  idempotency_keys_.expire(time_ms, limits.age_ms());
  idempotency_keys_.shrink_to(limits.bytes);
}

void client_sessions::forget_all_keys(std::int64_t time_ms) {
  idempotency_keys_ = {};
  idempotency_keys_.mark_evicted_until(time_ms);
}

void client_sessions::save(std::string& to) const {
  const auto put_session = [&to](std::uint64_t id, request_sequence first_open,
                                 std::uint64_t last_used, std::size_t replies) {
    put_u64(to, id);
    put_u64(to, first_open.value);
    put_u64(to, last_used);
    put_u32(to, static_cast<std::uint32_t>(replies));
  };
  const auto put_reply = [&to](request_sequence sequence, const std::string& reply) {
    put_u64(to, sequence.value);
    put_u32(to, static_cast<std::uint32_t>(reply.size()));
    to.append(reply);
  };
  for (const auto& [session, s] : clients_) {
    put_session(session.value, s.first_open, s.last_used, s.replies.size());
    for (const auto& [sequence, reply] : s.replies) put_reply(sequence, reply);
  }
  idempotency_keys_.for_each(
      [&](std::uint64_t key, std::int64_t time_ms, const std::string& outcome) {
        put_session(key, idempotent_outcome::sequence, static_cast<std::uint64_t>(time_ms), 1);
        put_reply(idempotent_outcome::sequence, outcome);
      });
  // A key without a reply stands for all forgotten keys.
  if (const auto until_ms = idempotency_keys_.evicted_until_ms(); until_ms >= 0)
    put_session(all_keys_session.value, {}, static_cast<std::uint64_t>(until_ms), 0);
}

bool client_sessions::load(std::string_view from) {
  while (!from.empty()) {
    if (from.size() < 28) return false;
    const session_id session{get_u64(from.data())};
    const auto last_used = get_u64(from.data() + 16);  // A log index, or the time of a key.
    const bool is_client = !is_idempotency_session(session);
    if (is_client) {
      clients_.touch(session, last_used);
      clients_.advance(session, {get_u64(from.data() + 8)});
    }
    const auto replies = get_u32(from.data() + 24);
    from.remove_prefix(28);
    if (!is_client && replies == 0)
      idempotency_keys_.mark_evicted_until(static_cast<std::int64_t>(last_used));
    for (std::uint32_t i = 0; i < replies; ++i) {
      if (from.size() < 12) return false;
      const request_sequence sequence{get_u64(from.data())};
      const auto length = get_u32(from.data() + 8);
      from.remove_prefix(12);
      if (length > from.size() ||
          (is_client && !clients_.find(session)->replies.is_newest(sequence)))
        return false;
      record(session, sequence, std::string{from.substr(0, length)}, {last_used},
             static_cast<std::int64_t>(last_used));
      from.remove_prefix(length);
    }
  }
  return true;
}

}  // namespace understudy::raft

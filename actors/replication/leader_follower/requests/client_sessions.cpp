// The table holds two kinds of entries: the sessions of clients in `clients_`, and the idempotency
// keys in `keys_`. The log and the snapshots encode a key as a session with one reply, and
// is_idempotency_session() tells the two apart. For a key, the fields mean something else:
//
// | field | client | idempotency key |
// |---|---|---|
// | first open request | lowest unanswered sequence | lifetime in milliseconds |
// | last use | log index | time of the entry |
// | sequence of a reply | that of the request | 1, or a temporary key's lifetime in seconds |
#include "actors/replication/leader_follower/requests/client_sessions.hpp"

#include "runtime/core/bytes.hpp"

#include <utility>

namespace understudy::raft {

namespace {

// A snapshot holds each session as a header, followed by its replies:
//
//   session: id (8 bytes), first open request (8), last use (8), number of replies (4)
//   reply:   sequence number (8), length (4), bytes
constexpr std::size_t session_header_bytes = 28;
constexpr std::size_t reply_header_bytes = 12;

void put_session(std::string& to, std::uint64_t id, std::uint64_t first_open,
                 std::uint64_t last_used, std::size_t replies) {
  put_u64(to, id);
  put_u64(to, first_open);
  put_u64(to, last_used);
  put_u32(to, static_cast<std::uint32_t>(replies));
}

void put_reply(std::string& to, std::uint64_t sequence, const std::string& reply) {
  put_u64(to, sequence);
  put_u32(to, static_cast<std::uint32_t>(reply.size()));
  to.append(reply);
}

/// Returns the lifetime of a saved key in seconds. Snapshots from before keys had a lifetime have
/// the value 1, and get the default of that time.
std::uint32_t saved_key_seconds(std::uint64_t lifetime_ms) {
  constexpr std::uint32_t former_default_seconds = 24 * 60 * 60;
  if (lifetime_ms == 1) return former_default_seconds;
  return static_cast<std::uint32_t>(lifetime_ms / 1000);
}

}  // namespace

std::string idempotent_outcome::encode() const {
  std::string bytes;
  put_u32(bytes, owner);
  put_u64(bytes, fingerprint);
  return bytes.append(reply);
}

idempotent_outcome idempotent_outcome::decode(std::string_view bytes) {
  constexpr auto fingerprint_offset = sizeof(std::uint32_t);
  constexpr auto reply_offset = fingerprint_offset + sizeof(std::uint64_t);
  if (bytes.size() < reply_offset) return {};
  return {get_u32(bytes.data()), get_u64(bytes.data() + fingerprint_offset),
          bytes.substr(reply_offset)};
}

client_sessions::client_sessions(std::size_t sessions_max) : sessions_max_(sessions_max) {}

bool client_sessions::contains(session_id session) const {
  return clients_.find(session) != nullptr;
}

std::size_t client_sessions::size() const {
  return clients_.size() + keys_.size();
}

request_sequence client_sessions::first_open(session_id session) const {
  const auto* found = clients_.find(session);
  return found == nullptr ? request_sequence{} : found->first_open;
}

const std::string* client_sessions::find(session_id session, request_sequence sequence) const {
  return is_idempotency_session(session) ? keys_.find(session.value)
                                         : clients_.find(session, sequence);
}

void client_sessions::open_or_advance(session_id session, request_sequence first_open,
                                      log_index index) {
  // Only a session's first update may create the session. A later update must not revive an evicted
  // session, because the revived session would have forgotten the executed requests.
  const bool opens = first_open <= request_sequence{1};
  if (!opens && !contains(session)) return;
  clients_.touch(session, index.value);
  clients_.advance(session, first_open);
  clients_.evict({.sessions_max = sessions_max_});
}

void client_sessions::record(session_id session, request_sequence sequence, std::string reply,
                             log_index index, std::int64_t time_ms,
                             std::uint32_t idempotency_seconds) {
  if (is_idempotency_session(session)) {
    const auto owner = idempotent_outcome::decode(reply).owner;
    // A temporary key carries its own lifetime in place of the sequence number.
    const auto lifetime =
        sequence == idempotent_outcome::sequence
            ? key_lifetime{idempotency_seconds}
            : key_lifetime{static_cast<std::uint32_t>(sequence.value), /*is_temporary=*/true};
    keys_.insert(session.value, {std::move(reply), time_ms, lifetime, owner});
  } else if (contains(session)) {
    clients_.put(session, sequence, std::move(reply), index.value);
  }
}

void client_sessions::save_clients(std::string& to) const {
  for (const auto& [id, session] : clients_) {
    put_session(to, id.value, session.first_open.value, session.last_used, session.replies.size());
    for (const auto& [sequence, reply] : session.replies) put_reply(to, sequence.value, reply);
  }
}

std::optional<idempotency_table::cursor> client_sessions::save_keys(
    idempotency_table::cursor position, std::size_t bytes_max, std::string& to) const {
  const auto rest = keys_.scan(position, bytes_max, [&to](std::uint64_t key, const auto& kept) {
    const std::uint64_t seconds = kept.lifetime.seconds;
    put_session(to, key, seconds * 1000, static_cast<std::uint64_t>(kept.time_ms), /*replies=*/1);
    put_reply(to, kept.lifetime.is_temporary ? seconds : idempotent_outcome::sequence.value,
              kept.result);
  });

  // After the last key, save the time up to which keys have been forgotten, as a key without a
  // reply. It comes last, so that it covers the keys that have expired during the scan.
  if (const auto until_ms = keys_.forgotten_until_ms(); !rest && until_ms >= 0)
    put_session(to, all_keys_session.value, /*first_open=*/0, static_cast<std::uint64_t>(until_ms),
                /*replies=*/0);
  return rest;
}

std::size_t client_sessions::saved_key_bytes() const {
  // In a snapshot, the two headers take the place of each key's overhead in memory.
  return keys_.bytes() - keys_.size() * (idempotency_table::overhead_bytes - session_header_bytes -
                                         reply_header_bytes);
}

bool client_sessions::load(std::string_view from) {
  while (!from.empty()) {
    // Read the header of a client's session, or of an idempotency key.
    if (from.size() < session_header_bytes) return false;
    const session_id session{get_u64(from.data())};
    const auto first_open = get_u64(from.data() + 8);
    const auto last_used = get_u64(from.data() + 16);  // A log index, or the time of a key.
    const bool is_client = !is_idempotency_session(session);
    if (is_client) {
      clients_.touch(session, last_used);
      clients_.advance(session, {first_open});
    }
    const auto replies = get_u32(from.data() + 24);
    from.remove_prefix(session_header_bytes);

    // A key without a reply stands for the keys that are forgotten (see save_keys()).
    if (!is_client && replies == 0)
      keys_.mark_forgotten_until(static_cast<std::int64_t>(last_used));

    // Read the replies. Those of a client must be in ascending order.
    for (std::uint32_t i = 0; i < replies; ++i) {
      if (from.size() < reply_header_bytes) return false;
      const request_sequence sequence{get_u64(from.data())};
      const auto length = get_u32(from.data() + 8);
      from.remove_prefix(reply_header_bytes);
      if (length > from.size()) return false;
      if (is_client && !clients_.find(session)->replies.is_newest(sequence)) return false;
      record(session, sequence, std::string{from.substr(0, length)}, {last_used},
             static_cast<std::int64_t>(last_used), saved_key_seconds(first_open));
      from.remove_prefix(length);
    }
  }
  return true;
}

}  // namespace understudy::raft

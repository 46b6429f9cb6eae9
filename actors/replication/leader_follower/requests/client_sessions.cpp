// The table holds two kinds of entries: the sessions of clients in `clients_`, and the idempotency
// keys in `keys_`. The log and the snapshots encode a key as a session with one reply, and
// is_idempotency_session() tells the two apart.
//
// A snapshot holds each entry as a header, followed by its replies. The two kinds of headers have
// the same size, and both begin with the session id:
//
//   saved_client:  id (8 bytes), first open request (8), last used index (8), replies (4)
//   saved_key:     id (8 bytes), lifetime in ms (8),     time in ms (8),      replies (4)
//   saved_reply:   sequence number (8 bytes), length (4), bytes
#include "actors/replication/leader_follower/requests/client_sessions.hpp"

#include "runtime/core/bytes.hpp"

#include <utility>

namespace understudy::raft {

namespace {

constexpr std::size_t session_header_bytes = 28;
constexpr std::size_t reply_header_bytes = 12;
constexpr std::uint64_t millis_per_second = 1000;

/// Reads a number from the front of `from`, and removes it. The caller has checked the size.
std::uint64_t consume_u64(std::string_view& from) {
  const auto value = get_u64(from.data());
  from.remove_prefix(sizeof(std::uint64_t));
  return value;
}

std::uint32_t consume_u32(std::string_view& from) {
  const auto value = get_u32(from.data());
  from.remove_prefix(sizeof(std::uint32_t));
  return value;
}

/// The header of a client's session in a snapshot.
struct saved_client {
  session_id id;
  request_sequence first_open;
  log_index last_used;
  std::size_t reply_count;

  void append_to(std::string& to) const {
    put_u64(to, id.value);
    put_u64(to, first_open.value);
    put_u64(to, last_used.value);
    put_u32(to, static_cast<std::uint32_t>(reply_count));
  }

  static saved_client consume(std::string_view& from) {
    return {.id = {consume_u64(from)},
            .first_open = {consume_u64(from)},
            .last_used = {consume_u64(from)},
            .reply_count = consume_u32(from)};
  }
};

/// The header of an idempotency key in a snapshot. A key has one reply. A header without a reply
/// says instead that the keys up to `time_ms` are forgotten.
struct saved_key {
  session_id id;
  std::uint64_t lifetime_ms;
  std::int64_t time_ms;  ///< When the request was executed.
  std::uint32_t reply_count;

  void append_to(std::string& to) const {
    put_u64(to, id.value);
    put_u64(to, lifetime_ms);
    put_u64(to, static_cast<std::uint64_t>(time_ms));
    put_u32(to, reply_count);
  }

  static saved_key consume(std::string_view& from) {
    return {.id = {consume_u64(from)},
            .lifetime_ms = consume_u64(from),
            .time_ms = static_cast<std::int64_t>(consume_u64(from)),
            .reply_count = consume_u32(from)};
  }

  std::uint32_t lifetime_seconds() const {
    // Snapshots from before keys had a lifetime have a placeholder, and get the default of that
    // time.
    constexpr std::uint64_t former_placeholder = 1;
    constexpr std::uint32_t former_default_seconds = 24 * 60 * 60;
    if (lifetime_ms == former_placeholder) return former_default_seconds;
    return static_cast<std::uint32_t>(lifetime_ms / millis_per_second);
  }
};

/// A reply in a snapshot.
struct saved_reply {
  request_sequence sequence;
  std::string_view bytes;

  void append_to(std::string& to) const {
    put_u64(to, sequence.value);
    put_u32(to, static_cast<std::uint32_t>(bytes.size()));
    to.append(bytes);
  }

  /// Returns nullopt if `from` ends within the reply.
  static std::optional<saved_reply> consume(std::string_view& from) {
    if (from.size() < reply_header_bytes) return std::nullopt;
    const request_sequence number{consume_u64(from)};
    const auto length = consume_u32(from);
    if (length > from.size()) return std::nullopt;
    const saved_reply reply{number, from.substr(0, length)};
    from.remove_prefix(length);
    return reply;
  }
};

/// Returns the sequence number under which the reply of a key is stored. A key has only one reply
/// and needs no number, so a temporary key uses the field for its own lifetime.
request_sequence encode_key_lifetime(key_lifetime lifetime) {
  if (lifetime.is_temporary) return {lifetime.seconds};
  return idempotent_outcome::sequence;
}

/// Reverses encode_key_lifetime(). A key that is not temporary lasts for `idempotency_seconds`.
key_lifetime decode_key_lifetime(request_sequence sequence, std::uint32_t idempotency_seconds) {
  if (sequence == idempotent_outcome::sequence) return {.seconds = idempotency_seconds};
  return {.seconds = static_cast<std::uint32_t>(sequence.value), .is_temporary = true};
}

/// The table has a member for the owner, so the result of a key is the rest of its encoded outcome.
idempotent_outcome outcome_of_key(const idempotency_table::entry& kept) {
  constexpr auto reply_offset = sizeof(idempotent_outcome::fingerprint);
  if (kept.result.size() < reply_offset) return {};
  return {kept.owner, get_u64(kept.result.data()), kept.result.substr(reply_offset)};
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
  return {.owner = get_u32(bytes.data()),
          .fingerprint = get_u64(bytes.data() + fingerprint_offset),
          .reply = bytes.substr(reply_offset)};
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
  return clients_.find(session, sequence);
}

std::optional<idempotent_outcome> client_sessions::find_key(session_id key) const {
  const auto found = keys_.find(key.value);
  if (!found) return std::nullopt;
  return outcome_of_key(*found);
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
    const auto lifetime = decode_key_lifetime(sequence, idempotency_seconds);
    const auto result = std::string_view{reply}.substr(std::min(reply.size(), sizeof owner));
    keys_.insert(session.value, {result, time_ms, lifetime, owner});
  } else if (contains(session)) {
    clients_.put(session, sequence, std::move(reply), index.value);
  }
}

void client_sessions::save_clients(std::string& to) const {
  for (const auto& [id, session] : clients_) {
    const saved_client header{.id = id,
                              .first_open = session.first_open,
                              .last_used = {session.last_used},
                              .reply_count = session.replies.size()};
    header.append_to(to);
    for (const auto& [sequence, reply] : session.replies)
      saved_reply{sequence, reply}.append_to(to);
  }
}

std::optional<idempotency_table::cursor> client_sessions::save_keys(
    idempotency_table::cursor position, std::size_t bytes_max, std::string& to) const {
  const auto rest = keys_.scan(position, bytes_max, [&to](std::uint64_t key, const auto& kept) {
    const saved_key header{.id = {key},
                           .lifetime_ms = kept.lifetime.seconds * millis_per_second,
                           .time_ms = kept.time_ms,
                           .reply_count = 1};
    header.append_to(to);
    saved_reply{encode_key_lifetime(kept.lifetime), outcome_of_key(kept).encode()}.append_to(to);
  });

  // After the last key, save the time up to which keys have been forgotten. It comes last, so that
  // it covers the keys that have expired during the scan.
  const auto until_ms = keys_.forgotten_until_ms();
  const bool has_forgotten_keys = until_ms >= 0;
  if (!rest && has_forgotten_keys) {
    const saved_key forgotten{
        .id = all_keys_session, .lifetime_ms = 0, .time_ms = until_ms, .reply_count = 0};
    forgotten.append_to(to);
  }
  return rest;
}

std::size_t client_sessions::saved_key_bytes() const {
  // In a snapshot, the two headers and the owner take the place of each key's overhead in memory.
  constexpr auto saved_overhead_bytes =
      session_header_bytes + reply_header_bytes + sizeof(idempotent_outcome::owner);
  return keys_.bytes() - keys_.size() * (idempotency_table::overhead_bytes - saved_overhead_bytes);
}

bool client_sessions::load(std::string_view from) {
  while (!from.empty()) {
    if (from.size() < session_header_bytes) return false;
    const session_id session{get_u64(from.data())};
    const bool is_valid = is_idempotency_session(session) ? load_key(from) : load_client(from);
    if (!is_valid) return false;
  }
  return true;
}

bool client_sessions::load_client(std::string_view& from) {
  const auto client = saved_client::consume(from);
  clients_.touch(client.id, client.last_used.value);
  clients_.advance(client.id, client.first_open);

  // The replies must be in ascending order.
  for (std::size_t i = 0; i < client.reply_count; ++i) {
    const auto reply = saved_reply::consume(from);
    if (!reply || !clients_.find(client.id)->replies.is_newest(reply->sequence)) return false;
    record(client.id, reply->sequence, std::string{reply->bytes}, client.last_used);
  }
  return true;
}

bool client_sessions::load_key(std::string_view& from) {
  const auto key = saved_key::consume(from);
  if (key.reply_count == 0) keys_.mark_forgotten_until(key.time_ms);

  for (std::uint32_t i = 0; i < key.reply_count; ++i) {
    const auto reply = saved_reply::consume(from);
    if (!reply) return false;
    record(key.id, reply->sequence, std::string{reply->bytes}, log_index{}, key.time_ms,
           key.lifetime_seconds());
  }
  return true;
}

}  // namespace understudy::raft

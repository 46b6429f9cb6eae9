#pragma once
/// The client session table for exactly-once execution. The table stores the replies to executed
/// requests, so that the leader returns the stored reply to a retry instead of executing the
/// request again. The table is part of the replicated state and is identical on all replicas.
///
/// Beyond `sessions_max` sessions, the least recently used session (by log index) is evicted.
/// Further requests of that session are rejected as expired and are never executed twice.
///
/// A client may attach an idempotency key, its own identifier for a request. The log entry then has
/// a second outcome, of an artificial session that is derived from the key. The table keeps these
/// outcomes in an idempotency_table, so a retry is deduplicated even from another session or node.
///
/// Only the log decides when a key expires: each entry carries its time and its leader's
/// `idempotency_seconds`. If a replica used its own settings or clock, it could forget a key while
/// the leader still promises to know it.
///
/// Source: Raft thesis (Ongaro 2014), 6.3.

#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "actors/replication/replica/requests/session_table.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace understudy::raft {

/// Returns the id of the artificial client session that stores the reply for an idempotency key.
/// `key` is a nonzero scoped_idempotency_key().
constexpr session_id idempotency_session(std::uint64_t key) {
  return {key | (std::uint64_t{1} << 63)};
}
/// Stands for all keys up to some time, which are forgotten: in a snapshot, and as a session update
/// in the log entry that begins a restore.
inline constexpr session_id all_keys_session = idempotency_session(1);
/// Returns an id for a new session, from the group's time and the client's random `nonce`. Newer
/// sessions have higher ids.
///
/// A log index would not do, because `recover` or a power failure of all voters can shorten the
/// log. Suppose that the client on node a has the session of entry 5, which is lost, and the client
/// on node b then opens a session in the new entry 5. Each would receive the other's cached
/// replies.
constexpr session_id propose_session_id(std::int64_t now_ms, std::uint64_t nonce) {
  constexpr int nonce_bits = 21;  // Leaves 42 bits for the time, which last until the year 2109.
  return {
      ((static_cast<std::uint64_t>(now_ms) << nonce_bits | nonce % (1 << nonce_bits)) & INT64_MAX) |
      1};
}
/// Returns true for the pseudo-session of an idempotency key. Other ids have the top bit clear.
constexpr bool is_idempotency_session(session_id session) {
  return session.value >> 63 != 0;
}

/// The result of a request with an idempotency key, as the outcome of the key's session.
struct idempotent_outcome {
  /// The sequence number of the outcome, unless the key is temporary. The sequence number of a
  /// temporary key is its lifetime in seconds.
  static constexpr request_sequence sequence{1};

  std::uint32_t owner = 0;        ///< The share_id::number() to which the key is charged.
  std::uint64_t fingerprint = 0;  ///< See request_fingerprint().
  std::string_view reply = {};    ///< See kept_reply().

  std::string encode() const;
  /// The result points into `bytes`. Returns default values if `bytes` is too short.
  static idempotent_outcome decode(std::string_view bytes);
};

class client_sessions {
 public:
  explicit client_sessions(std::size_t sessions_max = 16384);

  bool contains(session_id session) const;
  /// Returns the lowest sequence number for which the client may still be waiting for a reply, or 0
  /// for an unknown session.
  request_sequence first_open(session_id session) const;
  /// Returns the stored reply to a client's request, or null if no reply is stored.
  const std::string* find(session_id session, request_sequence sequence) const;
  /// Returns the outcome under the idempotency_session() `key`, which is valid until the table
  /// changes, or nullopt.
  std::optional<idempotent_outcome> find_key(session_id key) const;

  /// Creates the client session if it does not exist. Otherwise discards the stored replies below
  /// `first_open`, the lowest sequence number for which the client still awaits a reply. `index` is
  /// the index of the log entry being applied.
  void open_or_advance(session_id session, request_sequence first_open, log_index index);
  /// Stores a reply of the log entry `index`. Only an idempotency key needs the entry's `time_ms`
  /// and `idempotency_seconds`.
  void record(session_id session, request_sequence sequence, std::string reply, log_index index,
              std::int64_t time_ms = 0, std::uint32_t idempotency_seconds = UINT32_MAX);
  idempotency_table& keys() { return keys_; }
  const idempotency_table& keys() const { return keys_; }

  std::size_t size() const;

  /// Appends the snapshot encoding of the clients' sessions to `to`.
  void save_clients(std::string& to) const;
  /// Appends the snapshot encoding of at most about `bytes_max` of the idempotency keys at
  /// `position` to `to`. Returns the position of the remaining keys, or nullopt if there are none.
  std::optional<idempotency_table::cursor> save_keys(idempotency_table::cursor position,
                                                     std::size_t bytes_max, std::string& to) const;
  /// Returns about how many bytes the idempotency keys take in a snapshot.
  std::size_t saved_key_bytes() const;
  /// Adds the sessions from the output of save_clients() or save_keys(). Returns false if the bytes
  /// are malformed.
  [[nodiscard]] bool load(std::string_view from);

 private:
  static std::size_t size_of(const std::string& reply) { return reply.size(); }
  using table = session_table<std::string, size_of>;

  /// Each loads one entry from the front of `from`, which must hold a whole header, and removes the
  /// entry from `from`. Returns false if the entry is malformed.
  bool load_client(std::string_view& from);
  bool load_key(std::string_view& from);

  std::size_t sessions_max_;
  // Separate tables keep idempotency keys from evicting clients.
  table clients_;  ///< The logical time is the log index.
  idempotency_table keys_;
};

}  // namespace understudy::raft

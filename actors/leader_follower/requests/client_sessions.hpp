#pragma once
/// The client session table for exactly-once execution. The table stores the replies to executed
/// requests, so that the leader returns the stored reply to a retry instead of executing the
/// request again. The table is part of the replicated state and is identical on all replicas.
///
/// Beyond `sessions_max` sessions, the least recently used session (by log index) is evicted.
/// Further requests of that session are rejected as expired and are never executed twice.
///
/// A client may attach an idempotency key, its own identifier for a request. The table then also
/// stores the reply in an artificial session derived from the key. A retry with the same key is
/// therefore deduplicated even from another session or node. The table keeps the newest
/// idempotency_keys_max keys, or fewer if the replies exceed idempotency_bytes_max.
///
/// Source: Raft thesis (Ongaro 2014), 6.3.

#include "actors/replica/session_table.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <string>
#include <string_view>

namespace understudy {

/// Returns the id of the artificial client session that stores the reply for an idempotency key.
/// `key` is the nonzero idempotency key from message::Request.
constexpr session_id idempotency_session(std::uint64_t key) {
  return {key | (std::uint64_t{1} << 63)};
}
/// Returns true for the pseudo-session of an idempotency key. Ordinary session ids derive from log
/// indexes and have the top bit clear.
constexpr bool is_idempotency_session(session_id session) {
  return session.value >> 63 != 0;
}

class client_sessions {
 public:
  static constexpr std::size_t idempotency_keys_max = 65'536;
  static constexpr std::size_t idempotency_bytes_max = 8u << 20;

  explicit client_sessions(std::size_t sessions_max = 16384) : sessions_max_(sessions_max) {}

  bool contains(session_id session) const { return table_of(session).find(session) != nullptr; }
  /// Returns the lowest sequence number for which the client may still be waiting for a reply, or 0
  /// for an unknown session.
  request_sequence first_open(session_id session) const;
  /// Returns the stored reply to a request, or null if no reply is stored.
  const std::string* find(session_id session, request_sequence sequence) const;

  /// Creates the client session if it does not exist. Otherwise discards the stored replies below
  /// `first_open`, the lowest sequence number for which the client still awaits a reply. `index` is
  /// the index of the log entry being applied.
  void open_or_advance(session_id session, request_sequence first_open, log_index index);
  void record(session_id session, request_sequence sequence, std::string reply, log_index index);

  std::size_t size() const { return clients_.size() + idempotency_keys_.size(); }

  // Appends the snapshot encoding of all sessions to `to`.
  void save(std::string& to) const;
  /// Adds the sessions from the output of save(). Returns false if the bytes are malformed.
  [[nodiscard]] bool load(std::string_view from);

 private:
  static std::size_t size_of(const std::string& reply) { return reply.size(); }
  using table = session_table<std::string, size_of>;

  table& table_of(session_id session) {
    return is_idempotency_session(session) ? idempotency_keys_ : clients_;
  }
  const table& table_of(session_id session) const {
    return is_idempotency_session(session) ? idempotency_keys_ : clients_;
  }
  void evict();

  std::size_t sessions_max_;
  // Separate tables keep idempotency keys from evicting clients. The logical time is the log index.
  table clients_;
  table idempotency_keys_;
};

}  // namespace understudy

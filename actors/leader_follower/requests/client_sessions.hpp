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

#include "actors/replica/sequence_map.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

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

  bool contains(session_id session) const { return sessions_.contains(session); }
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

  std::size_t size() const { return sessions_.size(); }

  // Appends the snapshot encoding of all sessions to `to`.
  void save(std::string& to) const;
  /// Adds the sessions from the output of save(). Returns false if the bytes are malformed.
  [[nodiscard]] bool load(std::string_view from);

 private:
  struct session_state {
    request_sequence first_open{1};
    log_index last_used;
    sequence_map<std::string> replies;
  };

  void touch(session_id session, session_state& s, log_index index);
  void evict();

  using lru_order = std::map<std::pair<log_index, session_id>, char>;
  lru_order& lru_of(session_id session) {
    return is_idempotency_session(session) ? idempotency_lru_ : session_lru_;
  }
  void evict_oldest(lru_order& lru);

  std::size_t sessions_max_;
  std::unordered_map<session_id, session_state> sessions_;
  lru_order session_lru_;
  lru_order idempotency_lru_;
  std::size_t idempotency_bytes_ = 0;
};

}  // namespace understudy

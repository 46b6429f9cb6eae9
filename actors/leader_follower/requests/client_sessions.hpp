#pragma once
/// Which requests of which client have been executed, with what reply, so that a retry is
/// answered and not executed. Part of the replicated state: every replica applies the same
/// entries and so has the same table.
///
/// Bounded: beyond `sessions_max` the session that was used longest ago (by log index) goes;
/// its client's next request is rejected as expired, never executed twice.
///
/// A request that its client gave a name of its own is also kept in a session of that name alone,
/// which no client has: whoever sends it again, by another node, say, is answered from there. Of
/// these the newest names_max are kept, or fewer if their replies have more than names_bytes_max.
/// Source: Ongaro's thesis 6.3.

#include "actors/replica/sequence_map.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace understudy {

/// The session of a named request; `name`: as message::Request has it, not 0.
constexpr session_id idempotency_session(std::uint64_t key) {
  return {key | (std::uint64_t{1} << 63)};
}
/// Others are numbered by the log.
constexpr bool is_idempotency_session(session_id session) {
  return session.value >> 63 != 0;
}

class client_sessions {
 public:
  static constexpr std::size_t idempotency_keys_max = 65'536;
  static constexpr std::size_t idempotency_bytes_max = 8u << 20;

  explicit client_sessions(std::size_t sessions_max = 16384) : sessions_max_(sessions_max) {}

  bool contains(session_id session) const { return sessions_.contains(session); }
  /// Below this every request of the session has been answered. 0 for an unknown session.
  request_sequence first_open(session_id session) const;
  /// The reply to an executed request; null when it was not executed.
  const std::string* find(session_id session, request_sequence sequence) const;

  /// Opens the session, or forgets the replies below `first_open` when it is open. `at`: the entry.
  void open_or_advance(session_id session, request_sequence first_open, log_index index);
  void record(session_id session, request_sequence sequence, std::string reply, log_index index);

  std::size_t size() const { return sessions_.size(); }

  // -- in a snapshot
  void save(std::string& to) const;
  /// Adds what save() wrote; false: the bytes are not well formed.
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

#pragma once
/// What clients were answered, so that a request that comes twice is executed once: for whoever
/// executes or passes on requests that no replicated session table remembers.
///
/// Owns sessions and, in each, the requests that are under way and the answers that the client
/// may still ask for again (from its first open sequence on). A session lives in this table only:
/// one of a former table, or one forgotten for want of room, is not known, and its requests must be
/// refused. Bounded in sessions, in requests of a session and in bytes of answers; beyond that the
/// session used longest ago is forgotten as a whole, never an answer of one that goes on. Pure: no
/// actor, no clock. Source: Ongaro's thesis 6.3.

#include "messages/ids.hpp"

#include <cstddef>
#include <list>
#include <map>
#include <string>
#include <unordered_map>
#include <utility>

#include "messages/request.capnp.h"

namespace understudy {

class reply_cache {
 public:
  struct bounds {
    std::size_t sessions_max = 16'384;
    std::size_t requests_max = 100'000;  ///< of one session, under way or kept
    std::size_t bytes_max = 64u << 20;   ///< of kept answers
  };
  struct cached_reply {
    message::Outcome outcome = message::Outcome::DONE;
    message::Reason reason = message::Reason::NONE;
    std::string text;
    std::string body;
  };
  enum class request_state {
    fresh,            ///< not seen before: execute it
    in_flight,        ///< begun and not ended: its answer will come
    completed,        ///< see find()
    stale,            ///< its client has its outcome: drop it
    session_full,     ///< the session has too many: drop it
    unknown_session,  ///< refuse it
  };

  /// `first`: number of the first session; chosen by chance, so that no two tables share one.
  explicit reply_cache(std::uint64_t first_session) : reply_cache(first_session, bounds{}) {}
  reply_cache(std::uint64_t first_session, bounds limits)
      : limits_(limits), next_session_(first_session) {}

  session_id open();
  bool contains(session_id session) const { return sessions_.contains(session); }
  /// The client waits for no outcome below `first_open` any more.
  void advance(session_id session, request_sequence first_open);

  request_state state_of(session_id session, request_sequence sequence) const;
  /// What to do with a request that has come: execute it, or answer with what is known, or neither:
  /// its client asks again, or has its outcome.
  struct verdict {
    bool should_execute = false;
    const cached_reply* cached = nullptr;
  };
  verdict check(session_id session, request_sequence sequence) const;
  /// Null unless answered.
  const cached_reply* find(session_id session, request_sequence sequence) const;
  /// For a fresh one: from now on it is under way.
  void start(session_id session, request_sequence sequence);
  /// Keeps the answer to one that is fresh or under way. No effect when the session is gone.
  void complete(session_id session, request_sequence sequence, cached_reply reply);
  /// For one under way of which nothing has to be remembered.
  void drop(session_id session, request_sequence sequence);

  std::size_t sessions() const { return sessions_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  struct entry {
    bool has_reply = false;
    cached_reply reply;
  };
  struct session {
    request_sequence first_open{1};
    std::map<request_sequence, entry> requests;
    std::list<session_id>::iterator lru_position;
  };

  static std::size_t cost(const entry& e) {
    return 128 + e.reply.text.size() + e.reply.body.size();
  }
  void erase(session& owner, std::map<request_sequence, entry>::iterator it);
  void evict(session_id session);
  void evict_to_fit(session_id keep);

  bounds limits_;
  std::uint64_t next_session_;
  std::unordered_map<session_id, session> sessions_;
  std::list<session_id> lru_;  ///< the one used longest ago first
  std::size_t bytes_ = 0;
};

/// The answer to a request that is certainly not executed.
inline reply_cache::cached_reply rejected_reply(message::Reason reason, std::string text) {
  return {message::Outcome::REJECTED, reason, std::move(text), {}};
}

}  // namespace understudy

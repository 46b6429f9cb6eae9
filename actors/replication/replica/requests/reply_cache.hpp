#pragma once
/// An in-memory reply cache that deduplicates client retries, for actors that execute or forward
/// requests without a replicated session table. The cache has no actor or clock and does no I/O.
///
/// For each client session, the cache tracks the requests in progress and the replies that the
/// client may still ask for. Older replies are discarded. Sessions exist only in this cache, so a
/// restart or an eviction makes a session unknown. The caller must reject the requests of an
/// unknown session.
///
/// The cache limits the number of sessions, the requests per session and the total reply bytes.
/// Eviction removes the least recently used session as a whole, never a single reply of a live
/// session.
///
/// Source: Raft thesis (Ongaro 2014), 6.3.

#include "actors/replication/replica/requests/session_table.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <utility>

#include "messages/request.capnp.h"

namespace understudy {

class reply_cache {
 public:
  struct bounds {
    std::size_t sessions_max = 16'384;
    std::size_t requests_max = 100'000;  ///< Maximum in-flight and cached requests per session.
    std::size_t bytes_max = 64u << 20;   ///< Maximum total size of the cached replies.
  };
  struct cached_reply {
    message::Outcome outcome = message::Outcome::DONE;
    message::Reason reason = message::Reason::NONE;
    std::string text;
    std::string body;
  };
  enum class request_state {
    fresh,            ///< The request is new and should be executed.
    in_flight,        ///< The request has started, and the reply will follow.
    completed,        ///< The reply is cached; see find().
    stale,            ///< The client already has the reply, so drop the request.
    session_full,     ///< The session has too many requests, so drop the request.
    unknown_session,  ///< The session is unknown, so reject the request.
  };

  /// `first_session` is the id of the first session. Choose the id randomly, so that different
  /// caches do not issue the same session ids.
  explicit reply_cache(std::uint64_t first_session) : reply_cache(first_session, bounds{}) {}
  reply_cache(std::uint64_t first_session, bounds limits)
      : limits_(limits), next_session_(first_session) {}

  session_id open();
  bool contains(session_id session) const { return sessions_.find(session) != nullptr; }
  /// Discards the session's requests below `first_open`, the lowest sequence number for which the
  /// client still awaits a reply.
  void advance(session_id session, request_sequence first_open);

  request_state state_of(session_id session, request_sequence sequence) const;
  /// How to handle an incoming request: execute the request, send the `cached` reply, or, if
  /// neither field is set, drop the request. After a drop, the client either retries or already has
  /// the reply.
  struct verdict {
    bool should_execute = false;
    const cached_reply* cached = nullptr;
  };
  verdict check(session_id session, request_sequence sequence) const;
  /// Returns the cached reply, or null if the request has not completed.
  const cached_reply* find(session_id session, request_sequence sequence) const;
  /// Marks a new request as in flight.
  void start(session_id session, request_sequence sequence) { store(session, sequence, {}); }
  /// Caches the reply to a new or in-flight request. Does nothing if the session was evicted.
  void complete(session_id session, request_sequence sequence, cached_reply reply) {
    store(session, sequence, std::move(reply));
  }

  std::size_t sessions() const { return sessions_.size(); }
  std::size_t bytes() const { return sessions_.bytes(); }

 private:
  using entry = std::optional<cached_reply>;  ///< Empty while the request is in flight.

  static std::size_t size_of(const entry& reply) {
    return 128 + (reply ? reply->text.size() + reply->body.size() : 0);
  }
  void store(session_id session, request_sequence sequence, entry reply);

  bounds limits_;
  std::uint64_t next_session_;
  session_table<entry, size_of> sessions_;
  std::uint64_t use_count_ = 0;  ///< The logical time of `sessions_`.
};

/// Returns a rejection, which guarantees to the client that the request was not executed.
inline reply_cache::cached_reply rejected_reply(message::Reason reason, std::string text) {
  return {message::Outcome::REJECTED, reason, std::move(text), {}};
}

}  // namespace understudy

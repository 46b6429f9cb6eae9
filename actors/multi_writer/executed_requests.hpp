#pragma once
/// Deduplicates requests in multi-writer replication. Records the replies of executed requests, so
/// that any replica can reply to a retry without executing the request again. Pure: no actor, no
/// clock.
///
/// The table learns replies from the applied entries (request_metadata.hpp). An outcome without an
/// entry, such as a rejection, is known only to the executing replica. A reply is kept until the
/// client acknowledges it. When the limit on sessions or bytes is exceeded, the least recently used
/// session is evicted. Replies are also indexed by idempotency key, up to `idempotency_keys_max`
/// keys and `idempotency_bytes_max` bytes.
///
/// Invariant: every evicted request has a timestamp of at most evicted_until(), and a request is
/// first sent before its entry gets a timestamp. An unknown request that was first sent after
/// evicted_until() has therefore not been executed. Older unknown requests are rejected.

#include "actors/multi_writer/request_metadata.hpp"
#include "actors/replica/reply_cache.hpp"
#include "actors/replica/sequence_map.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>

namespace understudy::multi_writer {

class executed_requests {
 public:
  struct bounds {
    std::size_t sessions_max = 16'384;
    std::size_t bytes_max = 64u << 20;  ///< of answers
    std::size_t idempotency_keys_max = 65'536;
    std::size_t idempotency_bytes_max = 8u << 20;
  };
  using cached_reply = reply_cache::cached_reply;
  struct outcome {
    std::shared_ptr<const cached_reply> reply;
    crdt::dot entry = {};           ///< the entry that it made; none: nothing was changed
    std::uint64_t fingerprint = 0;  ///< of a named one: tells it apart from others under its name
  };
  enum class request_state : unsigned char {
    fresh,         ///< it was not executed
    executed,      ///< see find()
    acknowledged,  ///< its client has its outcome: drop it
    evicted,       ///< it may have been executed: refuse it
  };

  executed_requests() = default;
  explicit executed_requests(bounds limits) : limits_(limits) {}

  struct request_id {
    session_id session;
    request_sequence sequence;
  };
  /// An entry was applied here, which that request made. False: its answer was not noted.
  bool record_entry(const crdt::entry& applied, const request_metadata& metadata);
  /// What is not learnt from an entry. `now`: the newest stamp.
  void record_outcome(session_id session, request_sequence sequence, outcome stored,
                      crdt::hlc_timestamp now);
  /// The client waits for no outcome below `first_open` any more.
  void advance(session_id session, request_sequence first_open);
  /// Entries up to that stamp may have been applied without being seen here.
  void mark_evicted_until(crdt::hlc_timestamp last) {
    evicted_until_ = std::max(evicted_until_, last);
  }

  request_state state_of(session_id session, request_sequence sequence,
                         crdt::hlc_timestamp first_sent_at) const;
  /// nullopt unless known.
  std::optional<outcome> find(session_id session, request_sequence sequence) const;
  /// Null unless known.
  const outcome* find_by_idempotency_key(std::uint64_t idempotency_key) const;
  /// The first one of that session, from `from` on, that made an entry which is here; nullopt: none
  /// did.
  std::optional<request_sequence> first_executed_from(session_id session,
                                                      request_sequence from) const;

  crdt::hlc_timestamp evicted_until() const { return evicted_until_; }
  std::size_t sessions() const { return sessions_.size(); }
  std::size_t bytes() const { return bytes_; }

 private:
  /// Requests in a row that were answered alike, and whose entries follow each other: the SETs of
  /// a batch are one run. A request without an entry is a run of its own.
  struct reply_range {
    outcome first;
    std::uint64_t count = 1;
  };
  struct session {
    request_sequence first_open{1};
    crdt::hlc_timestamp latest;           ///< of all that was executed in it
    sequence_map<reply_range> completed;  ///< by the first of each; that may be below first_open
    std::list<session_id>::iterator lru_position;

    /// The first run that has this request or later ones.
    sequence_map<reply_range>::iterator lower_bound(request_sequence sequence) const;
    /// The run that has it; null: none has.
    const std::pair<request_sequence, reply_range>* find_range(request_sequence sequence) const;
  };

  static std::size_t cost(const outcome& stored) {
    return 128 + stored.reply->text.size() + stored.reply->body.size();
  }
  session& touch(session_id id, crdt::hlc_timestamp now);
  void advance(session& client, request_sequence first_open);
  bool extend(session& client, request_sequence sequence, const crdt::dot& entry);
  void put(session& client, request_sequence sequence, outcome stored);
  void put_by_idempotency_key(std::uint64_t idempotency_key, outcome stored);
  void evict_over_limit();

  bounds limits_;
  std::unordered_map<session_id, session> sessions_;
  std::list<session_id> lru_;  ///< the one used longest ago first
  std::shared_ptr<const cached_reply>
      last_reply_;  ///< from an entry: the next one is often answered alike
  std::size_t bytes_ = 0;
  std::unordered_map<std::uint64_t, outcome> by_idempotency_key_;
  std::deque<std::uint64_t> idempotency_keys_;  ///< the oldest first
  std::size_t idempotency_bytes_ = 0;
  crdt::hlc_timestamp evicted_until_;
};

}  // namespace understudy::multi_writer

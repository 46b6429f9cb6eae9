#pragma once
/// Deduplicates the requests of a multi-writer replica. Pure: no actor, no clock.
///
/// A client resends a request only to the replica that received the first attempt. That replica
/// keeps the outcome by session and sequence number until the client acknowledges the outcome.
/// Beyond the limits on sessions and bytes, the least recently used session is evicted.
///
/// A retry under an idempotency key can arrive at any replica. The table therefore learns such
/// replies from the applied entries (request_metadata.hpp), and keeps them in an idempotency_table.
/// Each replica forgets keys on its own, because they are no part of the replicated state.
///
/// Invariant: every evicted request has a timestamp of at most `evicted_until_`, and a request is
/// first sent before its entry gets a timestamp. An unknown request that was first sent after
/// `evicted_until_` has therefore not been executed. Older unknown requests are rejected.

#include "actors/replication/multi_writer/requests/request_metadata.hpp"
#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "actors/replication/replica/requests/session_table.hpp"
#include "actors/replication/replica/snapshots/key_export.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>

#include "messages/request.capnp.h"

namespace understudy::multi_writer {

class executed_requests {
 public:
  struct bounds {
    std::size_t sessions_max = 16'384;
    std::size_t bytes_max = 64u << 20;  ///< The total size of the replies of all sessions.
    std::uint32_t idempotency_seconds = UINT32_MAX;
  };
  struct cached_reply {
    message::Outcome outcome = message::Outcome::DONE;
    message::Reason reason = message::Reason::NONE;
    std::string text;
    std::string body;
  };
  struct outcome {
    cached_reply reply;
    crdt::dot entry = {};           ///< The entry that the request created, if any.
    std::uint64_t fingerprint = 0;  ///< See request_metadata::fingerprint.
  };
  enum class request_state : unsigned char {
    fresh,         ///< The request has not been executed.
    executed,      ///< The request has an outcome; see find().
    acknowledged,  ///< The client already has the outcome, so the request must be dropped.
    evicted,       ///< The request may have been executed, so the request must be rejected.
  };

  executed_requests() = default;
  explicit executed_requests(bounds limits) : limits_(limits) {}

  /// Records the reply of a local or remote entry, if the entry's request had an idempotency key.
  void record_entry(const crdt::dot& entry, crdt::hlc_timestamp written_at,
                    const request_metadata& metadata);
  /// Forgets all idempotency keys if `applied` erases the remains of an interrupted restore. They
  /// may be those of another backup, and would make a retry skip a write that the records lack.
  void forget_keys_if_erased(const crdt::entry& applied);
  idempotency_table& keys() { return keys_; }
  const idempotency_table& keys() const { return keys_; }
  /// Describes the keys for a backup.
  exported_keys exported() const;
  /// Records the outcome of a fresh request. `now` is the replica's latest timestamp.
  void record_outcome(session_id session, request_sequence sequence, outcome stored,
                      crdt::hlc_timestamp now);
  /// Drops the outcomes below `first_pending`, which the client has received.
  void advance(session_id session, request_sequence first_pending) {
    sessions_.advance(session, first_pending);
  }
  /// Declares that the outcomes of requests that were first sent until `last` may be missing.
  void mark_evicted_until(crdt::hlc_timestamp last) {
    evicted_until_ = std::max(evicted_until_, last);
  }

  request_state state_of(session_id session, request_sequence sequence,
                         crdt::hlc_timestamp first_sent_at) const;
  /// Returns null if the request has no recorded outcome.
  const outcome* find(session_id session, request_sequence sequence) const {
    return sessions_.find(session, sequence);
  }
  /// Returns nullopt if no entry with this key is known.
  std::optional<outcome> find_by_idempotency_key(std::uint64_t idempotency_key) const;

  std::size_t sessions() const { return sessions_.size(); }
  std::size_t bytes() const { return sessions_.bytes(); }

 private:
  static std::size_t size_of(const outcome& stored) {
    return 128 + stored.reply.text.size() + stored.reply.body.size();
  }

  bounds limits_;
  /// The logical time of a session is the timestamp of the session's newest outcome.
  session_table<outcome, size_of> sessions_;
  /// A result consists of the entry's dot, the fingerprint and the reply.
  idempotency_table keys_;
  crdt::hlc_timestamp evicted_until_;
};

}  // namespace understudy::multi_writer

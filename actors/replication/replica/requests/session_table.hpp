#pragma once
/// The table of client sessions and stored replies that every kind of deduplication builds on (Raft
/// thesis, 6.3). Pure: no actor, no clock.
///
/// A session holds the replies that its client may still ask for, by sequence number. The table
/// evicts only whole sessions, least recently used first. The user of the table supplies the
/// eviction rule and the logical time of each use, such as a log index. The user also decides what
/// a request of an unknown session means.
///
/// Invariant: the eviction order depends only on the logical times and the session ids. Replicas
/// with the same sessions therefore evict the same session, even after a restore from a snapshot.

#include "actors/replication/replica/requests/sequence_map.hpp"
#include "messages/ids.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <set>
#include <unordered_map>
#include <utility>

namespace understudy {

/// The limits beyond which a session_table evicts sessions.
struct eviction_rule {
  std::size_t sessions_max = SIZE_MAX;
  std::size_t bytes_max = SIZE_MAX;  ///< The total size of the replies of all sessions.
  bool keeps_newest = false;  ///< If true, the newest session is kept regardless of its size.
};

/// `SizeOf(reply)` returns the number of bytes that a `Reply` counts toward the eviction rule.
template <class Reply, auto SizeOf>
class session_table {
 public:
  struct session {
    /// The lowest sequence number for which the client may still await a reply.
    request_sequence first_open{1};
    std::uint64_t last_used = 0;  ///< The logical time of the latest use.
    sequence_map<Reply> replies;
  };

  /// Returns the session `id`, or null if the session is unknown.
  const session* find(session_id id) const {
    const auto found = sessions_.find(id);
    return found == sessions_.end() ? nullptr : &found->second;
  }
  /// Returns the stored reply to a request, or null if no reply is stored.
  const Reply* find(session_id id, request_sequence sequence) const {
    const auto* found = find(id);
    return found == nullptr ? nullptr : found->replies.find(sequence);
  }

  /// Records a use of the session at the logical time `now`. Creates an unknown session.
  void touch(session_id id, std::uint64_t now) { use(id, now); }

  /// Touches the session, and stores or replaces the reply to a request. Stores nothing if the
  /// client has already received the reply.
  void put(session_id id, request_sequence sequence, Reply&& reply, std::uint64_t now) {
    auto& client = use(id, now);
    if (sequence < client.first_open) return;
    if (const auto* replaced = client.replies.find(sequence)) bytes_ -= SizeOf(*replaced);
    bytes_ += SizeOf(reply);
    client.replies.put(sequence, std::move(reply));
  }

  /// Records that the client has received the replies below `first_open`, and discards these
  /// replies. Returns false if the session is unknown or has already advanced that far.
  bool advance(session_id id, request_sequence first_open) {
    const auto found = sessions_.find(id);
    if (found == sessions_.end() || first_open <= found->second.first_open) return false;
    found->second.first_open = first_open;
    discard_replies(id, first_open);
    return true;
  }

  /// Discards the replies of the existing session `id` below `end`, by default all replies.
  void discard_replies(session_id id, request_sequence end = {UINT64_MAX}) {
    auto& replies = sessions_.at(id).replies;
    for (const auto& [sequence, reply] : replies) {
      if (sequence >= end) break;
      bytes_ -= SizeOf(reply);
    }
    replies.erase_below(end);
  }

  /// Evicts sessions until the table satisfies `rule`. Returns the logical time of the latest use
  /// of an evicted session, or 0 if no session was evicted.
  std::uint64_t evict(const eviction_rule& rule) {
    std::uint64_t evicted_until = 0;
    while (size() > rule.sessions_max ||
           (bytes_ > rule.bytes_max && size() > (rule.keeps_newest ? 1u : 0u))) {
      const auto [queued_at, id] = lru_.extract(lru_.begin()).value();
      const auto last_used = sessions_.at(id).last_used;
      if (queued_at < last_used) {
        lru_.emplace(last_used, id);
        continue;
      }
      discard_replies(id);
      sessions_.erase(id);
      evicted_until = last_used;
    }
    return evicted_until;
  }

  std::size_t size() const { return sessions_.size(); }
  /// Returns the total size of the stored replies.
  std::size_t bytes() const { return bytes_; }
  /// Gives access to the pairs of id and session, in no particular order.
  auto begin() const { return sessions_.begin(); }
  auto end() const { return sessions_.end(); }

 private:
  session& use(session_id id, std::uint64_t now) {
    const auto [position, added] = sessions_.try_emplace(id);
    if (added) lru_.emplace(now, id);
    position->second.last_used = std::max(position->second.last_used, now);
    return position->second;
  }

  std::unordered_map<session_id, session> sessions_;
  /// One entry per session, with a lower bound of the session's `last_used`. Only evict() corrects
  /// the entries, which keeps this set off the path of a request.
  std::set<std::pair<std::uint64_t, session_id>> lru_;
  std::size_t bytes_ = 0;
};

}  // namespace understudy

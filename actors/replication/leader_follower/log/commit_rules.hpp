#pragma once
/// The rules for committing a Raft log entry (Raft thesis, 3.6.2) and for releasing a reply to a
/// client. This module does no I/O.
///
/// The acknowledgement mode determines when a reply is sent:
/// - async: everything that the request wrote or read is durable on the leader's disk.
/// - quorum: that data is committed, and the leadership was confirmed after the request arrived.
/// - all: as for quorum, and every in-sync follower has also stored the data.
///
/// The mode affects only the time of the reply, not elections or commits.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "messages/frame.hpp"
#include "messages/ids.hpp"
#include "runtime/core/calls/acknowledgement.hpp"

#include <array>
#include <deque>
#include <optional>
#include <span>
#include <vector>

namespace understudy::raft {
namespace rules {

/// Returns the highest index that is durable on a majority, given the match index of every voter.
/// Reorders `matches`.
log_index majority_match(std::span<log_index> matches);

/// Returns true if the leader may advance the commit index to `candidate`, an index stored on a
/// majority. Only entries of the leader's current epoch are committed by counting replicas (Raft
/// thesis, 3.6.2).
inline bool can_commit(log_index candidate, log_index commit,
                       std::optional<understudy::epoch> candidate_epoch,
                       understudy::epoch current) {
  return candidate > commit && candidate_epoch == current;
}

}  // namespace rules

/// A reply that the leader holds until the acknowledgement condition is met.
struct pending_reply {
  /// The log index that must be committed before the reply is sent, or 0 if the reply need not
  /// wait. In async mode, the index only has to be durable on the leader's disk.
  log_index index;
  /// The number of the heartbeat that a majority must acknowledge before the reply is sent, or 0 if
  /// none. Ignored in async mode.
  std::uint64_t round = 0;
  address to;
  std::vector<frame> frames;  ///< The encoded reply, split if large. Empty if there is no reply.
  acknowledgement mode = acknowledgement::quorum;
};

/// The leader's current progress, which determines the replies that can be sent.
struct reply_watermarks {
  log_index written;  ///< The last index in the leader's log, durable or not.
  log_index durable;  ///< The last index that is durable on the leader's disk.
  log_index commit;
  log_index in_sync;  ///< The last index that is durable on the leader and all in-sync followers.
  std::uint64_t round = 0;  ///< The newest heartbeat round confirmed by a majority.
};

/// Returns true if the acknowledgement condition of `reply` is met.
inline bool can_release(const pending_reply& reply, const reply_watermarks& watermarks) {
  if (reply.mode == acknowledgement::async) return reply.index <= watermarks.durable;
  const bool committed = reply.index <= watermarks.commit;
  if (!committed || reply.round > watermarks.round) return false;
  return reply.mode == acknowledgement::quorum || reply.index <= watermarks.in_sync;
}

/// The leader's pending replies, in one FIFO queue per acknowledgement mode, so that the modes do
/// not block each other. Quorum replies whose index is already committed use a separate queue. Such
/// reads therefore do not wait behind writes, which can stall for a long time when disks are full.
class reply_queue {
 public:
  /// Queues `reply`. `commit` is the current commit index.
  void push(pending_reply reply, log_index commit) {
    auto& queue = reply.mode == acknowledgement::quorum && reply.index <= commit
                      ? queues_.back()
                      : queues_[static_cast<std::size_t>(reply.mode)];
    queue.push_back(std::move(reply));
  }
  bool empty() const {
    for (const auto& queue : queues_)
      if (!queue.empty()) return false;
    return true;
  }
  /// Returns true if any reply is waiting for entries to be replicated (mode quorum or all).
  bool has_quorum_waiters() const {
    return !queues_[static_cast<std::size_t>(acknowledgement::quorum)].empty() ||
           !queues_[static_cast<std::size_t>(acknowledgement::all)].empty();
  }
  /// Returns true if any reply is waiting only for the leader's disk (mode async).
  bool has_async_waiters() const {
    return !queues_[static_cast<std::size_t>(acknowledgement::async)].empty();
  }
  /// Returns true if release() would send a reply.
  bool has_ready(const reply_watermarks& watermarks) const {
    for (const auto& queue : queues_)
      if (!queue.empty() && can_release(queue.front(), watermarks)) return true;
    return false;
  }
  /// Removes each reply that is ready and passes the reply to send(reply).
  template <class Send>
  void release(const reply_watermarks& watermarks, Send&& send) {
    for (auto& queue : queues_)
      while (!queue.empty() && can_release(queue.front(), watermarks)) {
        send(queue.front());
        queue.pop_front();
      }
  }

 private:
  /// One queue per acknowledgement mode, plus one for replies that wait only for a heartbeat to
  /// confirm the leadership.
  std::array<std::deque<pending_reply>, 4> queues_;
};

}  // namespace understudy::raft

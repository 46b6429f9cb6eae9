#pragma once
/// When an entry is committed, and when a write is answered: by what its client was promised. Pure.
/// Source of the first: Ongaro's thesis 3.6.2.
///
/// async: the leader's own disk has everything that the request wrote or saw. quorum: it is
/// committed, and this leadership was confirmed since. all: and every in-sync follower has it.
/// Elections and commits know nothing of this: the modes differ only in when a client is told.

#include "actors/leader_follower/membership/configuration.hpp"
#include "messages/frame.hpp"
#include "messages/ids.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/acknowledgement.hpp"

#include <array>
#include <deque>
#include <optional>
#include <vector>

namespace understudy {
namespace rules {

/// The highest index that a majority has, given every voter's durable match.
log_index majority_match(std::vector<log_index> matches);

/// Only entries of the leader's own epoch are committed by counting (3.6.2).
inline bool can_commit(log_index candidate, log_index commit,
                       std::optional<understudy::epoch> candidate_epoch,
                       understudy::epoch current) {
  if (mutant(bug::older_epoch_committed)) return candidate > commit;
  return candidate > commit && candidate_epoch == current;
}

}  // namespace rules

/// An answer that waits.
struct pending_reply {
  log_index index;          ///< there up to here first; 0: nothing to wait for
  std::uint64_t round = 0;  ///< and this round confirmed; 0: the commit confirms it. Not async.
  address to;
  std::vector<frame> frames;  ///< in parts, if it is long; empty: there is none
  acknowledgement mode = acknowledgement::quorum;
};

/// How far a leader has got.
struct reply_watermarks {
  log_index written;  ///< in the leader's log, durable or not
  log_index durable;  ///< on the leader's disk
  log_index commit;
  log_index in_sync;        ///< durable at the leader and at every in-sync follower
  std::uint64_t round = 0;  ///< newest confirmed by a majority
};

inline bool can_release(const pending_reply& reply, const reply_watermarks& watermarks) {
  if (reply.mode == acknowledgement::async)
    return reply.index <=
           (mutant(bug::async_reply_before_durable) ? watermarks.written : watermarks.durable);
  const bool committed = reply.index <= watermarks.commit || mutant(bug::replied_before_commit);
  if (!committed || reply.round > watermarks.round) return false;
  return reply.mode == acknowledgement::quorum || reply.index <= watermarks.in_sync;
}

/// The answers that wait. Those of one mode leave in the order in which they came; those of
/// different modes do not wait for each other, nor do those that need no further commit for those
/// that do: writes may wait for long, when disks are full.
class reply_queue {
 public:
  /// `commit`: as it is now.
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
  /// For entries that this leader's disk alone does not answer.
  bool has_quorum_waiters() const {
    return !queues_[static_cast<std::size_t>(acknowledgement::quorum)].empty() ||
           !queues_[static_cast<std::size_t>(acknowledgement::all)].empty();
  }
  /// For entries that this leader's disk alone answers.
  bool has_async_waiters() const {
    return !queues_[static_cast<std::size_t>(acknowledgement::async)].empty();
  }
  /// Calls send(gated_reply) for those that may leave.
  template <class Send>
  void release(const reply_watermarks& watermarks, Send&& send) {
    for (auto& queue : queues_)
      while (!queue.empty() && can_release(queue.front(), watermarks)) {
        send(queue.front());
        queue.pop_front();
      }
  }

 private:
  std::array<std::deque<pending_reply>, 4> queues_;  ///< by mode; and what waits for a round only
};

}  // namespace understudy

#pragma once
/// Counts a client's attempts to send one batch of requests. The counts tell the client whether the
/// batch may have been executed, and when to retry.
///
/// An attempt is in doubt from the moment it is sent: a replica may execute the attempt at any
/// later time. The doubt ends only if the replica on the client's own node replies with a redirect,
/// which says that the attempt was not executed.
///
/// A rejection ends a request only if no other attempt can still be executed. A Raft leader
/// remembers its rejections, but the next leader does not know them. A retry is therefore *pinned*
/// to the epoch of the leader that the client knows, and any other leader drops it. Suppose that a
/// handler on node a is so slow that the client retries, and then rejects the request. The client
/// can report the rejection, because a rejects the retry too, and a new leader b would drop it.
///
/// The first attempt is not pinned. If a has redirected it, and b then rejects the retry, the
/// rejection holds once b has committed an entry: no entry of a can be committed later. The
/// redirect of a retry is not enough, because the first attempt may still be on its way.
///
/// Poison requests: if two leaders crashed while they held the batch, the batch may be the cause.
/// The client then does not send the batch to a third node. This limit matters if the crash ledger
/// has not learned of the first crash.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>

namespace understudy {

class attempt_history {
 public:
  /// The number of crashed leaders that makes a batch a poison request.
  static constexpr unsigned leader_crashes_max = 2;

  /// Prepares an attempt while `leader` has the epoch `current`, which is none without a Raft
  /// leader. Returns the epoch to which the attempt must be pinned, or none.
  epoch prepare_send(node_id leader, epoch current) {
    // An attempt counts as the first one if all earlier attempts were redirected.
    if (!any_in_doubt()) {
      first_ = {leader, current};
      newest_epoch_ = current;
      return {};
    }

    // Without a Raft leader at the first attempt, retries are not pinned either.
    if (first_.epoch.is_none()) return {};
    newest_epoch_ = std::max(newest_epoch_, current);
    return current.is_none() ? newest_epoch_ : current;
  }

  /// Records an attempt to send the batch. If the batch did not leave the node (`succeeded` is
  /// false), the attempt is not counted and only restarts the retry interval.
  void record_send(time_point now, bool succeeded) {
    last_send_ = now;
    if (succeeded) ++sent_;
  }

  /// Restarts the retry interval, because a replica has reported that the batch waits there.
  void postpone_retry(time_point now) { last_send_ = now; }

  /// Records that the replica on the client's own node redirected one attempt to send the batch.
  /// That attempt was certainly not executed.
  void record_redirect() {
    if (any_in_doubt()) ++redirected_;
  }

  /// Records that the replica on `node` has redirected an attempt that was not pinned.
  void record_first_redirect(node_id node) { first_.is_redirected |= node == first_.receiver; }

  /// Records a crash of the leader. The crash counts only if the leader may have held the batch.
  void record_leader_crash() {
    if (any_in_doubt()) ++leader_crashes_;
  }

  void forget_leader_crashes() { leader_crashes_ = 0; }

  /// Forgets the attempts when the batch moves to a new session. Leader crashes still count.
  void restart() { sent_ = redirected_ = 0; }

  bool was_sent() const { return sent_ > 0; }
  bool any_in_doubt() const { return sent_ > redirected_; }
  bool several_in_doubt() const { return sent_ > redirected_ + 1; }
  /// Returns true if no attempt can be executed after a rejection by the leader of `leader_epoch`.
  /// `has_committed` is true if that leader has committed an entry before it replied.
  bool are_settled_by(epoch leader_epoch, bool has_committed) const {
    const bool are_retries_settled = !leader_epoch.is_none() && leader_epoch == newest_epoch_;
    const bool is_first_settled =
        leader_epoch == first_.epoch || (first_.is_redirected && has_committed);
    return are_retries_settled && is_first_settled;
  }
  bool is_poison() const { return leader_crashes_ >= leader_crashes_max; }

  /// Returns the time of the next retry, with a linear backoff in steps of `interval`.
  time_point retry_at(duration interval) const {
    return last_send_ + interval * std::clamp(sent_, 1u, backoff_steps_max);
  }

 private:
  /// The maximum number of retry intervals between two attempts to send a batch. The bound is low
  /// because every leader change also causes an attempt, and such attempts say nothing about how
  /// long a reply takes.
  static constexpr unsigned backoff_steps_max = 3;

  struct first_attempt {
    node_id receiver;
    understudy::epoch epoch;
    bool is_redirected = false;
  };

  time_point last_send_;
  first_attempt first_;
  epoch newest_epoch_;  ///< The highest epoch of any attempt, or none if retries are not pinned.
  unsigned sent_ = 0;
  /// The number of attempts that a replica redirected without executing them. At most `sent_`.
  unsigned redirected_ = 0;
  unsigned leader_crashes_ = 0;
};

}  // namespace understudy

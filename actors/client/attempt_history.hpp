#pragma once
/// Counts a client's attempts to send one batch of requests. The counts tell the client whether the
/// batch may have been executed, and when to retry.
///
/// An attempt is in doubt from the moment it is sent: a replica may execute the attempt at any
/// later time. The doubt ends only if the replica on the client's own node replies with a redirect,
/// which says that the attempt was not executed.
///
/// A rejection ends a request only if no other attempt can still be executed. A Raft leader
/// remembers its rejections, but the next leader does not know them. A retry to the same leader is
/// therefore *pinned* to that leader's epoch, and any other leader drops it. Suppose that a handler
/// on node a is so slow that the client retries, and then rejects the request. The client can
/// report the rejection, because node a rejects the retry too, and a new leader b would not execute
/// it.
///
/// Poison requests: if two leaders crashed while they held the batch, the batch may be the cause.
/// The client then does not send the batch to a third node.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>

namespace understudy {

class attempt_history {
 public:
  /// The number of crashed leaders that makes a batch a poison request.
  static constexpr unsigned leader_crashes_max = 2;

  /// Prepares an attempt while the leader has the epoch `current`, which is none without a Raft
  /// leader. Returns the epoch to which the attempt must be pinned, or none.
  epoch prepare_send(epoch current) {
    const bool is_retry = any_in_doubt();
    sole_epoch_ = !is_retry || sole_epoch_ == current ? current : epoch{};
    return is_retry ? sole_epoch_ : epoch{};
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
  /// Returns true if all retries in doubt are pinned to `leader_epoch`.
  bool are_pinned_to(epoch leader_epoch) const {
    return !sole_epoch_.is_none() && sole_epoch_ == leader_epoch;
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

  time_point last_send_;
  epoch sole_epoch_;  ///< The epoch of all attempts in doubt, or none if they differ.
  unsigned sent_ = 0;
  /// The number of attempts that a replica redirected without executing them. At most `sent_`.
  unsigned redirected_ = 0;
  unsigned leader_crashes_ = 0;
};

}  // namespace understudy

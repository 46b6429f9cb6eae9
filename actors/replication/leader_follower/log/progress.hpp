#pragma once
/// The Raft leader's replication progress and flow control for one follower. This module does no
/// I/O.
///
/// The progress is in exactly one of three states:
///
///              append sent                acknowledged
///   probing ---------------> probe_sent ---------------> replicating
///      ^                        |   ^                       |   |
///      +------- rejected -------+   +--- replies timed out -+   |
///      +------------------------ rejected ----------------------+
///
/// An acknowledgement leads to `replicating` from every state. In every state, the leader sends no
/// entries while reading old entries from disk for the follower, after the follower has rejected
/// entries because of a full disk, or while the follower reports a backlog (log_backlog.hpp).
///
/// Invariant: match() < next().
/// Source: Raft thesis (Ongaro 2014), 10.2.2. The states and the byte window follow etcd.

#include "messages/ids.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>

namespace understudy::raft {

enum class progress_state : unsigned char {
  /// The leader searches for the index at which the logs match, and may send one append request.
  probing,
  /// The leader searches for the index at which the logs match, and waits for a reply.
  probe_sent,
  /// The logs match. The leader pipelines append requests within a window of in-flight bytes.
  replicating,
};

class follower_progress {
 public:
  follower_progress() = default;
  follower_progress(progress_state state, log_index next) : state_(state), next_(next) {}

  progress_state state() const { return state_; }
  /// Returns the highest index known to be durable on the follower.
  log_index match() const { return match_; }
  /// Returns the index of the next entry to send.
  log_index next() const { return next_; }
  /// Returns the size of the entries that were sent but not yet acknowledged.
  std::size_t inflight_bytes() const { return inflight_bytes_; }
  /// Returns the number of calls of on_sent().
  std::uint64_t sent_count() const { return sent_count_; }

  /// Returns true if the leader may send more entries, given a limit of `window` in-flight bytes.
  bool can_send(std::size_t window) const {
    if (reading_log_ || paused_for_space_ || is_backlogged_) return false;
    return state_ == progress_state::probing ||
           (state_ == progress_state::replicating && inflight_bytes_ < window);
  }

  /// Records that the leader has sent `bytes` bytes of entries that end at the index `last`.
  void on_sent(log_index last, std::size_t bytes) {
    next_ = last.next();
    ++sent_count_;
    inflight_.push_back({last, bytes});
    inflight_bytes_ += bytes;
    if (state_ == progress_state::probing) state_ = progress_state::probe_sent;
  }

  /// Records that the follower's log matches the leader's log and is durable up to `index`.
  void on_acknowledged(log_index index) {
    state_ = progress_state::replicating;
    match_ = std::max(match_, index);
    next_ = std::max(next_, match_.next());
    paused_for_space_ = false;
    while (!inflight_.empty() && inflight_.front().last <= match_) {
      inflight_bytes_ -= inflight_.front().bytes;
      inflight_.pop_front();
    }
  }

  /// Handles a rejected append request. The leader then sends one request at a time, starting at
  /// `hint`, the index that the follower suggested. A `hint` at or below match() means that the
  /// rejection was delayed or the follower lost data. In that case, the leader first waits for a
  /// heartbeat reply, to avoid a tight loop of appends and rejections.
  void on_rejected(log_index hint, bool out_of_space) {
    rewind(hint <= match_ ? progress_state::probe_sent : progress_state::probing,
           std::min(hint, next_));
    paused_for_space_ = out_of_space;
  }

  /// Resumes replication after the follower has installed a snapshot that ends at `index`.
  void on_snapshot_installed(log_index index) {
    rewind(index < match_ ? progress_state::probe_sent : progress_state::probing, index.next());
  }

  /// Restarts at the first entry, because the follower has lost all acknowledged entries.
  void on_log_lost() {
    match_ = {};
    on_rejected({1}, false);
  }

  /// Treats all in-flight appends as lost after a long time without replies. The leader sends more
  /// entries only after the follower replies to a heartbeat.
  void reset_inflight() { rewind(progress_state::probe_sent, match_.next()); }

  /// Ends the pause for a full disk, in case the follower has freed disk space.
  void retry_full_disk() { paused_for_space_ = false; }

  /// Records AppendReply.backlogged. Every reply has the flag, also the reply to a heartbeat.
  void set_backlogged(bool is_backlogged) { is_backlogged_ = is_backlogged; }

  /// Pauses sending until end_log_read(), while the leader reads old entries from disk.
  void begin_log_read() { reading_log_ = true; }
  void end_log_read() { reading_log_ = false; }
  bool is_reading_log() const { return reading_log_; }

 private:
  struct inflight_append {
    log_index last;
    std::size_t bytes;
  };

  /// Forgets the in-flight appends and continues at `next`, but never at an acknowledged entry.
  void rewind(progress_state state, log_index next) {
    state_ = state;
    next_ = std::max(match_.next(), next);
    inflight_.clear();
    inflight_bytes_ = 0;
  }

  progress_state state_ = progress_state::probing;
  log_index match_;
  log_index next_{1};
  std::deque<inflight_append> inflight_;
  std::size_t inflight_bytes_ = 0;
  std::uint64_t sent_count_ = 0;
  bool reading_log_ = false;
  bool paused_for_space_ = false;
  bool is_backlogged_ = false;
};

}  // namespace understudy::raft

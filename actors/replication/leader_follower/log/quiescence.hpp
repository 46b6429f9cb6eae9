#pragma once
/// Quiescence saves the heartbeats of idle Raft groups, as in CockroachDB. The leader of an idle
/// group stops sending heartbeats. To detect a leader failure, the followers then rely on the
/// heartbeat monitor, the failure detector that all groups on a node share.
///
/// Without quiescence, 1,000 idle partitions would send 100,000 heartbeats per second
/// (leader_heartbeat_ms = 20). A group quiesces only if the service has several partitions and the
/// node has a heartbeat monitor.
///
/// After several idle heartbeat intervals, the leader sets the `quiesce` flag in heartbeats. A
/// follower agrees if the follower has committed the whole log and the monitor reports the leader's
/// node as alive. The leader stops heartbeats once all followers have agreed.
///
/// The leader resumes heartbeats in three cases: a request other than a status request arrives, a
/// periodic task changes records, or the monitor reports a status change of a member's node. The
/// leader then checks its contact to a majority as usual. A read still waits until a majority has
/// acknowledged a new heartbeat.
///
/// A follower expects heartbeats again when it receives one without the `quiesce` flag, or when the
/// status of the leader's node changes. The follower does the same after forwarding a client
/// request to the leader. This last case is the only way to detect a leader actor that has exited
/// on a live node.

#include "actors/replication/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/node/cluster/node_status.hpp"

#include <vector>

namespace understudy::raft {

class quiescence {
 public:
  explicit quiescence(leader_actor* self) : self_(self) {}

  /// Subscribes the leader to the heartbeat monitor if the group can quiesce. Call when the leader
  /// role starts.
  void subscribe();

  /// Advances the protocol by which an idle group agrees to stop heartbeats. Call before sending
  /// each periodic heartbeat. Returns true if all followers have agreed, in which case the caller
  /// must stop sending heartbeats.
  bool try_quiesce();
  /// Marks the group as active by resetting the count of idle heartbeat intervals. If heartbeats
  /// had stopped, resumes the heartbeats immediately.
  void unquiesce();

  /// Resumes stopped heartbeats if a follower, replying to heartbeat number `round`, has not
  /// `agreed` to quiesce.
  void on_append_reply(bool agreed, std::uint64_t round);
  /// Handles a node status change from the heartbeat monitor. If the node hosts a follower, marks
  /// the group as active, which resumes stopped heartbeats.
  void on_node_status(const node_status_changed& change);
  /// Wraps every message handler of the leader, except the AppendReply handler, to first call
  /// unquiesce().
  dispatch_table unquiescing_handlers(std::vector<typed_handler> handlers);

  /// Returns true if heartbeats must carry the `quiesce` flag.
  bool is_requested() const { return phase_ != phase::active; }
  bool is_quiescent() const { return phase_ == phase::quiescent; }

 private:
  enum class phase : unsigned char {
    active,     ///< The leader counts idle heartbeat intervals.
    requested,  ///< The leader asks the followers to agree.
    quiescent,  ///< All followers have agreed, and heartbeats have stopped.
  };

  /// Returns to the phase `active` with no idle intervals.
  void reset() { *this = quiescence{self_}; }

  leader_actor* self_;
  phase phase_ = phase::active;
  unsigned idle_heartbeats_ = 0;     ///< Number of consecutive idle heartbeat intervals.
  std::uint64_t request_round_ = 0;  ///< The first heartbeat round with the `quiesce` flag.
};

}  // namespace understudy::raft

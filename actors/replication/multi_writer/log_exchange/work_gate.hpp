#pragma once
/// Decides whether a multi-writer replica may start work of its own: periodic tasks, timers,
/// effects and the delivery of messages. Requests of clients never wait for the gate. Sends
/// nothing.
///
/// Suppose that node a stores an order with a timer, and is then off for an hour. Meanwhile the
/// order is paid at node b, which cancels the timer. When node a returns, its timer is overdue. If
/// it fired, the paid order would expire on all nodes. The gate therefore stays closed until the
/// replica has the entries that each reachable peer had when they came back in touch. Later entries
/// do not move that target, so the gate also opens under load.
///
/// A replica loses touch with a peer in three ways:
/// - The replica starts, or its process was paused. Silence then proves nothing, because the links
///   may not be up yet. The gate waits for silent peers for at most `silent_peer_wait_max`, and
///   longer for a peer that is still loading its log or is busy with a handler.
/// - A link fails. Each side of a network partition keeps working. The gate closes when the peer
///   returns with entries that this replica lacks.
/// - Heartbeats arrive, but entries do not: the disk is full or hangs, or a snapshot is needed.

#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"

#include <map>

namespace understudy::multi_writer {

class work_gate {
 public:
  /// After a boot, a switch port or a bond may block for some seconds, and the dial backoff
  /// follows.
  static constexpr duration silent_peer_wait_max = std::chrono::seconds{10};
  /// A peer that is still loading after this time probably has a hanging disk.
  static constexpr duration loading_peer_wait_max = std::chrono::minutes{10};

  /// All arguments must outlive the gate.
  work_gate(const node_context& node, const store& local_store, const peer_table& peers,
            const heartbeat_history& history);

  /// Returns true if the replica may start work now. Call on each heartbeat, and before each piece
  /// of work, because after a pause the work may run before the overdue heartbeat.
  bool check();
  /// Records that `peer` runs, but cannot report its entries yet. Prolongs a wait for that peer.
  void on_peer_occupied(node_id peer);
  /// Records the time until the next heartbeat, so that the gate takes that time for no pause.
  void expect_next_check(duration interval) { check_interval_ = interval; }

 private:
  enum class contact : unsigned char {
    lost,         ///< The peer has not acknowledged a heartbeat that was sent after the loss.
    catching_up,  ///< The replica lacks `target`, which the peer had at its return.
    current,      ///< `target` is a recent sample of the peer's entries.
    lagging,      ///< The sample `target` is overdue. Its arrival counts as the peer's return.
  };
  struct peer_contact {
    contact state = contact::lost;
    std::uint64_t incarnation = 0;
    std::uint64_t fresh_heartbeat = 1;  ///< `lost`: the first heartbeat after the loss.
    time_point awaited_until{};         ///< `lost`: the gate stays closed until this time.
    time_point lost_at{};
    crdt::version_vector target = {};
    time_point sampled_at{};
  };

  time_point now() const { return node_.ports.clock->now(); }
  void detect_pause();
  void lose(peer_contact& known, duration wait) const;
  bool update(peer_contact& known, const peer_state& remote) const;
  void follow_entries(peer_contact& known, const peer_state& remote) const;

  const node_context& node_;
  const store& store_;
  const peer_table& peers_;
  const heartbeat_history& history_;
  std::map<node_id, peer_contact> contacts_;
  duration check_interval_{};
  time_point checked_at_;
  std::int64_t checked_at_ms_;                ///< The cluster time at `checked_at_`.
  time_point paused_at_ = time_point::min();  ///< The end of the latest pause.
};

}  // namespace understudy::multi_writer

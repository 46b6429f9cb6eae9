#pragma once
/// Tells the other nodes that this node is alive while its regular heartbeats are delayed.
/// Implements the `busy_heartbeat` interface with UDP datagrams on the node's own address.
///
/// While the event loop is stalled in one long operation, a separate thread sends BusyHeartbeat to
/// all peers every timing.heartbeat, but at least every 50 ms. The thread also sends BusyHeartbeat
/// to a peer whose TCP link is congested, because regular heartbeats are queued behind the large
/// data. The peer replies to each such datagram, because the peer's replies to regular heartbeats
/// are delayed as well.
///
/// The class owns a datagram_transport, whose thread never waits for the event loop or the links.
/// In each pair of nodes, the node that opened the TCP link takes the peer's address from that
/// link. The other node learns the address from received datagrams, so an idle node also sends
/// occasional keepalive datagrams.
///
/// With TLS, the datagrams are signed with keys from the link. The receiver also enforces
/// timing.stall_timeout: a peer counts as busy only for that long after the last data on its link.
/// Without TLS, forged datagrams can therefore delay a failover, but cannot prevent one.
///
/// A datagram also names the handler that blocks the event loop. If a handler is ending the
/// process, the thread repeats that crash until each peer has confirmed it
/// (live_crash_recorder.hpp). It then sends Leave, so that the failover does not wait while the
/// process prints its stack or writes a core file.
///
/// An event loop that is blocked on the disk does not count as busy, so another node takes over as
/// after any failure. If UDP is blocked between two nodes, a long operation looks like a node
/// failure, and a warning is logged once.

#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "runtime/live/net/datagrams/datagram_transport.hpp"
#include "runtime/live/posix/live_clock.hpp"
#include "runtime/live/posix/live_crash_recorder.hpp"
#include "runtime/live/posix/stall_detector.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/busy_heartbeat.hpp"

#include <functional>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <vector>

#include "messages/link.capnp.h"

namespace understudy {

struct link_connection;

class live_busy_heartbeat final : public busy_heartbeat {
 public:
  /// Callbacks that report the state of the node to the heartbeat thread.
  struct sources {
    /// Returns true while the event loop is waiting for the disk.
    std::function<bool()> is_blocked_on_disk;
    /// Returns the bytes that are queued for a peer but not yet written to the link's socket.
    std::function<std::size_t(node_id)> queued_bytes;
  };
  live_busy_heartbeat(std::shared_ptr<live_crash_recorder> recorder,
                      std::function<void(const std::string&)> on_stall, memory_gauge memory = {})
      : recorder_(std::move(recorder)),
        stall_detector_({}, std::move(on_stall), std::move(memory)) {}
  /// Binds the UDP socket to `local` and starts the heartbeat thread, which calls `inputs`.
  status start(node_ptr node, const endpoint& local, sources inputs);
  /// Runs stall_detector::check(), and returns its result. A node without the heartbeat thread must
  /// call this function itself.
  std::chrono::milliseconds check_stalls(const node_context& node);
  /// Stops the heartbeat thread and releases the reference to the node.
  void stop();
  /// Takes the keys for `other` from a new link, and also the address if this node has dialed.
  void on_link_up(const peer& other, const link_connection& link);
  /// Forgets the address and the keys of a node that has left the cluster.
  void remove_peer(node_id node);
  /// Records that data from `node` has recently arrived on the link.
  void on_link_data(node_id node);

  void on_loop_iteration() override { stall_detector_.on_loop_iteration(monotonic_now()); }
  void begin_handler(const running_work& work) override { stall_detector_.begin_handler(work); }
  void end_handler(const running_work* outer) override { stall_detector_.end_handler(outer); }
  std::vector<blocking_handler> blocking_handlers() const override;
  bool may_see_blocking_handler() const override { return is_any_node_blocked_; }
  void set_incarnation(node_id node, std::uint64_t incarnation) override;
  time_point last_busy_at(node_id node) const override;

 private:
  struct peer_state {
    std::optional<resolved_address> address;  ///< nullopt while the address is unknown.
    /// The id of the peer's current process start. Datagrams with another id are ignored.
    std::uint64_t incarnation = 0;
    time_point incarnation_since;  ///< The time at which `incarnation` was set.
    bool has_contact = false;
    /// True once this node has logged the warning that no UDP datagrams arrive from the peer.
    bool silence_logged = false;
    time_point last_busy_at;
    time_point link_data_at;  ///< When data from the peer last arrived on the link.
    time_point sent_at;
    std::optional<blocking_handler> blocked_by;
    time_point blocked_until;           ///< When `blocked_by` expires, unless the peer repeats it.
    std::uint64_t announced_crash = 0;  ///< The incarnation whose crash the peer has announced.
    bool has_confirmed_crash = false;   ///< True if the peer knows of this node's crash.
  };

  void receive(const resolved_address& from, const frame& f);
  void receive_leave(const frame& leave) const;
  void send_heartbeats();
  bool is_congested(node_id to) const;
  void record_work(node_id sender, peer_state& peer, message::BusyHeartbeat::Reader heartbeat);
  void announce_crash();
  void send_leave() const;
  void send(node_id receiver, const peer_state& peer, std::chrono::milliseconds busy) const;
  /// Returns the live peers from which no UDP datagram has arrived within 15 s after
  /// set_incarnation() registered the peer's current process. Each process start (incarnation) of a
  /// peer is returned only once.
  std::vector<node_id> newly_unreachable(time_point now);

  node_ptr node_;
  sources sources_;
  std::shared_ptr<live_crash_recorder> recorder_;
  stall_detector stall_detector_;
  /// False if no element of `peers_` has `blocked_by`. Spares each request the mutex.
  std::atomic<bool> is_any_node_blocked_{false};
  /// True if the event loop has made no progress for longer than timing.stall_timeout or is blocked
  /// on the disk, or if the process is crashing. The node then sends no heartbeat datagrams, so
  /// that the other nodes treat the node as failed.
  bool stalled_ = false;
  mutable std::mutex mutex_;
  std::unordered_map<node_id, peer_state> peers_;
  std::optional<datagram_keyring> keyring_;  ///< Empty if the node does not use TLS.
  datagram_transport transport_;             ///< Declared last, so that the thread stops first.
};

}  // namespace understudy

#pragma once
/// The link broker, the actor that connects this node to all other nodes. Each pair of nodes has
/// one TCP connection, called a link.
///
/// The broker owns the sockets and runs the handshake. `peer_admission` decides which nodes may
/// link, `link_peer` holds the state per node, and `link_writer` sends the queued frames.
///
/// While a link is down, both nodes dial, and the first connection becomes the link. A restarted
/// node therefore waits neither for the backoff of its peers, nor for their DNS caches to learn its
/// new address. If two dials cross, the node with the smaller name closes the other node's.
///
/// With TLS, both nodes authenticate each other before the handshake message (Hello).
/// Inbound TLS handshakes get at most a quarter of the event loop's time.
///
/// The peers follow the cluster view through `peer_directory`. `join_server` answers the requests
/// of joining nodes, and `seed_poller` asks the seeds for the addresses of unreachable peers.
///
/// Receives: frames from peers (delivered through the node's actor registry), link_flush,
/// dial_finished, join_answered, seed_answered, node_discovered, cluster_id_known and timers.
/// Sends: link_up and link_down to the heartbeat monitor, and newer_view_seen to the view agent.
///
/// Bounds: unauthenticated connections (without a valid Hello) are limited in number, bytes and
/// time. Invalid input from a peer is counted and logged, and at worst closes the connection.

#include "runtime/live/net/datagrams/live_busy_heartbeat.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/join/join_server.hpp"
#include "runtime/live/net/join/seed_poller.hpp"
#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/links/link_network.hpp"
#include "runtime/live/net/links/link_peer.hpp"
#include "runtime/live/net/links/peer_admission.hpp"
#include "runtime/live/net/tls/handshake_budget.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/node/cluster/cluster_identity.hpp"
#include "runtime/node/cluster/node_discovered.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <caf/io/broker.hpp>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace understudy {

/// The result of a TCP connect. The I/O thread sends this message to the broker.
struct dial_finished {
  node_id peer;
  std::shared_ptr<dial_outcome> outcome;
};

struct link_setup {
  node_ptr node;
  cluster_config cluster;
  std::shared_ptr<link_network> network;
  /// The sender of UDP heartbeats during event loop stalls. The link broker passes it the peers'
  /// addresses.
  std::shared_ptr<live_busy_heartbeat> heartbeat;
  std::vector<owned_socket> listeners;
  endpoint address;         ///< The address at which the other nodes reach this node.
  io_thread* io = nullptr;  ///< Runs the dials and the joins. Must outlive the broker's on_exit().
  dial_options dialing;
};

class link_broker final : public caf::io::broker {
 public:
  link_broker(caf::actor_config& config, std::shared_ptr<link_setup> setup);
  ~link_broker() override;

 protected:
  caf::behavior make_behavior() override;
  void on_exit() override;
  const char* name() const override { return "links"; }

 private:
  // Connections.
  void on_exit_requested(const caf::exit_msg& message);
  void on_accepted(caf::io::connection_handle handle);
  void on_connection_closed(caf::io::connection_handle handle);
  link_connection_ptr make_connection(int descriptor, link_peer* dialed);
  void add_connection(const link_connection_ptr& connection);
  link_connection_ptr find_connection(std::int64_t descriptor) const;
  void on_data(const caf::io::new_data_msg& message);
  void serve_deferred_handshakes();
  void decrypt(const link_connection_ptr& connection, std::string_view bytes);
  void on_plaintext(const link_connection_ptr& connection, std::string_view bytes);
  void on_tls_failure(const link_connection_ptr& connection, const std::string& reason);
  void on_frame(const link_connection_ptr& connection, const frame& received);
  void on_frame_error(const link_connection_ptr& connection, frame_error error);
  void disconnect(link_connection_ptr connection);
  void on_closed(const link_connection_ptr& connection);

  // Handshake.
  void start_handshake_timer(const link_connection& connection);
  void on_handshake_timeout(int descriptor, std::uint64_t serial);
  void on_handshake_frame(const link_connection_ptr& connection, const frame& received);
  void on_join_request(const link_connection_ptr& connection, const frame& request);
  void on_join_answered(const join_answered& answer);
  void send_last_frame(const link_connection_ptr& connection, const frame& reply);
  void on_valid_hello(const link_connection_ptr& connection, const hello& received);
  void on_handshake_failed(const link_connection& connection);
  void establish(const link_connection_ptr& connection, link_peer& other, const hello& received);
  void disconnect_foreign_peers();

  // Peers.
  link_peer* find_peer(node_id node);
  void update_peers();
  void remove_peer(link_peer& other);
  void on_seed_answered(const seed_answered& answer);
  void on_node_discovered(const node_discovered& discovered);
  void on_link_lost(link_peer& other);
  void poll_peers();
  void dial(link_peer& other);
  void dial_after_backoff(link_peer& other);
  void on_dial_finished(const dial_finished& finished);
  void on_dial_failed(link_peer& other, const dial_outcome& outcome);

  // Writing.
  void flush_all();
  void flush_peer(link_peer& other);
  void on_transferred(const caf::io::data_transferred_msg& message);

  template <class F>
  void after(duration delay, F f) {
    node_->ports.clock->after(delay, caf::actor_cast<caf::actor>(this), task{std::move(f)});
  }
  template <class Message>
  void notify_monitor(Message message);

  node_ptr node_;
  std::shared_ptr<link_setup> setup_;
  peer_directory directory_;
  std::optional<join_server> joins_;  ///< Empty after on_exit().
  seed_poller seeds_;
  /// Decides which handshakes may establish a connection between nodes. Empty after on_exit().
  std::optional<peer_admission> admission_;
  frame_limits limits_;
  std::vector<std::unique_ptr<link_peer>> peers_;
  /// The open TCP connections, by the id of their CAF connection handle.
  std::unordered_map<std::int64_t, link_connection_ptr> connections_;
  /// The inbound connections that have not yet sent a valid handshake (Hello).
  unauthenticated_connections unauthenticated_;
  memory_claim handshake_memory_;  ///< The memory of `unauthenticated_`.
  handshake_budget budget_;
  bool waits_for_budget_ = false;
  bool is_exiting_ = false;
  std::string plaintext_;  ///< The buffer of decrypt(), which keeps its capacity.
  std::uint64_t last_serial_ = 0;
};

}  // namespace understudy

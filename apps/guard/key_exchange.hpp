#pragma once
/// Obtains the keys for a datagram_network, whose nodes have no links from which to take keys.
///
/// A node listens for TCP on each of its datagram addresses. The node dials a peer from which no
/// authentic datagram has arrived for a second, over the peer's addresses in turn. Both nodes
/// authenticate each other with TLS and export the keys. The dialer sends its name, the other node
/// confirms with one byte, and the connection ends.
///
/// The class also decides when the startup of a node is complete. A node that cannot verify a
/// running peer would consider that peer dead, and both would become active. The startup is
/// therefore complete only when each peer either has keys or is absent. A peer is absent if no
/// address answers the handshake and no datagram has come from the peer for the quiet period.
/// The startup completes only once, so forged datagrams cannot prevent a later failover.
///
/// The class owns one thread, which serves all sockets. Inbound connections are limited in number,
/// bytes and time, and their handshakes get a quarter of the thread's time.

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/datagrams/address_cache.hpp"
#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "runtime/live/net/tls/handshake_budget.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <functional>
#include <thread>

namespace understudy {

struct key_exchange_peer {
  std::string name;
  std::string certificate_name;
  std::vector<endpoint> addresses;  ///< Not empty.
};

class key_exchange {
 public:
  /// The reason for an incomplete startup while nothing has failed.
  static constexpr std::string_view waiting_for_keys = "the node exchanges keys with its peers";
  /// The states of the startup, from the best to the worst.
  enum class startup_phase { complete, waiting, failing };
  struct startup_state {
    startup_phase phase = startup_phase::complete;
    std::string reason = {};  ///< Why the startup is not complete.
  };
  /// Receives each change of the state, until the startup is complete. Runs on the exchange's
  /// thread.
  using startup_callback = std::function<void(const startup_state&)>;

  /// Listens on the addresses `local` of the node `self`. The error names the unusable address.
  static result<std::shared_ptr<key_exchange>> open(node_id self,
                                                    const std::vector<endpoint>& local,
                                                    const std::vector<key_exchange_peer>& peers);
  ~key_exchange() { stop(); }

  /// Starts the thread. `node` must have certificates. `quiet_period` is the longest silence of a
  /// running peer.
  void start(node_ptr node, duration quiet_period, startup_callback on_startup);
  /// Stops the thread, and releases the node and the callback.
  void stop();

  datagram_keyring& keyring() { return keyring_; }
  /// Records that a datagram has come from an address of `from`. Thread-safe.
  void on_datagram(node_id from, bool is_authentic);

 private:
  struct peer_state {
    key_exchange_peer settings;
    std::size_t dials = 0;
    time_point next_dial_at = {};
    bool is_dialing = false;
    /// The number of consecutive dials that the peer has not answered.
    std::size_t unanswered = 0;
    std::string tls_error = {};          ///< Set from a failed handshake until the peer is absent.
    time_point authentic_at = {};        ///< Guarded by `mutex_`.
    time_point unauthenticated_at = {};  ///< Guarded by `mutex_`.
  };
  struct connection {
    owned_socket socket;
    std::string remote_address;
    peer_state* dialed = nullptr;  ///< Null for an inbound connection.
    time_point deadline;
    std::optional<tls_channel> channel;  ///< Empty until a dialed socket has connected.
    std::string received;
  };

  explicit key_exchange(node_id self) : keyring_(self) {}
  void run();
  bool serve_sockets();
  void accept_from(int listener);
  void dial_if_due(peer_state& other, time_point now);
  void serve(connection& served);
  void on_name_received(connection& served);
  void add_session(const connection& with, peer_state& other);
  void finish(int descriptor, const std::string& error = {});
  startup_state startup_obstacle(const peer_state& other, time_point now) const;
  void check_startup(time_point now);

  datagram_keyring keyring_;
  address_cache addresses_;
  std::vector<owned_socket> listeners_;
  owned_socket stop_;  ///< An eventfd that becomes readable when the thread must exit.
  node_ptr node_;
  duration quiet_period_{};
  time_point started_at_;
  startup_callback on_startup_;  ///< Null once the startup is complete.
  std::string startup_reason_;
  mutable std::mutex mutex_;
  std::map<node_id, peer_state> peers_;
  std::map<int, connection> connections_;  ///< By descriptor.
  unauthenticated_connections inbound_;
  handshake_budget budget_;
  log_limiter rejections_;
  std::thread thread_;
};

}  // namespace understudy

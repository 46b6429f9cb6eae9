#pragma once
/// Implements the `network` interface over UDP, for small, periodic, latency-sensitive messages
/// such as heartbeats. Thread-safe.
///
/// Each frame (serialized message) is sent on every configured path (physical network), so that
/// communication survives the failure of one cable or switch. Receivers must therefore tolerate
/// duplicates. The network owns a datagram_transport with one socket per path. The transport's
/// thread delivers received frames through the node's actor registry.
///
/// A datagram is accepted only if the datagram comes from the configured address of the claimed
/// sender, has a valid checksum and contains exactly one frame. Once per second, a Hello message
/// with the sender's cluster name and id precedes the frames to each peer. Frames from a peer whose
/// Hello has another cluster name or id are dropped.
///
/// With a key_exchange, a datagram must also carry a valid signature of the claimed sender.
///
/// ICMP "port unreachable" errors suggest that the peer's process has ended. A firewall sends them
/// too, so they are reported only if all paths have refused since the peer was last heard.

#include <understudy/config.hpp>

#include "runtime/live/net/datagrams/address_cache.hpp"
#include "runtime/live/net/datagrams/datagram_transport.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/network.hpp"

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

class key_exchange;

/// One physical network between the nodes, with the UDP address of each node on that network. A
/// node that has no address on this network is reached through another datagram_path.
struct datagram_path {
  endpoint local;
  std::map<node_id, endpoint> peers;
};

class datagram_network final : public network {
 public:
  using refused_callback = std::function<void(node_id)>;

  /// Creates the UDP network and binds one socket for each physical network in `paths`. On failure,
  /// the error names the address that cannot be used. If `keys` is not null, the network
  /// authenticates all datagrams. The caller starts and stops `keys`.
  static result<std::shared_ptr<datagram_network>> open(
      const std::vector<datagram_path>& paths, std::shared_ptr<key_exchange> keys = nullptr);

  /// Starts delivering received frames to the actors of `node`. `on_refused` runs on the receiver
  /// thread for each "port unreachable" of a peer whose addresses all refuse.
  void start(const node_ptr& node, refused_callback on_refused);
  /// Stops the receiver thread and releases the reference to the node.
  void stop();

  errc send(node_id to, const frame& f) override;

 private:
  struct target {
    endpoint address;
    /// When this node last sent the peer a Hello, which identifies this node's cluster. Guarded by
    /// `hello_mutex_`.
    std::optional<time_point> hello_sent_at = {};
    // The following fields are used only by the receiver thread.
    bool is_foreign = false;
    bool wrong_address_logged = false;
    bool has_refused = false;  ///< True from a "port unreachable" until the peer is heard.
  };
  struct path {
    endpoint local;
    std::map<node_id, target> peers;
  };

  datagram_network() = default;
  status add(const datagram_path& from);
  void send_hello(std::size_t path_index, node_id to, target& destination,
                  const resolved_address& address);
  void deliver(path& from, const resolved_address& source, const frame& f);
  bool record_refusal(path& route, node_id peer);
  void count_dropped(std::string_view reason) const {
    count_dropped_datagram(*node_->metrics, reason);
  }
  void on_hello(const frame& hello, node_id source, target& from);
  void on_hello_from_unknown_address(const frame& hello, path& route,
                                     const resolved_address& source);
  void report_foreign_node(node_id node, const std::string& from, const std::string& reason,
                           bool should_log);
  node_id sender_of(const path& from, const resolved_address& source) const;

  std::vector<path> paths_;  ///< In the order of the sockets of `transport_`.
  address_cache addresses_;
  std::shared_ptr<key_exchange> keys_;
  std::mutex hello_mutex_;
  node_ptr node_;
  datagram_transport transport_;  ///< Declared last, so that the thread stops first.
};

}  // namespace understudy

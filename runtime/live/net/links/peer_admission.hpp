#pragma once
/// Decides whether to accept a TCP connection with another node, based on that node's handshake
/// message (Hello). Also reports rejections.
///
/// The stateless rules are in link_hello.hpp and runtime/node/cluster/cluster_identity.hpp. This
/// class adds the rules that depend on earlier handshakes: detection of a cloned node, and
/// tolerance of address translation. The class owns the last accepted Hello of each peer. With TLS,
/// the name in the Hello must be the name in the peer's certificate, and a key that the view pins
/// must be the certificate's key. A log_limiter bounds the reports.

#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/links/peer_directory.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

class peer_admission {
 public:
  /// Creates the admission for the peers in `directory`, which must outlive this object.
  peer_admission(node_ptr node, const peer_directory& directory);

  /// Starts tracking the handshakes of `peer`.
  void add_peer(node_id peer) { peers_.try_emplace(peer); }
  void remove_peer(node_id peer) { peers_.erase(peer); }

  /// Validates a handshake message (Hello) that arrived from `remote_address`. `dialed` names the
  /// node that this node connected to, and is empty for an inbound connection.
  /// @returns the rejection, or nullopt if the handshake is accepted. The sender of an accepted
  ///   Hello is a peer, or must be added as a guest.
  /// @param tls The connection's open channel, or null if this node does not use TLS.
  std::optional<link_rejection> check(hello received, const std::string& remote_address,
                                      std::string_view dialed, const tls_channel* tls);

  /// Returns true if another process has taken the name of `peer` since its last handshake.
  bool is_replaced(node_id peer) const;
  /// Returns true if the committed view does not allow the key in the certificate of `peer`.
  bool has_wrong_key(node_id peer, const tls_channel& tls) const;

  /// Records that `accepted` has established the link to `peer`.
  void on_link_up(node_id peer, const hello& accepted, const std::string& remote_address);
  void on_link_down(node_id peer) { peers_.at(peer).linked_host.reset(); }

  /// Returns the id of the process start (incarnation) that `peer` reported in its last accepted
  /// handshake.
  std::uint64_t incarnation_of(node_id peer) const {
    return peers_.at(peer).last_hello.incarnation;
  }

  /// Discards the last accepted handshake of `peer` if the cluster id in that handshake differs
  /// from this node's current cluster id.
  /// @returns true if the handshake was discarded. The caller must then close the connection to
  ///   `peer`.
  bool revoke_if_foreign(node_id peer);

  /// Counts a rejected connection without logging.
  void count_rejection() { rejections_.add(); }

  /// Counts and logs a rejected connection. `remote` describes the other side for the log.
  void report_rejection(const std::string& remote, std::string_view dialed,
                        const link_rejection& reason);

  /// Counts and logs a connection whose TLS has failed.
  void report_tls_failure(const std::string& remote_address, std::string_view dialed,
                          const std::string& reason);

  /// Logs that an admitted peer has sent a malformed frame.
  void report_malformed_frame(const std::string& peer_name);

 private:
  struct peer_history {
    /// The peer's handshake message on the current connection or, while disconnected, on the
    /// previous connection.
    hello last_hello;
    /// The host from which the peer is connected. Empty while the peer is disconnected.
    std::optional<std::string> linked_host;
    std::optional<time_point> unexpected_address_since;
  };

  static bool is_clone(const peer_history& linked, const hello& received, const std::string& host,
                       const endpoint& expected);
  bool may_be_guest(const hello& received) const;
  bool tolerates_address(peer_history& history, const hello& received);
  bool should_log(std::string kind);

  node_ptr node_;
  const peer_directory& directory_;
  std::map<node_id, peer_history> peers_;
  log_limiter limiter_;
  metrics::counter rejections_;
};

}  // namespace understudy

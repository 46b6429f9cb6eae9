#pragma once
/// Exchanges single frames on a TCP connection to or from a node's `address`, before or beside the
/// links. All functions block, and fail at the stream's deadline or when the stream is cancelled.

#include "messages/wire.hpp"
#include "runtime/core/net/socket.hpp"
#include "runtime/core/net/tls_channel.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <chrono>
#include <memory>

namespace understudy {

class frame_stream {
 public:
  /// Wraps a connected, non-blocking socket for `timeout`. A readable `cancel` ends each wait.
  frame_stream(owned_socket socket, std::chrono::milliseconds timeout, int cancel);

  /// Runs the client's TLS handshake. The caller must check the names of the server, see tls().
  /// Errors: invalid_config if TLS fails, and unreachable if the connection fails.
  status secure_as_client(tls_credentials_ptr credentials, tls_purpose purpose);
  /// Runs the server's TLS handshake with a node. Has the errors of secure_as_client().
  status secure_as_server(tls_credentials_ptr credentials);
  /// Returns the TLS channel, or null for a cleartext stream.
  const tls_channel* tls() const { return tls_.get(); }

  status send(const frame& f);
  /// Returns the next frame, which may have `bytes_max` bytes. Call once per stream.
  result<frame> receive(std::size_t bytes_max);

 private:
  status finish_handshake();
  status wait_for(short events) const;
  status write_bytes(std::string_view bytes);
  status read_bytes();

  owned_socket socket_;
  std::chrono::steady_clock::time_point deadline_;
  int cancel_;
  std::unique_ptr<tls_channel> tls_;
  std::string plaintext_;  ///< Received bytes that receive() has not consumed yet.
};

/// Waits up to `timeout` for a connection on one of `listeners`, or until `cancel` is readable.
/// @returns a non-blocking socket, which is invalid if no connection has arrived.
owned_socket accept_within(const std::vector<owned_socket>& listeners,
                           std::chrono::milliseconds timeout, int cancel);

/// Returns true if the descriptor `cancel` is readable, or becomes readable within `timeout`.
bool is_cancelled(int cancel, std::chrono::milliseconds timeout = {});

/// Returns true if the peer's certificate has a name of the form NODE.node.CLUSTER.
bool is_node_of_cluster(const tls_channel& tls, const std::string& cluster);

/// Returns true if `view` accepts the key of the peer's certificate (cluster_view::accepts_key()).
bool is_accepted_by(const cluster_view& view, const tls_channel& tls);

}  // namespace understudy

#pragma once
/// Exchanges single frames on a TCP connection to or from a node's `address`, before or beside the
/// links. The stream must outlive its promises, which all resolve by the stream's deadline.
/// Errors: invalid_config if TLS fails, and unreachable if the connection fails.

#include "messages/wire.hpp"
#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/live/net/io_loop.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

namespace understudy {

class frame_stream {
 public:
  /// Wraps a connected socket for `timeout`. A received frame may have `bytes_max` bytes.
  frame_stream(io_loop& io, owned_socket socket, std::chrono::milliseconds timeout,
               std::size_t bytes_max);

  /// Runs the client's TLS handshake. The caller must check the names of the server, see tls().
  kj::Promise<status> secure_as_client(tls_credentials_ptr credentials, tls_purpose purpose);
  /// Runs the server's TLS handshake with a node.
  kj::Promise<status> secure_as_server(tls_credentials_ptr credentials);
  /// Returns the TLS channel, or null for a cleartext stream.
  const tls_channel* tls() const { return tls_; }

  kj::Promise<status> send(const frame& f);
  /// Resolves to the next frame. Call once per stream.
  kj::Promise<result<frame>> receive();
  /// Sends `request`, and receives the reply. Ignores a failed write, because the reply or the TLS
  /// alert has the better explanation.
  kj::Promise<result<frame>> exchange(const frame& request);

 private:
  kj::Promise<status> secure(std::unique_ptr<tls_channel> channel, std::string hello);
  /// Runs `step` until the deadline, and converts an exception to a failure.
  kj::Promise<status> run(const std::function<kj::Promise<void>()>& step);

  io_loop& io_;
  kj::Own<kj::AsyncIoStream> stream_;
  const tls_channel* tls_ = nullptr;  ///< Belongs to `stream_`.
  std::chrono::steady_clock::time_point deadline_;
  wire_reader reader_;
  std::array<std::byte, 16u << 10> block_;
  std::size_t block_size_ = 0;
};

inline constexpr const char* silent_peer_text = "the peer did not reply in time";

/// Returns true if the peer's certificate has a name of the form NODE.node.CLUSTER.
bool is_node_of_cluster(const tls_channel& tls, const std::string& cluster);

/// Returns true if `view` accepts the key of the peer's certificate (cluster_view::accepts_key()).
bool is_accepted_by(const cluster_view& view, const tls_channel& tls);

}  // namespace understudy

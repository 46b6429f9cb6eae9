#pragma once
/// Accepts the connections of a client port and completes their TLS handshakes, on a thread of its
/// own. The server's event loop sees only established connections, so a flood of handshakes delays
/// neither heartbeats nor established clients.
///
/// Bounds:
/// - Handshakes take at most a quarter of one core (handshake_budget.hpp). Begun handshakes go
///   first. Of the new handshakes, the IP address with the fewest begun ones goes first, and then
///   that with the fewest connections. Equals are served newest first (LIFO), because under
///   overload the clients of the oldest handshakes are about to give up. A client that has left
///   costs nothing.
/// - A client has 5 s for its first bytes and 5 s for the rest. The client waits at most 60 s for
///   its turn, and meanwhile holds no memory of the process.
/// - Only begun handshakes hold OpenSSL's state: as many as fit into the node's memory_account, and
///   at most 1,024. At this limit, up to 100 new clients per second displace handshakes that are
///   older than a second, of the address that has the most, and more than their own. The other
///   clients wait.
/// - At `connections_max`, a new connection displaces one that is older than a second: the one that
///   has waited longest for its client, or else one of the address that has the most. A flood still
///   delays other clients, by one second for each `connections_max` connections in the kernel's
///   backlog. Only a proxy or a firewall can limit the connections of an address.

#include "runtime/core/transport/socket.hpp"
#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/core/users/user_table.hpp"

#include <functional>
#include <memory>
#include <string>

namespace understudy {

struct node_context;

/// A client's connection after a successful handshake.
struct tls_connection {
  owned_socket socket;                   ///< The non-blocking socket.
  std::unique_ptr<tls_channel> channel;  ///< Encrypts and decrypts all further bytes.
  std::string plaintext = {};            ///< The data that has arrived with the handshake's end.
  /// The user that the client's certificate names, if the node knows that user.
  login client = {};
};

/// Serves the TLS handshakes of one port.
class tls_acceptor {
 public:
  /// The settings of one port.
  struct options {
    std::string protocol;         ///< The port's name in logs and metrics, such as "redis".
    std::string cleartext_reply;  ///< The bytes that tell a client without TLS about its mistake.
    std::size_t connections_max;  ///< The limit on the sockets that the acceptor holds.
    /// Takes over an established connection. Runs on the acceptor's thread, and must not block.
    std::function<void(std::shared_ptr<tls_connection>)> on_established;
    /// If set, the handshakes wait while this function returns true, because the server has no
    /// room for another connection. Runs on the acceptor's thread.
    std::function<bool()> is_server_behind = {};
  };

  /// Starts to accept connections on `listeners`. `node` must use TLS.
  tls_acceptor(std::shared_ptr<const node_context> node, std::vector<owned_socket> listeners,
               options settings);
  /// Closes the listeners and all unfinished connections, and waits for the thread to end.
  ~tls_acceptor();

 private:
  class worker;
  std::unique_ptr<worker> worker_;
};

}  // namespace understudy

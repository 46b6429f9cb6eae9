#pragma once
/// The interface that accepts the TCP connections of clients, as non-blocking byte streams. A live
/// node uses the kernel's sockets, and TLS if the node has a certificate. Servers use this port
/// through a socket_server, which adds the buffers and the limits.
///
/// Except for sockets::listen(), all functions and callbacks run on the node's event loop. No
/// callback runs within a call of this interface, and a callback may destroy any stream.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/core/users/user_table.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The node's end of one connection. The destructor closes the connection.
class byte_stream {
 public:
  struct input {
    std::string_view bytes = {};  ///< Valid until the next read() on any stream of the listener.
    bool has_ended = false;       ///< True if the client has shut down its side or has vanished.
    std::int64_t overhead_bytes = 0;  ///< With TLS, the received bytes minus `bytes`.
    std::string error = {};           ///< Set if the client has violated TLS.
  };

  virtual ~byte_stream() = default;
  /// Returns about `bytes_max` of the received bytes at most, and possibly none. If input or its
  /// end remains or arrives later, `on_ready(true)` follows.
  virtual input read(std::size_t bytes_max) = 0;
  /// Sends a prefix of `bytes` and returns its size, or nullopt if the connection is broken. After
  /// a partial write, `on_ready` follows, and the next write must begin with the remaining bytes.
  /// An empty write only tests the connection.
  virtual std::optional<std::size_t> write(std::string_view bytes) = 0;
  /// Tells the client that the output is complete. The stream can still read.
  virtual void shut_down() = 0;
  /// Makes the destructor reset the connection, which discards the bytes in transit.
  virtual void discard_output() = 0;

  /// Reports that write(), and read() if `is_readable`, may make progress. May be spurious.
  std::function<void(bool is_readable)> on_ready;
  std::string peer;         ///< The client's address, such as "127.0.0.1:41234".
  login certificate_login;  ///< The user that the client's certificate names, if any.
};

/// A listening address. Must outlive its streams.
class stream_listener {
 public:
  virtual ~stream_listener() = default;
  /// Passes each new connection to `on_accepted`, after its TLS handshake if there is one.
  virtual void start(std::function<void(std::unique_ptr<byte_stream>)> on_accepted) = 0;
  /// Stops listening. The accepted streams stay open.
  virtual void stop() = 0;

  std::uint16_t port = 0;                  ///< The bound port.
  std::size_t connections_max = SIZE_MAX;  ///< What the limit on open files allows.
};

class sockets {
 public:
  struct options {
    std::string protocol;  ///< The key in `[[node]]`, which names the port in logs and metrics.
    std::size_t connections_max = SIZE_MAX;  ///< TLS handshakes may use the remaining open files.
    std::string cleartext_reply = {};        ///< Tells a client without TLS about its mistake.
  };

  virtual ~sockets() = default;
  /// Opens `address`. Thread-safe.
  virtual result<std::unique_ptr<stream_listener>> listen(const endpoint& address,
                                                          const options& settings) = 0;
};

}  // namespace understudy

#pragma once
/// One TCP connection of the link broker, before or after the handshake.

#include "messages/wire.hpp"
#include "runtime/core/transport/tls_channel.hpp"

#include <memory>
#include <optional>
#include <string>

namespace understudy {

class link_peer;

struct link_connection {
  /// The socket. In CAF 0.17, the descriptor is also the id of the connection handle.
  int descriptor = -1;
  /// A unique number for this connection. `descriptor` is not unique, because the kernel reuses
  /// descriptors.
  std::uint64_t serial = 0;
  std::string remote_address;   ///< For example "127.0.0.1:41234".
  link_peer* dialed = nullptr;  ///< The peer that this node dialed; null for an inbound connection.
  /// The node at the other end of the connection. Null until the handshake has succeeded.
  link_peer* peer = nullptr;
  bool closed = false;
  bool is_query = false;       ///< True if the peer has asked for one reply instead of a link.
  int handshake_timeouts = 0;  ///< How often a join has outlasted the handshake timeout.
  bool timed_out = false;      ///< True if the handshake has not completed in time.
  std::string rejection;  ///< The reason for which one of the nodes has rejected the handshake.
  /// True if bytes have arrived. On an established link, the broker clears the flag periodically.
  bool has_received = false;
  std::optional<tls_channel> tls;  ///< Empty if the node does not use TLS.
  /// Received bytes of an inbound TLS handshake that wait for the handshake budget.
  std::string deferred;
  wire_reader reader;

  /// Returns the bytes for the socket that carry `handshake`, encrypted if the channel is open.
  std::string encode(const frame& handshake);
  /// Sends a frame of the link handshake directly, and encrypts the frame if the channel is open.
  /// The socket's buffer is still empty, so the frame fits. Returns false if the connection is
  /// broken.
  bool send_handshake_frame(const frame& handshake);
};

using link_connection_ptr = std::shared_ptr<link_connection>;

}  // namespace understudy

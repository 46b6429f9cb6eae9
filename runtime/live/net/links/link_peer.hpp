#pragma once
/// The state of the TCP connection to one other node: the established connection, the writer for
/// that connection, and the attempts to reconnect. The link broker, the actor that owns the
/// sockets, keeps one such object per node.

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/links/link_connection.hpp"
#include "runtime/live/net/links/link_writer.hpp"
#include "runtime/live/net/links/reconnect_state.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <memory>
#include <optional>
#include <string>

namespace understudy {

class link_peer {
 public:
  /// Creates the connection state for the remote node `identity`, whose send queue is `queue`.
  /// `self` and `queue` must outlive this object.
  link_peer(const node_context& self, peer identity, send_queue& queue);
  /// Stops exporting the peer's metric. Call only before destroying this object.
  void remove_metric();

  const peer& identity() const { return identity_; }
  node_id id() const { return identity_.id; }
  const std::string& name() const { return identity_.name; }

  /// Returns the established connection, or null while the link is down.
  const link_connection_ptr& connection() const { return connection_; }

  /// Makes `connection` the established connection and sets its socket options. Discards the frames
  /// that were queued for a previous connection. The peer listens on `port`.
  /// @returns the previous connection, which the caller must close, or null.
  link_connection_ptr attach(link_connection_ptr connection, std::uint16_t port);

  /// Marks the link as down and discards unsent frames. Returns how long the link was up.
  duration detach();

  /// Extends the connection's TCP timeout if `busy` is true, which means that the peer is running a
  /// long message handler. A busy peer does not read its socket, so the kernel would otherwise
  /// close the connection and lose the requests in flight. Requires an established connection.
  void set_busy(bool busy);

  /// Logs a failed connection attempt. While the link stays down, each distinct error is logged
  /// once in ten minutes.
  void log_dial_error(const std::string& error, severity level);

  /// Returns the IP address of the last link, with the port on which the peer listens, or nullopt.
  const std::optional<resolved_address>& last_known_address() const { return last_known_address_; }
  /// Call when a dial succeeds. Only a successful handshake ends the doubt.
  void doubt_address() { is_address_doubted_ = last_known_address_.has_value(); }
  bool is_address_doubted() const { return is_address_doubted_; }

  link_writer& writer() { return writer_; }
  reconnect_state& reconnect() { return reconnect_; }

 private:
  const node_context& self_;
  peer identity_;
  metrics::gauge up_gauge_;
  link_writer writer_;
  reconnect_state reconnect_;
  link_connection_ptr connection_;
  std::optional<resolved_address> last_known_address_;
  time_point up_since_;
  log_limiter dial_errors_;
  bool is_address_doubted_ = false;
  bool busy_ = false;
};

}  // namespace understudy

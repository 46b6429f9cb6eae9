#include "runtime/live/net/links/link_peer.hpp"

#include <algorithm>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

namespace understudy {

namespace {

/// Makes the kernel close the connection if the peer accepts no data for 2.5 times `timeout`. The
/// broker then reconnects, instead of waiting for TCP retransmissions, which back off to minutes.
void set_tcp_user_timeout(int descriptor, std::chrono::milliseconds timeout) {
  const auto ms = static_cast<int>(std::max<std::int64_t>(1000, timeout.count() * 5 / 2));
  set_socket_option(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, ms);
}

/// Bounds the unsent bytes in the kernel. A heartbeat cannot overtake these bytes, and a slow link
/// needs a long time for megabytes.
void limit_unsent_bytes(int descriptor) {
  set_socket_option(descriptor, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 256 << 10);
}

}  // namespace

link_peer::link_peer(const node_context& self, peer identity, send_queue& queue)
    : self_(self),
      identity_(std::move(identity)),
      up_gauge_(self.metrics->make_gauge("understudy_link_up",
                                         "1 while the link to the peer is up, else 0",
                                         {{"peer", identity_.name}})),
      writer_(queue, self.metrics->make_counter("understudy_link_sent_bytes_total",
                                                "Bytes written to the link's socket",
                                                {{"peer", identity_.name}})) {}

void link_peer::remove_metric() {
  self_.metrics->remove_gauge("understudy_link_up", {{"peer", name()}});
}

link_connection_ptr link_peer::attach(link_connection_ptr connection, std::uint16_t port) {
  // The frames for the previous connection are lost, as they would be with a broken link.
  auto previous = std::exchange(connection_, std::move(connection));
  if (previous) writer_.close();
  connection_->peer = this;

  // Remember the address, for the case that the peer's name does not resolve at the next dial.
  resolved_address remote;
  if (::getpeername(connection_->descriptor, remote.get(), &remote.size) == 0)
    last_known_address_ = with_port(unmapped(remote), port);
  is_address_doubted_ = false;

  // Forget what concerned the previous connection and the failed dials.
  up_since_ = self_.ports.clock->now();
  busy_ = false;
  dial_errors_ = {};
  reconnect_.on_link_up();

  set_tcp_user_timeout(connection_->descriptor, self_.timing.heartbeat_timeout);
  limit_unsent_bytes(connection_->descriptor);
  up_gauge_.set(1);
  writer_.open();
  return previous;
}

duration link_peer::detach() {
  connection_.reset();
  writer_.close();
  up_gauge_.set(0);
  return self_.ports.clock->now() - up_since_;
}

void link_peer::log_dial_error(const std::string& error, severity level) {
  if (dial_errors_.should_log(error, self_.ports.clock->now()))
    self_.ports.log->write(level, "peer_unreachable", {{"peer", name()}, {"error", error}});
}

void link_peer::set_busy(bool busy) {
  if (busy == busy_) return;
  busy_ = busy;
  set_tcp_user_timeout(connection_->descriptor,
                       busy ? self_.timing.stall_timeout : self_.timing.heartbeat_timeout);
}

}  // namespace understudy

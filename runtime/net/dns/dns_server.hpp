#pragma once
/// Owns the socket and the responder thread of a DNS server. open_dns_udp() and open_dns_tcp()
/// create the servers. The destructor stops the thread and closes the socket.

#include "runtime/net/socket.hpp"

#include <thread>

namespace understudy {

class dns_server {
 public:
  /// Runs `respond` on a new thread. `respond` takes a std::stop_token, and must return soon after
  /// a stop is requested.
  template <class Respond>
  dns_server(owned_socket socket, Respond respond)
      : socket_(std::move(socket)), thread_(std::move(respond)) {}
  ~dns_server() {
    thread_.request_stop();
    ::shutdown(socket_.get(), SHUT_RDWR);  // Wakes the responder thread.
  }

  std::uint16_t port() const { return bound_port(socket_); }

 private:
  owned_socket socket_;
  std::jthread thread_;  ///< Declared last, so that the thread stops before the socket closes.
};

}  // namespace understudy

#pragma once
/// Owns the sockets of a DNS server, and one responder thread per socket. open_dns_udp() and
/// open_dns_tcp() create the servers. The destructor stops the threads and closes the sockets.

#include "runtime/core/transport/socket.hpp"

#include <thread>
#include <vector>

namespace understudy {

class dns_server {
 public:
  /// Stops the threads.
  ~dns_server() {
    for (auto& thread : threads_) thread.request_stop();
    for (const auto& socket : sockets_) ::shutdown(socket.get(), SHUT_RDWR);  // Wakes the thread.
  }

  /// Runs `respond` for `socket` on a new thread. `respond` takes a std::stop_token, and must
  /// return soon after a stop is requested.
  template <class Respond>
  void add(owned_socket socket, Respond respond) {
    sockets_.push_back(std::move(socket));
    threads_.emplace_back(std::move(respond));
  }

  std::uint16_t port() const { return bound_port(sockets_.front()); }

 private:
  std::vector<owned_socket> sockets_;
  /// Declared last, so that the threads stop before the sockets close.
  std::vector<std::jthread> threads_;
};

}  // namespace understudy

#pragma once
/// A DNS server over UDP. One thread receives queries and sends responses in batches.
///
/// The thread does not interact with actors, and loads the current answer table once per batch.
/// Each query gets at most one response of at most dns::datagram_max bytes. Responses are
/// rate-limited per source prefix. Loopback sources are exempt, because remote hosts cannot spoof
/// loopback addresses.

#include <understudy/config.hpp>

#include "runtime/dns/answer_table.hpp"
#include "runtime/net/dns/dns_counters.hpp"
#include "runtime/net/socket.hpp"

#include <atomic>
#include <memory>
#include <thread>

namespace understudy {

struct dns_udp_options {
  /// The maximum number of DNS responses per second to one source network (/24 for IPv4, /56 for
  /// IPv6). 0 disables the limit.
  std::uint32_t responses_per_second = 0;
  std::uint64_t seed = 0;
};

class dns_udp {
 public:
  /// Binds the UDP port and starts the responder thread. Errors have a one-line message for the
  /// operator.
  static result<std::unique_ptr<dns_udp>> open(
      const endpoint& address, const dns_udp_options& options,
      std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry);
  ~dns_udp();
  dns_udp(const dns_udp&) = delete;
  dns_udp& operator=(const dns_udp&) = delete;

  std::uint16_t port() const { return bound_port(socket_); }

 private:
  explicit dns_udp(owned_socket s) : socket_(std::move(s)) {}

  owned_socket socket_;
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace understudy

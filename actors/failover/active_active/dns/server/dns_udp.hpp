#pragma once
/// A DNS server over UDP. One thread receives queries and sends responses in batches.
///
/// The thread does not interact with actors, and loads the current answer table once per batch.
/// Each query gets at most one response of at most dns::datagram_max bytes. Responses are
/// rate-limited per source prefix. Loopback sources are exempt, because remote hosts cannot spoof
/// loopback addresses.

#include <understudy/config.hpp>

#include "actors/failover/active_active/dns/answer_table.hpp"
#include "actors/failover/active_active/dns/server/dns_counters.hpp"
#include "actors/failover/active_active/dns/server/dns_server.hpp"

#include <memory>

namespace understudy {

struct dns_udp_options {
  /// The maximum number of DNS responses per second to one source network (/24 for IPv4, /56 for
  /// IPv6). 0 disables the limit.
  std::uint32_t responses_per_second = 0;
  std::uint64_t seed = 0;
};

/// Binds the UDP port and starts the responder thread. Errors have a one-line message for the
/// operator.
result<std::unique_ptr<dns_server>> open_dns_udp(
    const endpoint& address, const dns_udp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry);

}  // namespace understudy

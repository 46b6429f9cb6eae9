#pragma once
/// A DNS server over TCP (RFC 7766). One thread serves all connections, and answers the queries of
/// each connection in order.
///
/// Limits:
/// - At `connections_max`, the least recently active connection is closed to admit a new
///   connection.
/// - A query may have at most 4 KiB.
/// - The server reads a client's next query only after the socket has taken the previous response.
/// - A connection is closed after `idle_timeout` in which no query was answered.

#include <understudy/config.hpp>

#include "actors/failover/active_active/dns/answer_table.hpp"
#include "actors/failover/active_active/dns/server/dns_counters.hpp"
#include "actors/failover/active_active/dns/server/dns_server.hpp"

#include <chrono>
#include <memory>

namespace understudy {

struct dns_tcp_options {
  std::size_t connections_max = 256;
  std::chrono::milliseconds idle_timeout{5000};
};

result<std::unique_ptr<dns_server>> open_dns_tcp(
    const endpoint& address, const dns_tcp_options& options,
    std::shared_ptr<const dns::answer_table_holder> answers, std::shared_ptr<metrics> registry);

}  // namespace understudy

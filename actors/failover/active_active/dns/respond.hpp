#pragma once
/// Computes the response to a DNS query. ldns parses the query and encodes the response. The module
/// performs no I/O.
///
/// - Names outside the zone, classes other than IN, zone transfers and other meta types get
///   REFUSED. A query with records other than one OPT record gets FORMERR.
/// - An ANY query gets one small record (RFC 8482).
/// - NXDOMAIN and NODATA responses contain the SOA record (RFC 2308).
/// - The response repeats the question with the original letter case (0x20 encoding).
/// - Additional records that do not fit are omitted. If the answer itself does not fit in the
///   datagram, the response is empty and marked as truncated, and the client retries over TCP.

#include "actors/failover/active_active/dns/answer_table.hpp"

#include <cstdint>
#include <span>

namespace understudy::dns {

using packet_bytes = std::span<const std::uint8_t>;

/// The maximum size in bytes of a UDP response, even if the client allows more. This size avoids IP
/// fragmentation.
constexpr std::size_t datagram_max = 1232;
constexpr std::size_t message_max = 65535;

enum class transport : unsigned char { udp, tcp };

/// Describes a response, for the sender and for the metrics.
struct response {
  /// The size of the DNS response in bytes, or 0 if the server must not respond.
  std::size_t size = 0;
  rcode code = rcode::no_error;
  bool truncated = false;
};

/// Writes the response to the DNS query `packet` into `out`, which must hold datagram_max bytes for
/// UDP and message_max bytes for TCP. Passes `rotation` to answer_table::look_up(). Responds with
/// SERVFAIL if `table` is null.
response respond(const answer_table* table, packet_bytes packet, transport protocol,
                 std::uint32_t& rotation, std::span<std::uint8_t> out);

/// Writes an empty response with the TC flag, which makes the client retry over TCP. Returns size 0
/// if `packet` is not a valid query.
response respond_truncated(packet_bytes packet, std::span<std::uint8_t> out);

}  // namespace understudy::dns

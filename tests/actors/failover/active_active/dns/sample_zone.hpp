#pragma once
/// Helpers for DNS tests: a sample zone, query builders, and responses parsed with ldns.

#include "actors/failover/active_active/dns/ldns.hpp"
#include "actors/failover/active_active/dns/respond.hpp"
#include "actors/failover/active_active/dns/zone.hpp"

#include <memory>
#include <string>
#include <vector>

// The ldns headers define true and false as integer macros.
#undef true
#undef false

namespace understudy::dns::test {

/// Returns the zone example.test with two name servers. The name www (SRV service _http._tcp) has
/// the backends web1 (IPv4, weight 3), web2 (IPv4) and web6 (IPv6).
zone sample_zone();
/// Builds the answer table of the zone, with the backends named in `dead` marked as unhealthy.
std::shared_ptr<const answer_table> table_of(const zone& z,
                                             const std::vector<std::string>& dead = {});

using bytes = std::vector<std::uint8_t>;

/// Returns a typical resolver query, with the RD flag and id 0x1234.
bytes make_query(const std::string& name, ldns_rr_type type,
                 ldns_rr_class klass = LDNS_RR_CLASS_IN);
/// Returns `query` with an EDNS OPT record appended.
bytes with_edns(bytes query, std::uint16_t size, std::uint8_t version = 0, bool dnssec_ok = false);

using packet = std::unique_ptr<ldns_pkt, decltype(&ldns_pkt_free)>;
struct answer {
  response summary;
  bytes raw;
  packet parsed{nullptr, &ldns_pkt_free};  ///< Null if ldns cannot parse the response.

  /// Returns the records of a section in order, each formatted like "www.example.test. 1 IN A
  /// 10.0.0.1".
  std::vector<std::string> texts(ldns_pkt_section section) const;
  ldns_pkt_rcode code() const { return ldns_pkt_get_rcode(parsed.get()); }
};
/// Runs the responder on `query` and parses the response.
answer run_query(const answer_table* table, const bytes& query, transport via = transport::udp,
                 std::uint32_t rotation = 0);

}  // namespace understudy::dns::test

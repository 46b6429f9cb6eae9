// Fuzz target for the DNS responder. For any packet, the responder sends either nothing or a packet
// that ldns can parse and that respects the transport's size limit.
#include "tests/actors/failover/active_active/dns/sample_zone.hpp"

#include <cstdint>
#include <cstdlib>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace dns = understudy::dns;
  static const auto table = dns::test::table_of(dns::test::sample_zone());
  for (const auto via : {dns::transport::udp, dns::transport::tcp}) {
    const auto got = dns::test::run_query(table.get(), {data, data + size}, via);
    const auto size_max = via == dns::transport::udp ? dns::datagram_max : dns::message_max;
    if (got.summary.size > size_max || (got.summary.size > 0 && !got.parsed)) std::abort();
  }
  return 0;
}

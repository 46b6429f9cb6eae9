// Writes the seed corpus of dns_fuzz to the directory given as the argument.
#include "tests/actors/failover/active_active/dns/sample_zone.hpp"
#include "tests/fuzz/seed_file.hpp"

#include <string>

int main(int argc, char** argv) {
  using namespace understudy::dns::test;
  if (argc != 2) return 2;
  const understudy::fuzz::seed_directory seeds{argv[1]};
  std::size_t number = 0;
  for (const auto& seed : {with_edns(make_query("www.example.test.", LDNS_RR_TYPE_A), 4096),
                           make_query("_http._tcp.www.example.test.", LDNS_RR_TYPE_SRV),
                           make_query("nobody.example.test.", LDNS_RR_TYPE_AAAA),
                           make_query("example.test.", LDNS_RR_TYPE_ANY)})
    seeds.write("query-" + std::to_string(number++), std::as_bytes(std::span{seed}));
  return seeds.complete() ? 0 : 1;
}

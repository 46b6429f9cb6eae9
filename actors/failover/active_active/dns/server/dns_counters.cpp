#include "actors/failover/active_active/dns/server/dns_counters.hpp"

namespace understudy {

dns_counters::dns_counters(metrics& registry, const std::string& transport) {
  queries_ = registry.make_counter("understudy_dns_queries_total",
                                   "Packets received from DNS clients", {{"transport", transport}});
  truncated_ =
      registry.make_counter("understudy_dns_truncated_total", "DNS responses that were truncated",
                            {{"transport", transport}});
  limited_ =
      registry.make_counter("understudy_dns_limited_total",
                            "DNS queries that exceeded the rate limit of the source network");

  // Create the series of all response codes now, so that each exists before its first response.
  using enum dns::rcode;
  const std::map<dns::rcode, std::string> names{
      {no_error, "NOERROR"},    {form_error, "FORMERR"},     {server_failure, "SERVFAIL"},
      {name_error, "NXDOMAIN"}, {not_implemented, "NOTIMP"}, {refused, "REFUSED"},
      {bad_version, "BADVERS"}};
  for (const auto& [code, name] : names)
    codes_[code] =
        registry.make_counter("understudy_dns_responses_total", "DNS responses by response code",
                              {{"transport", transport}, {"code", name}});
}

}  // namespace understudy

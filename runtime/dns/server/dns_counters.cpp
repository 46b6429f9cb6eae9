#include "runtime/dns/server/dns_counters.hpp"

#include <utility>

namespace understudy {

namespace {

std::string name_of(std::size_t code) {
  switch (static_cast<dns::rcode>(code)) {
    case dns::rcode::no_error: return "NOERROR";
    case dns::rcode::form_error: return "FORMERR";
    case dns::rcode::server_failure: return "SERVFAIL";
    case dns::rcode::name_error: return "NXDOMAIN";
    case dns::rcode::not_implemented: return "NOTIMP";
    case dns::rcode::refused: return "REFUSED";
    case dns::rcode::bad_version: return "BADVERS";
  }
  return "";
}

}  // namespace

dns_counters::dns_counters(metrics& registry, const std::string& transport) {
  queries_total_ =
      registry.make_counter("understudy_dns_queries_total", "Packets received from DNS clients",
                            {{"transport", transport}});
  truncated_total_ =
      registry.make_counter("understudy_dns_truncated_total", "DNS responses that were truncated",
                            {{"transport", transport}});
  limited_total_ =
      registry.make_counter("understudy_dns_limited_total",
                            "DNS queries that exceeded the rate limit of the source network");
  for (std::size_t i = 0; i < code_count; ++i)
    if (auto name = name_of(i); !name.empty())
      codes_total_[i] =
          registry.make_counter("understudy_dns_responses_total", "DNS responses by response code",
                                {{"transport", transport}, {"code", name}});
}

void dns_counters::flush_counter(std::uint64_t& from, metrics::counter& registry) {
  if (from != 0) registry.add(static_cast<double>(std::exchange(from, 0)));
}

void dns_counters::flush() {
  flush_counter(queries_, queries_total_);
  flush_counter(truncated_, truncated_total_);
  flush_counter(limited_, limited_total_);
  for (std::size_t i = 0; i < code_count; ++i) flush_counter(codes_[i], codes_total_[i]);
}

}  // namespace understudy

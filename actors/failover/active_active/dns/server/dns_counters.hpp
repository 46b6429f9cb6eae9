#pragma once
/// The metrics of a DNS responder.

#include "actors/failover/active_active/dns/respond.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <map>
#include <string>

namespace understudy {

class dns_counters {
 public:
  dns_counters(metrics& registry, const std::string& transport);

  void count_query() { queries_.add(); }
  void count_rate_limited() { limited_.add(); }
  void count_response(const dns::response& sent) {
    codes_[sent.code].add();
    if (sent.truncated) truncated_.add();
  }

 private:
  metrics::counter queries_;
  metrics::counter truncated_;
  metrics::counter limited_;
  std::map<dns::rcode, metrics::counter> codes_;
};

}  // namespace understudy

#pragma once
/// Accumulates the statistics of a DNS responder thread and adds the statistics to the shared
/// metrics once per batch, so that a query causes no write to shared memory. Not thread-safe; use
/// one instance per thread.

#include "runtime/dns/respond.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <array>
#include <cstdint>
#include <string>

namespace understudy {

class dns_counters {
 public:
  dns_counters(metrics& registry, const std::string& transport);

  void count_query() { ++queries_; }
  void count_response(const dns::response& r) {
    ++codes_[static_cast<std::size_t>(r.code) % codes_.size()];
    if (r.truncated) ++truncated_;
  }
  void count_rate_limited() { ++limited_; }
  /// Adds the accumulated counts to the metrics and resets the counts.
  void flush();

 private:
  static constexpr std::size_t code_count = 17;
  static void flush_counter(std::uint64_t& from, metrics::counter& registry);

  std::uint64_t queries_ = 0;
  std::uint64_t truncated_ = 0;
  std::uint64_t limited_ = 0;
  std::array<std::uint64_t, code_count> codes_{};
  metrics::counter queries_total_;
  metrics::counter truncated_total_;
  metrics::counter limited_total_;
  std::array<metrics::counter, code_count> codes_total_;
};

}  // namespace understudy

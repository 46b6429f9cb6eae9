#pragma once
/// A closed-loop load generator for Redis-protocol servers. Each connection keeps `pipeline`
/// requests in flight and sends the next request when a reply arrives. The generator uses one
/// thread and epoll.

#include <cstdint>
#include <string>
#include <vector>

namespace understudy::bench {

struct load_options {
  std::vector<std::uint16_t> ports;  ///< The connections are spread over the ports.
  std::size_t connections = 1;
  std::size_t pipeline = 1;
  double seconds = 2;
  std::size_t value_bytes = 128;
  /// The number of keys. Every run draws the same pseudo-random sequence of keys.
  std::size_t keys = 100'000;
  bool read = false;  ///< If true, sends GET instead of SET.
  /// If true, a SET succeeds only when WAIT 1 reports that a replica has the write.
  bool wait = false;
};

struct load_result {
  double per_second = 0;
  double p50_us = 0;
  double p99_us = 0;
  double cores = 0;  ///< The CPU seconds per second that the load generator used.
  std::uint64_t errors = 0;
  std::string first_error;
};

/// Runs the load for `options.seconds` and returns the throughput and the latencies.
load_result run_load(const load_options& options);

/// Returns the CPU time that this process has used so far.
double cpu_seconds();
/// Summarizes a run that took `seconds`. `cpu_before` is the value of cpu_seconds() at the start of
/// the run. Other load generators use this function to report the same metrics.
load_result result_of(std::vector<float> latencies_us, double seconds, double cpu_before);

}  // namespace understudy::bench

#pragma once
/// Runs HAProxy as a baseline in front of the router's backend processes. Each request uses HTTP on
/// a new connection.

#include "tests/system/actors/live_load.hpp"

#include <string>

namespace understudy::bench {

constexpr const char* haproxy_program = "/usr/sbin/haproxy";

enum class proxying {
  connections,  ///< TCP mode. Tries another server if the connect fails.
  requests,     ///< HTTP mode. Retries on another server after an error or a timeout.
};

/// Starts HAProxy and sends requests according to `plan`. HAProxy checks each server every 100 ms
/// and excludes a server after two failures. A request that times out or fails counts as unknown.
/// Throws if HAProxy does not start.
test::load_result run_haproxy(test::live_backends& backends, proxying mode,
                              const test::load_plan& plan);

}  // namespace understudy::bench

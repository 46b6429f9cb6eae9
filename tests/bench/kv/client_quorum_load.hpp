#pragma once
/// A load generator that implements quorum writes in the client. The client sends each write to
/// several independent Redis-protocol servers and continues once a majority has replied. Without
/// versions, repair or retries, the result is an upper bound for majority writes. The generator
/// uses one thread and epoll.

#include "tests/bench/kv/closed_loop.hpp"

namespace understudy::bench {

/// Runs `connections` quorum clients, each connected to every port in `ports`. Sends only SETs.
load_result run_client_quorum_load(const load_options& options);

}  // namespace understudy::bench

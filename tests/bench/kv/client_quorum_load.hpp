#pragma once
/// A client of several independent servers of the Redis protocol that keep copies by its doing
/// alone: it sends each write to all and goes on once a majority has answered. No versions, no
/// repair, no retries: the limit of what writing to a majority can reach. One thread, epoll.

#include "tests/bench/kv/closed_loop.hpp"

namespace understudy::bench {

/// `connections` such clients, each connected to every one of `how.ports`. Only SETs.
load_result run_copies_load(const load_options& how);

}  // namespace understudy::bench

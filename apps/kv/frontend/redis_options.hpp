#pragma once
/// The limits and defaults of the Redis frontend.

#include <understudy/config.hpp>
#include <understudy/options.hpp>

#include <cstddef>

namespace kv {

struct redis_options {
  std::size_t clients_max = 10'000;
  /// The limit on a client's unsent reply bytes. A client above the limit is disconnected after
  /// reading nothing for one second. A client above four times the limit is disconnected
  /// immediately.
  std::size_t output_bytes_max = 64u << 20;
  /// Bounds the memory of all clients together: input, transactions, watched keys and replies.
  /// Above half of the bound, the frontend stops reading from clients that do not read their
  /// replies, and disconnects them after ten seconds. Above the bound, the frontend disconnects the
  /// largest holders at once. The node's memory account may lower this bound.
  std::size_t buffer_bytes_max = 1u << 30;
  /// The limit on requests in flight to the kv service. Above the limit, the frontend stops reading
  /// from clients until the number has fallen to half the limit.
  std::size_t in_flight_max = 50'000;
  /// The read policy of new connections. The frontend copies the policy from the service's
  /// configuration.
  understudy::read_policy reads = {};
  /// The service's pattern, which determines the valid read levels. In a leaderless service, the
  /// level applies to writes as well.
  understudy::replication_pattern replication = understudy::replication_pattern::leader_follower;
};

}  // namespace kv

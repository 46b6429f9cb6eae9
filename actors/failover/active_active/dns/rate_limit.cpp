#include "actors/failover/active_active/dns/rate_limit.hpp"

#include <xxhash.h>

#include <algorithm>
#include <string_view>

namespace understudy::dns {

namespace {

/// A fixed number of buckets, so that spoofed source addresses cannot exhaust the memory.
constexpr std::size_t bucket_count = 1u << 14;
constexpr std::size_t ipv4_address_bytes = 4;
/// The leading bytes of an address that identify its network: a /24, or a /56.
constexpr std::size_t ipv4_prefix_bytes = 3;
constexpr std::size_t ipv6_prefix_bytes = 7;

}  // namespace

rate_limiter::rate_limiter(std::uint32_t per_second, std::uint64_t seed)
    : per_second_(per_second), seed_(seed), buckets_(per_second == 0 ? 0 : bucket_count) {}

rate_limiter::bucket& rate_limiter::bucket_of(std::span<const std::uint8_t> address) {
  // The limit applies to a whole network, because an attacker can spoof any of a victim's
  // addresses.
  const auto prefix = address.size() == ipv4_address_bytes ? ipv4_prefix_bytes : ipv6_prefix_bytes;
  return buckets_[XXH64(address.data(), std::min(prefix, address.size()), seed_) % bucket_count];
}

limit_action rate_limiter::check(std::span<const std::uint8_t> address, time now) {
  if (!is_enabled()) return limit_action::send;

  // Refill the bucket for the time since its last use. It holds the tokens of one second at most,
  // and starts full.
  auto& source = bucket_of(address);
  const double capacity = per_second_;
  const std::chrono::duration<double> elapsed = now - source.refilled_at;
  const bool is_first_use = source.tokens < 0;
  source.tokens =
      is_first_use ? capacity : std::min(capacity, source.tokens + elapsed.count() * capacity);
  source.refilled_at = now;

  if (source.tokens >= 1) {
    source.tokens -= 1;
    return limit_action::send;
  }

  // Dropping all responses would let an attacker cut the spoofed network off. So every second one
  // "slips" through truncated (as in BIND), which tells a real client to retry over TCP.
  source.slipped = !source.slipped;
  return source.slipped ? limit_action::truncate : limit_action::drop;
}

}  // namespace understudy::dns

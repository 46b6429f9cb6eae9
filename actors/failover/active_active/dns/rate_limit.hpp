#pragma once
/// DNS response rate limiting (RRL). UDP source addresses can be spoofed, so an unlimited responder
/// could be abused for amplification attacks. The limiter keeps one token bucket per source prefix
/// (/24 for IPv4, /56 for IPv6).
///
/// The bucket table has a fixed size. Prefixes with the same hash share a bucket, and the seed
/// determines which prefixes collide. Above the rate limit, every second response is sent
/// truncated, so that a legitimate client retries over TCP. The other responses are dropped. The
/// limiter is not thread-safe; use one instance per thread.

#include <chrono>
#include <cstdint>
#include <span>
#include <vector>

namespace understudy::dns {

enum class limit_action : unsigned char { send, truncate, drop };

class rate_limiter {
 public:
  using time = std::chrono::steady_clock::time_point;

  /// Creates a limiter whose rate and burst size are both `per_second` responses. A value of 0
  /// disables the limit.
  rate_limiter(std::uint32_t per_second, std::uint64_t seed);

  bool is_enabled() const { return per_second_ != 0; }
  /// Returns how to handle a query from `address` (4 or 16 bytes in network byte order), and
  /// consumes a token if a token is available.
  limit_action check(std::span<const std::uint8_t> address, time now);

 private:
  struct bucket {
    time refilled_at{};
    double tokens = -1;  ///< Negative until the bucket is first used.
    bool slipped = false;
  };
  bucket& bucket_of(std::span<const std::uint8_t> address);

  std::uint32_t per_second_;
  std::uint64_t seed_;
  std::vector<bucket> buckets_;
};

}  // namespace understudy::dns

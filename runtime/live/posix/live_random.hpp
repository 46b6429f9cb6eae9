#pragma once
/// Implements the random number interface with a generator that is seeded from std::random_device.
/// Secrets come from OpenSSL. Thread-safe.

#include "runtime/ports/random.hpp"

#include <mutex>
#include <random>

namespace understudy {

class live_random final : public random_source {
 public:
  live_random();
  std::uint64_t next() override;
  std::uint64_t secret() override;

 private:
  std::mutex mutex_;
  std::mt19937_64 engine_;
};

}  // namespace understudy

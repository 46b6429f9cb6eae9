#include "runtime/live/posix/live_random.hpp"

#include <openssl/rand.h>

#include <stdexcept>

namespace understudy {

live_random::live_random() {
  std::random_device machine;
  std::seed_seq seed{machine(), machine(), machine(), machine()};
  engine_.seed(seed);
}

std::uint64_t live_random::next() {
  std::lock_guard lock{mutex_};
  return engine_();
}

std::uint64_t live_random::secret() {
  std::uint64_t bits = 0;
  if (RAND_bytes(reinterpret_cast<unsigned char*>(&bits), sizeof bits) != 1)
    throw std::runtime_error{"OpenSSL cannot generate random numbers"};
  return bits;
}

}  // namespace understudy

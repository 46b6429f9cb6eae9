#include "actors/failover/active_active/balancer/balancing.hpp"

namespace understudy {

namespace {

/// Returns the candidate's weighted load if the candidate received one more request.
double load_with_request(const target_load& c) {
  return static_cast<double>(c.in_flight + 1) / c.weight;
}

}  // namespace

std::size_t choose_power_of_two(std::span<const target_load> candidates,
                                std::uint64_t random_bits) {
  const auto count = candidates.size();
  if (count == 1) return 0;

  // Each half of the random bits draws one candidate.
  const auto first = static_cast<std::size_t>((random_bits & 0xffffffff) % count);
  // Draw the second candidate from the remaining candidates, so that the two differ.
  auto other = static_cast<std::size_t>((random_bits >> 32) % (count - 1));
  if (other >= first) ++other;

  // A tie goes to the first candidate, which is as random as the other.
  return load_with_request(candidates[other]) < load_with_request(candidates[first]) ? other
                                                                                     : first;
}

}  // namespace understudy

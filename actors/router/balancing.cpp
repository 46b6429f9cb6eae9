#include "actors/router/balancing.hpp"

namespace understudy {

namespace {

/// Returns the candidate's weighted load if the candidate received one more request.
double load_with_request(const target_load& c) {
  return static_cast<double>(c.in_flight + 1) / c.weight;
}

}  // namespace

std::size_t choose_round_robin(std::span<const target_load> candidates,
                               std::vector<double>& credit) {
  double total = 0;
  std::size_t best = 0;
  for (std::size_t i = 0; i < candidates.size(); ++i) {
    const auto& c = candidates[i];
    if (c.target >= credit.size()) credit.resize(c.target + 1, 0);
    credit[c.target] += c.weight;
    total += c.weight;
    if (credit[c.target] > credit[candidates[best].target]) best = i;
  }
  credit[candidates[best].target] -= total;
  return best;
}

std::size_t choose_least_in_flight(std::span<const target_load> candidates, std::size_t rotation) {
  std::size_t best = rotation % candidates.size();
  for (std::size_t i = 1; i < candidates.size(); ++i) {
    const auto other = (rotation + i) % candidates.size();
    if (load_with_request(candidates[other]) < load_with_request(candidates[best])) best = other;
  }
  return best;
}

std::size_t choose_power_of_two(std::span<const target_load> candidates,
                                std::uint64_t random_bits) {
  const auto count = candidates.size();
  if (count == 1) return 0;
  const auto first = static_cast<std::size_t>((random_bits & 0xffffffff) % count);
  // Draw the second candidate from the remaining candidates, so that the two differ.
  auto other = static_cast<std::size_t>((random_bits >> 32) % (count - 1));
  if (other >= first) ++other;
  return load_with_request(candidates[other]) < load_with_request(candidates[first]) ? other
                                                                                     : first;
}

}  // namespace understudy

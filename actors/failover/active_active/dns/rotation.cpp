#include "actors/failover/active_active/dns/rotation.hpp"

#include <algorithm>
#include <numeric>

namespace understudy::dns {

namespace {

/// The limits on the indexes in all orders, and on the number of orders.
constexpr std::size_t records_max = 4096;
constexpr std::size_t rotations_max = 256;

/// Smooth weighted round-robin. Each step adds every backend's weight to the backend's current
/// weight, selects the backend with the highest current weight, and subtracts the total weight from
/// the selected backend.
class weighted_round_robin {
 public:
  explicit weighted_round_robin(const std::vector<std::uint16_t>& weights)
      : weights_(&weights), current_weights_(weights.size()), excluded_(weights.size()) {}

  /// Returns the index of the next backend. At least one backend must not be excluded.
  std::size_t next() {
    std::size_t best = weights_->size();
    std::int64_t total_weight = 0;
    for (std::size_t i = 0; i < weights_->size(); ++i) {
      if (excluded_[i]) continue;
      current_weights_[i] += (*weights_)[i];
      total_weight += (*weights_)[i];
      if (best == weights_->size() || current_weights_[i] > current_weights_[best]) best = i;
    }

    // The selected backend pays for its turn, and so falls behind the others.
    current_weights_[best] -= total_weight;
    return best;
  }
  void exclude(std::size_t i) { excluded_[i] = true; }

 private:
  const std::vector<std::uint16_t>* weights_;
  std::vector<std::int64_t> current_weights_;
  std::vector<bool> excluded_;
};

/// Returns the number of orders after which the rotation repeats, within the limits.
std::size_t rotation_count(const std::vector<std::uint16_t>& weights, std::size_t answers) {
  // The weights 2 and 4 repeat after three orders, just as 1 and 2 do.
  std::uint64_t sum = 0;
  std::uint64_t divisor = 0;
  for (auto weight : weights) {
    sum += weight;
    divisor = std::gcd(divisor, std::uint64_t{weight});
  }
  const auto count_max = std::clamp<std::size_t>(records_max / answers, 1, rotations_max);
  return std::min<std::size_t>(sum / divisor, count_max);
}

}  // namespace

std::vector<std::vector<std::size_t>> make_rotations(const std::vector<std::uint16_t>& weights,
                                                     std::size_t answers_max) {
  if (weights.empty() || answers_max == 0) return {};
  const auto answers = std::min(weights.size(), answers_max);
  std::vector<std::vector<std::size_t>> orders(rotation_count(weights, answers));

  // The first position of each order continues one long round-robin.
  weighted_round_robin balancer{weights};
  for (auto& order : orders) {
    order.push_back(balancer.next());

    // A copy fills the other positions, so that they do not disturb the turns of the first.
    auto remaining = balancer;
    remaining.exclude(order.front());
    while (order.size() < answers) {
      order.push_back(remaining.next());
      remaining.exclude(order.back());
    }
  }
  return orders;
}

}  // namespace understudy::dns

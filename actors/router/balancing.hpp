#pragma once
/// Load-balancing strategies that choose which node executes a request to a stateless service. The
/// functions use no clock and no I/O.
///
/// Each function takes a non-empty list of candidates and returns a position in that list.
///
/// Sources: nginx for smooth weighted round robin, Mitzenmacher 2001 for the power of two choices,
/// and Mirrokni, Thorup and Zadimoghaddam 2016 for consistent hashing with bounded loads (see
/// hash_ring.hpp).

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace understudy {

enum class balancing_strategy : unsigned char {
  round_robin,      ///< Chooses the nodes in turn, in proportion to their weights.
  least_in_flight,  ///< Chooses the node with the fewest in-flight requests per weight.
  two_choices,      ///< Chooses the less loaded of two random nodes, which avoids herding.
  consistent_hash,  ///< Maps a key to the same node for as long as that node is available.
};

/// The current load of one candidate node.
struct target_load {
  std::size_t target = 0;  ///< The node's index in the router's `target_table`.
  /// The number of requests that were sent to the node and have no outcome yet.
  std::size_t in_flight = 0;
  /// The node's relative share of requests, in (0, 1]. The weight is below 1 during slow start,
  /// while the traffic to a node that has just become available ramps up.
  double weight = 1;
};

/// Chooses a candidate by smooth weighted round robin. `credit` holds the accumulated weight of
/// each target, by target index. The caller keeps `credit` between calls, and the function grows
/// the vector as needed.
std::size_t choose_round_robin(std::span<const target_load> candidates,
                               std::vector<double>& credit);

/// Chooses the candidate node with the lowest ratio of in-flight requests to weight. `rotation`
/// selects among nodes with equal ratios. The caller increments `rotation` for each call, so that
/// such nodes take turns.
std::size_t choose_least_in_flight(std::span<const target_load> candidates, std::size_t rotation);

/// Chooses the less loaded of two distinct random candidates. `random_bits` must hold 64 random
/// bits.
std::size_t choose_power_of_two(std::span<const target_load> candidates, std::uint64_t random_bits);

}  // namespace understudy

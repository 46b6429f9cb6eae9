#pragma once
/// Chooses the node that executes a call to any instance of an actor, by the power of two choices
/// (Mitzenmacher 2001). Always choosing the least loaded node would make all callers rush to the
/// same node. The function uses no clock and no I/O.

#include <cstddef>
#include <cstdint>
#include <span>

namespace understudy {

/// The current load of one candidate node.
struct target_load {
  std::size_t target = 0;  ///< The node's index in the `target_table`.
  /// The number of requests that were sent to the node and have no outcome yet.
  std::size_t in_flight = 0;
  /// The node's relative share of requests, in (0, 1]. The weight is below 1 during slow start,
  /// while the traffic to a node that has just become available ramps up.
  double weight = 1;
};

/// Returns the position of the less loaded of two distinct random candidates. `candidates` must not
/// be empty, and `random_bits` must hold 64 random bits.
std::size_t choose_power_of_two(std::span<const target_load> candidates, std::uint64_t random_bits);

}  // namespace understudy

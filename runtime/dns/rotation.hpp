#pragma once
/// Computes the orders in which DNS answers list the backends of a name, using smooth weighted
/// round-robin as in nginx. Each backend comes first in proportion to the backend's weight, and the
/// first positions are evenly interleaved.

#include <cstddef>
#include <cstdint>
#include <vector>

namespace understudy::dns {

/// Returns a cycle of backend orders, one order per answer. Each order holds up to `answers_max`
/// distinct indexes into `weights`. All weights must be at least 1.
///
/// The cycle is limited to 256 orders and 4096 records in total. The distribution is exact if the
/// sum of the weights, divided by their greatest common divisor, is within that limit, and is
/// approximate otherwise.
std::vector<std::vector<std::size_t>> make_rotations(const std::vector<std::uint16_t>& weights,
                                                     std::size_t answers_max);

}  // namespace understudy::dns

#pragma once
/// Computes the orders in which DNS answers list the backends of a name, using smooth weighted
/// round-robin as in nginx. Each backend comes first in proportion to the backend's weight, and the
/// first positions are evenly interleaved.

#include <cstddef>
#include <cstdint>
#include <vector>

namespace understudy::dns {

/// Returns the orders in which successive DNS answers list the backends, to be used cyclically.
/// Each order holds up to `answers_max` distinct indexes into `weights`, which has one weight of at
/// least 1 per backend.
///
/// The result is limited to 256 orders and 4096 indexes in total. An exactly proportional
/// distribution needs as many orders as the sum of the weights divided by their greatest common
/// divisor. If that many orders exceed the limits, the distribution is approximate.
std::vector<std::vector<std::size_t>> make_rotations(const std::vector<std::uint16_t>& weights,
                                                     std::size_t answers_max);

}  // namespace understudy::dns

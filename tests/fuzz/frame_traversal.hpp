#pragma once
/// Reads every field of a frame through Cap'n Proto reflection, to exercise all reads that a
/// message handler could make. Throws kj::Exception wherever a handler's read would throw.

#include "messages/frame.hpp"

#include <cstddef>

namespace understudy::fuzz {

/// Reads the frame's body with the schema of the frame's type. Skips a frame of an unknown type.
/// Stops after `values_max` values to bound the time per input.
void traverse_frame(const frame& f, std::size_t values_max = 100'000);

}  // namespace understudy::fuzz

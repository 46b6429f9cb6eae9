#pragma once
/// Parses and formats the durations in fault plan files, such as "1.25s" or "300us". The code uses
/// only integer arithmetic, so a duration survives a round trip exactly.

#include "runtime/ports/clock.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The longest duration that parse_duration() accepts.
constexpr duration parsed_duration_max = std::chrono::hours{10'000};

/// Parses a decimal number followed by one of the units ns, us, ms, s, min and h. Returns nullopt
/// if the text is malformed, negative, above `parsed_duration_max`, or not a whole number of
/// nanoseconds.
std::optional<duration> parse_duration(std::string_view text);
/// Formats `d` in the largest of the units s, ms, us and ns that needs no decimals.
std::string format_duration(duration d);

}  // namespace understudy

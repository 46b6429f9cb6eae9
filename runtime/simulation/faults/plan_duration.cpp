#include "runtime/simulation/faults/plan_duration.hpp"

#include "runtime/core/strings.hpp"

#include <algorithm>
#include <array>
#include <cstdint>

namespace understudy {

namespace {

struct unit {
  std::string_view name;
  std::int64_t ns;
};
/// The units, from the largest to the smallest.
constexpr std::array<unit, 6> units{{{"h", 3'600'000'000'000},
                                     {"min", 60'000'000'000},
                                     {"s", 1'000'000'000},
                                     {"ms", 1'000'000},
                                     {"us", 1'000},
                                     {"ns", 1}}};

/// The limit on the digits after the decimal point keeps the arithmetic within 128 bits.
constexpr std::size_t fraction_digits_max = 12;

}  // namespace

std::optional<duration> parse_duration(std::string_view text) {
  __extension__ using wide = __int128;

  // Read the whole part.
  const auto whole = take_number<std::uint64_t>(text);
  if (!whole) return std::nullopt;

  // Read the decimals. The number is then `whole + fraction / scale`.
  wide fraction = 0;
  wide scale = 1;
  if (text.starts_with('.')) {
    const auto digits_end = std::min(text.find_first_not_of("0123456789", 1), text.size());
    const auto digit_count = digits_end - 1;
    if (digit_count == 0 || digit_count > fraction_digits_max) return std::nullopt;
    for (const char digit : text.substr(1, digit_count)) {
      fraction = fraction * 10 + (digit - '0');
      scale *= 10;
    }
    text.remove_prefix(digits_end);
  }

  // The rest is the unit. Reject a huge number before the multiplication could overflow.
  constexpr std::int64_t ns_max = parsed_duration_max.count();
  const auto* suffix = std::ranges::find(units, text, &unit::name);
  if (suffix == units.end() || *whole > static_cast<std::uint64_t>(ns_max / suffix->ns))
    return std::nullopt;

  // The result must be a whole number of nanoseconds.
  const auto scaled = (wide{*whole} * scale + fraction) * suffix->ns;
  if (scaled % scale != 0 || scaled / scale > ns_max) return std::nullopt;
  return duration{static_cast<std::int64_t>(scaled / scale)};
}

std::string format_duration(duration d) {
  const auto ns = d.count();
  // Skip hours and minutes, because durations in those units are hard to compare with seconds.
  const auto* suffix = std::find_if(units.begin() + 2, units.end() - 1,
                                    [&](const unit& u) { return ns % u.ns == 0; });
  return std::to_string(ns / suffix->ns) + std::string{suffix->name};
}

}  // namespace understudy

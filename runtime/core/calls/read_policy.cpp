#include "runtime/core/calls/read_policy.hpp"

#include <fmt/format.h>

#include <charconv>

namespace understudy {

namespace {

using namespace std::chrono_literals;

constexpr duration staleness_max = 1h;

/// Returns false unless all of `digits` is one number in `base`.
template <class Number>
bool parse_token_digits(std::string_view digits, Number& number, int base) {
  const auto* last = digits.data() + digits.size();
  const auto [end, error] = std::from_chars(digits.data(), last, number, base);
  return error == std::errc{} && end == last;
}

}  // namespace

std::optional<read_policy> parse_read_policy(std::string_view text) {
  if (text == "default") return read_policy{};
  if (text == "linearizable") return read_policy{.mode = read_policy::kind::linearizable};
  if (text == "quorum") return read_policy{.mode = read_policy::kind::quorum};
  if (text == "all") return read_policy{.mode = read_policy::kind::all};
  if (text == "local") return read_policy{.mode = read_policy::kind::local};

  // Anything else must be a staleness bound, such as "500ms" or "2s".
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{}) return std::nullopt;
  const std::string_view unit{end, static_cast<std::size_t>(text.data() + text.size() - end)};
  if (unit != "ms" && unit != "s") return std::nullopt;
  const duration bound = unit == "s" ? duration{number * 1s} : duration{number * 1ms};
  if (bound > staleness_max) return std::nullopt;
  return read_policy{.mode = read_policy::kind::bounded, .staleness = bound};
}

std::string to_string(const read_policy& policy) {
  switch (policy.mode) {
    case read_policy::kind::configured: return "default";
    case read_policy::kind::linearizable: return "linearizable";
    case read_policy::kind::quorum: return "quorum";
    case read_policy::kind::local: return "local";
    case read_policy::kind::all: return "all";
    case read_policy::kind::bounded: break;
  }
  return std::to_string(policy.staleness / 1ms) + "ms";
}

std::string format_read_token(log_index index, std::string_view vector) {
  if (!index.is_none()) return to_string(index);
  if (vector.empty()) return {};
  std::string text = "v";
  for (const char each : vector) text += fmt::format("{:02x}", static_cast<unsigned char>(each));
  return text;
}

bool apply_read_token(std::string_view text, read_policy& policy) {
  if (!text.starts_with('v')) return parse_token_digits(text, policy.min_index.value, 10);

  // A version vector has two hexadecimal digits for each of its bytes.
  const auto digits = text.substr(1);
  if (digits.empty() || digits.size() % 2 != 0) return false;
  std::string vector;
  for (std::size_t offset = 0; offset < digits.size(); offset += 2) {
    unsigned char byte = 0;
    if (!parse_token_digits(digits.substr(offset, 2), byte, 16)) return false;
    vector += static_cast<char>(byte);
  }
  policy.min_vector = std::move(vector);
  return true;
}

}  // namespace understudy

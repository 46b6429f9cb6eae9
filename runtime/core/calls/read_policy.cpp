#include "runtime/core/calls/read_policy.hpp"

#include "messages/text.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <kj/encoding.h>

namespace understudy {

namespace {

using namespace std::chrono_literals;

constexpr duration staleness_max = 1h;

}  // namespace

std::optional<read_policy> parse_read_policy(std::string_view text) {
  if (text == "default") return read_policy{};
  if (text == "linearizable") return read_policy{.mode = read_policy::kind::linearizable};
  if (text == "quorum") return read_policy{.mode = read_policy::kind::quorum};
  if (text == "all") return read_policy{.mode = read_policy::kind::all};
  if (text == "local") return read_policy{.mode = read_policy::kind::local};

  // Anything else must be a staleness bound, such as "500ms" or "2s".
  const auto number = take_number<std::uint32_t>(text);
  if (!number || (text != "ms" && text != "s")) return std::nullopt;
  const duration bound = text == "s" ? duration{*number * 1s} : duration{*number * 1ms};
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
  return fmt::format("v{:02x}", fmt::join(data_of(vector), ""));
}

bool apply_read_token(std::string_view text, read_policy& policy) {
  if (const auto index = parse_number<std::uint64_t>(text)) {
    policy.min_index = {*index};
    return true;
  }

  // A version vector has two hexadecimal digits for each of its bytes.
  if (!text.starts_with('v') || text.size() == 1) return false;
  const auto vector = kj::decodeHex({text.data() + 1, text.size() - 1});
  if (!vector.hadErrors) policy.min_vector.assign(vector.begin(), vector.end());
  return !vector.hadErrors;
}

}  // namespace understudy

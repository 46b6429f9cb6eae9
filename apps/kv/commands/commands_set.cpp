// SET, the older variants of SET, and GETEX. The commands share the parsing of expiry options.
#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"

#include <array>

namespace kv::run {

namespace {

struct set_options {
  bool only_absent = false;   // NX
  bool only_present = false;  // XX
  bool get_old = false;       // GET
  bool keep_expiry = false;   // KEEPTTL
  bool persist = false;       // PERSIST
  // The expiry option: EX, PX, EXAT or PXAT. Empty if the command has no expiry option.
  std::string_view unit;
  std::string_view amount;
};

constexpr std::array<std::string_view, 4> units{"EX", "PX", "EXAT", "PXAT"};

bool parse_expiry_option(const command_context& c, unsigned& i, set_options& options) {
  for (auto unit : units) {
    if (!c.is_option(i, unit)) continue;
    const bool conflicts = !options.unit.empty() && options.unit != unit;
    if (conflicts || options.keep_expiry || options.persist || i + 1 == c.argument_count())
      return false;
    options.unit = unit;
    options.amount = c.argument(++i);
    return true;
  }
  return false;
}

bool parse_set_flag(const command_context& c, unsigned i, set_options& options) {
  if (c.is_option(i, "NX")) return options.only_absent = !options.only_present;
  if (c.is_option(i, "XX")) return options.only_present = !options.only_absent;
  if (c.is_option(i, "GET")) return options.get_old = true;
  if (c.is_option(i, "KEEPTTL")) return options.keep_expiry = options.unit.empty();
  return false;
}

bool parse_getex_flag(const command_context& c, unsigned i, set_options& options) {
  return c.is_option(i, "PERSIST") && (options.persist = options.unit.empty());
}

template <class ParseFlag>
std::optional<set_options> parse_options(command_context& c, unsigned from, ParseFlag parse_flag) {
  set_options options;
  for (auto i = from; i < c.argument_count(); ++i) {
    if (parse_flag(c, i, options) || parse_expiry_option(c, i, options)) continue;
    c.error(text::syntax);
    return std::nullopt;
  }
  return options;
}

// Returns the expiry time in Unix milliseconds, or `no_expiry` if `unit` is empty. On failure, sets
// an error reply and returns nullopt.
std::optional<std::int64_t> parse_expiry(command_context& c, std::string_view unit,
                                         std::string_view amount) {
  if (unit.empty()) return no_expiry;
  const auto number = parse_integer(amount);
  if (!number) {
    c.error(text::not_integer);
    return std::nullopt;
  }
  const bool seconds = unit == "EX" || unit == "EXAT";
  const bool relative = unit == "EX" || unit == "PX";
  const std::int64_t base_ms = relative ? c.now_ms : 0;
  const std::int64_t unit_ms = seconds ? 1000 : 1;
  auto expires_at = *number > 0 ? checked_add_time(base_ms, *number, unit_ms) : std::nullopt;
  if (!expires_at) c.invalid_expiry();
  return expires_at;
}

// Implements SETEX and PSETEX, whose arguments are the key, the TTL and the value.
void set_with_expiry(command_context& c, std::string_view unit) {
  const auto expires_at = parse_expiry(c, unit, c.argument(2));
  if (!expires_at) return;
  c.put(c.argument(1), c.argument(3), *expires_at);
  c.ok();
}

}  // namespace

void set(command_context& c) {
  if (c.argument_count() == 3) {
    c.put(c.argument(1), c.argument(2), no_expiry);
    return c.ok();
  }
  const auto options = parse_options(c, 3, parse_set_flag);
  if (!options) return;
  auto expires_at = parse_expiry(c, options->unit, options->amount);
  if (!expires_at) return;
  auto* old = c.find(c.argument(1));
  if (options->get_old) get(c);
  const bool condition_failed = old != nullptr ? options->only_absent : options->only_present;
  if (condition_failed) {
    if (!options->get_old) c.nil();
    return;
  }
  if (options->keep_expiry && old != nullptr) expires_at = expiry_of(*old);
  c.put(c.argument(1), c.argument(2), *expires_at);
  if (!options->get_old) c.ok();
}

void setnx(command_context& c) {
  const bool absent = c.find(c.argument(1)) == nullptr;
  if (absent) c.put(c.argument(1), c.argument(2), no_expiry);
  c.integer(std::int64_t{absent});
}

void setex(command_context& c) {
  set_with_expiry(c, "EX");
}

void psetex(command_context& c) {
  set_with_expiry(c, "PX");
}

void getex(command_context& c) {
  const auto options = parse_options(c, 2, parse_getex_flag);
  if (!options) return;
  auto* record = c.find(c.argument(1));
  if (record == nullptr) return c.nil();
  const auto expires_at = parse_expiry(c, options->unit, options->amount);
  if (!expires_at) return;
  get(c);
  if (*expires_at != no_expiry && *expires_at <= c.now_ms) return c.erase(c.argument(1));
  const bool clears_expiry = options->persist && expiry_of(*record) != no_expiry;
  if (*expires_at != no_expiry || clears_expiry) record->edit().setExpiresAtMillis(*expires_at);
}

}  // namespace kv::run

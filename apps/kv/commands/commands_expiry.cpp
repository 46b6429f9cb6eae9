// The commands that read and change a key's time to live (TTL).
#include "apps/kv/commands/command_functions.hpp"

namespace kv::run {

namespace {

struct expire_conditions {
  bool only_without_expiry = false;  // NX
  bool only_with_expiry = false;     // XX
  bool only_later = false;    // GT. A key without an expiry counts as having an infinite TTL.
  bool only_earlier = false;  // LT

  bool allows(std::int64_t current, std::int64_t requested) const {
    const bool has_expiry = current != no_expiry;
    return !(only_without_expiry && has_expiry) && !(only_with_expiry && !has_expiry) &&
           !(only_later && (!has_expiry || requested <= current)) &&
           !(only_earlier && has_expiry && requested >= current);
  }
};

std::optional<expire_conditions> parse_conditions(command_context& c) {
  expire_conditions result;
  for (unsigned i = 3; i < c.argument_count(); ++i) {
    if (c.is_option(i, "NX")) {
      result.only_without_expiry = true;
    } else if (c.is_option(i, "XX")) {
      result.only_with_expiry = true;
    } else if (c.is_option(i, "GT")) {
      result.only_later = true;
    } else if (c.is_option(i, "LT")) {
      result.only_earlier = true;
    } else {
      const std::string given{c.argument(i).substr(0, c.argument(i).find('\0'))};
      c.error("ERR Unsupported option " + given);
      return std::nullopt;
    }
  }
  if (result.only_without_expiry &&
      (result.only_with_expiry || result.only_later || result.only_earlier)) {
    c.error("ERR NX and XX, GT or LT options at the same time are not compatible");
    return std::nullopt;
  }
  if (result.only_later && result.only_earlier) {
    c.error("ERR GT and LT options at the same time are not compatible");
    return std::nullopt;
  }
  return result;
}

// Implements the EXPIRE family. `base` is 0 for an absolute time and the current time for a TTL.
void expire_at(command_context& c, std::int64_t base, std::int64_t unit_ms) {
  const auto allowed = parse_conditions(c);
  if (!allowed) return;
  const auto amount = c.integer_argument(2);
  if (!amount) return;
  const auto expires_at = checked_add_time(base, *amount, unit_ms);
  if (!expires_at) return c.invalid_expiry();
  auto* record = c.find(c.argument(1));
  if (record == nullptr || !allowed->allows(expiry_of(*record), *expires_at))
    return c.integer(std::int64_t{0});
  if (*expires_at <= c.now_ms)
    c.erase(c.argument(1));
  else
    record->edit().setExpiresAtMillis(*expires_at);
  c.integer(std::int64_t{1});
}

// Implements the TTL family. Replies with the time from `base` to the key's expiry, rounded to
// `unit_ms`. Replies with -2 if the key is absent, and with -1 if the key has no expiry.
void reply_time_left(command_context& c, std::int64_t base, std::int64_t unit_ms) {
  auto* record = c.find(c.argument(1));
  if (record == nullptr) return c.integer(std::int64_t{-2});
  const auto expires_at = expiry_of(*record);
  if (expires_at == no_expiry) return c.integer(std::int64_t{-1});
  const auto remaining = expires_at - base;
  const auto half = unit_ms - unit_ms / 2;
  c.integer(remaining / unit_ms + (remaining % unit_ms >= half ? 1 : 0));
}

}  // namespace

void expire(command_context& c) {
  expire_at(c, c.now_ms, 1000);
}

void pexpire(command_context& c) {
  expire_at(c, c.now_ms, 1);
}

void expireat(command_context& c) {
  expire_at(c, 0, 1000);
}

void pexpireat(command_context& c) {
  expire_at(c, 0, 1);
}

void ttl(command_context& c) {
  reply_time_left(c, c.now_ms, 1000);
}

void pttl(command_context& c) {
  reply_time_left(c, c.now_ms, 1);
}

void expiretime(command_context& c) {
  reply_time_left(c, 0, 1000);
}

void pexpiretime(command_context& c) {
  reply_time_left(c, 0, 1);
}

void persist(command_context& c) {
  auto* record = c.find(c.argument(1));
  const bool had_expiry = record != nullptr && expiry_of(*record) != no_expiry;
  if (had_expiry) record->edit().setExpiresAtMillis(no_expiry);
  c.integer(std::int64_t{had_expiry});
}

}  // namespace kv::run

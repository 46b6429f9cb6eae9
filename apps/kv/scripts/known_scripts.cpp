#include "apps/kv/scripts/known_scripts.hpp"

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/scripts/sha1.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace kv {

namespace {

constexpr unsigned any_keys = 1024;
constexpr std::size_t text_max = 4096;

bool holds_lock(const script_call& s, std::string_view key) {
  auto* record = s.context.find_next(key);
  return record != nullptr && value_of(*record) == s.value(0);
}

/// Returns the time that lies `value(i) + extra_ms` milliseconds in the future. On failure, sets an
/// error reply and returns nullopt.
std::optional<std::int64_t> expiry_after(const script_call& s, unsigned i,
                                         std::int64_t extra_ms = 0) {
  const auto requested_ms = parse_integer(s.value(i));
  if (!requested_ms) {
    s.context.error(text::not_integer);
    return std::nullopt;
  }
  const auto milliseconds = checked_add_time(extra_ms, *requested_ms, 1);
  const auto expires_at =
      milliseconds ? checked_add_time(s.context.now_ms, *milliseconds, 1) : std::nullopt;
  if (!expires_at) s.context.invalid_expiry();
  return expires_at;
}

void set_expiry(const script_call& s, std::string_view key, std::int64_t expires_at) {
  if (expires_at <= s.context.now_ms)
    s.context.erase(key);
  else
    s.context.find(key)->edit().setExpiresAtMillis(expires_at);
}

void release(const script_call& s) {
  const bool is_held = holds_lock(s, s.key(0));
  if (is_held) s.context.erase(s.key(0));
  s.context.integer(std::int64_t{is_held});
}

void renew(const script_call& s) {
  if (!holds_lock(s, s.key(0))) return s.context.integer(std::int64_t{0});
  const auto expires_at = expiry_after(s, 1);
  if (!expires_at) return;
  set_expiry(s, s.key(0), *expires_at);
  s.context.integer(std::int64_t{1});
}

/// Adds `value(1)` milliseconds to the lock's remaining TTL. Fails for a lock without an expiry.
void extend(const script_call& s) {
  if (!holds_lock(s, s.key(0))) return s.context.integer(std::int64_t{0});
  const auto current_expiry = expiry_of(*s.context.find(s.key(0)));
  if (current_expiry == no_expiry) return s.context.integer(std::int64_t{0});
  const auto expires_at = expiry_after(s, 1, current_expiry - s.context.now_ms);
  if (!expires_at) return;
  set_expiry(s, s.key(0), *expires_at);
  s.context.integer(std::int64_t{1});
}

/// Extends the lock's TTL if `value(2)` is "0", and otherwise replaces the TTL.
void extend_or_renew(const script_call& s) {
  if (s.value(2) == "0") return extend(s);
  const bool is_persistent =
      holds_lock(s, s.key(0)) && expiry_of(*s.context.find(s.key(0))) == no_expiry;
  if (is_persistent) return s.context.integer(std::int64_t{0});
  renew(s);
}

/// Sets all keys to `value(0)`, with a TTL of `value(1)` milliseconds.
void lock_all(const script_call& s) {
  const auto expires_at = expiry_after(s, 1);
  if (!expires_at) return;
  if (*expires_at <= s.context.now_ms)
    return s.context.error("ERR invalid expire time in 'set' command");
  for (unsigned i = 0; i < s.key_count; ++i) s.context.put(s.key(i), s.value(0), *expires_at);
  s.context.integer(std::int64_t{s.key_count});
}

void lock_all_if_free(const script_call& s) {
  for (unsigned i = 0; i < s.key_count; ++i)
    if (s.context.find_next(s.key(i)) != nullptr) return s.context.integer(std::int64_t{0});
  lock_all(s);
}

void lock_all_if_held(const script_call& s) {
  for (unsigned i = 0; i < s.key_count; ++i)
    if (!holds_lock(s, s.key(i))) return s.context.integer(std::int64_t{0});
  lock_all(s);
}

void release_all(const script_call& s) {
  std::int64_t count = 0;
  for (unsigned i = 0; i < s.key_count; ++i) {
    if (!holds_lock(s, s.key(i))) continue;
    s.context.erase(s.key(i));
    ++count;
  }
  s.context.integer(count);
}

/// Counts `value(0)` points in a fixed window of `value(1)` seconds, which starts with the first
/// call. Replies with the points so far and the milliseconds until the window ends.
void count_in_window(const script_call& s) {
  auto& c = s.context;
  const auto points = parse_integer(s.value(0));
  const auto seconds = parse_integer(s.value(1));
  if (!points || !seconds) return c.error(text::not_integer);
  const auto window_end = checked_add_time(c.now_ms, *seconds, 1000);
  if (*seconds <= 0 || !window_end) return c.error("ERR invalid expire time in 'set' command");
  const auto consumed = run::add_to_counter(c, s.key(0), *points);
  if (!consumed) return;
  auto& record = *c.find(s.key(0));
  if (expiry_of(record) == no_expiry) record.edit().setExpiresAtMillis(*window_end);
  auto reply = c.reply.initArray(2);
  reply[0].setInteger(*consumed);
  reply[1].setInteger(expiry_of(record) - c.now_ms);
}

constexpr known_script scripts[] = {
    // The Lock class of redis-py: release, extend (before 3.5), extend (since 3.5), reacquire.
    {"7207705fe594df3ae9284ac1bb02cb839e6bb6d6", 1, 1, release},
    {"9c88fe13df0b37e65edadc538dd26de4f193ce68", 1, 2, extend},
    {"f450802dd75d333e0f6e746befbe093331bc1869", 1, 3, extend_or_renew},
    {"7e5b8b1c8492617cc2e01b1f67de23df28f74ccb", 1, 2, renew},
    // The script from the Redis documentation, as many libraries have copied it. The first three
    // entries are "if GET equals the value then return DEL else return 0 end", "... then return DEL
    // end return 0" and "... then DEL return 1 else ...". The last two entries are the first two
    // with PEXPIRE instead of DEL.
    {"c0c707c4bec016dafd187acc09028350cd8b3f6d", 1, 1, release},
    {"8345b63e9cdf43d4b40c02277dd8095639769f07", 1, 1, release},
    {"1b7bbeed855bad517a37bc1b67b2f261a3a22aa1", 1, 1, release},
    {"d4477b9f7579af482457f0c2f363525cff4ea1d4", 1, 2, renew},
    {"ca8fd44eecd1b55d4365b50c0c5f5afc9de90717", 1, 2, renew},
    // Redlock for Node.js, versions 4 and 5: acquire, extend, release.
    {"d4e6fca49c680bb234bf373ae1a42e30a8ff8a08", any_keys, 2, lock_all_if_free},
    {"04401a2dcbdc523ea08ed84c75cca97e9929a74a", any_keys, 2, lock_all_if_held},
    {"12c93ff475b2fa8badc1bcee7255b6a36daa3582", any_keys, 1, release_all},
    // RateLimiterRedis of rate-limiter-flexible for Node.js.
    {"731e931c4db90e496436746a313d6ef8090c2358", 1, 2, count_in_window},
};

bool is_word(char c) {
  return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

/// Returns the canonical form of a script. Keeps a single space only between two words that would
/// otherwise merge.
std::string normalize_script(std::string_view text) {
  std::string normalized;
  bool needs_separator = false;
  for (std::size_t i = 0; i < text.size(); ++i) {
    char c = text[i];
    if (c == '-' && text.substr(i).starts_with("--")) {
      i = std::min(text.find('\n', i), text.size());
      needs_separator = true;
      continue;
    }
    if (is_space(c) || c == ';') {
      needs_separator = true;
      continue;
    }
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
    if (c == '\'') c = '"';
    if (std::exchange(needs_separator, false) && !normalized.empty() &&
        is_word(normalized.back()) && is_word(c))
      normalized += ' ';
    normalized += c;
  }
  return normalized;
}

}  // namespace

std::string_view script_call::key(unsigned i) const {
  return context.argument(3 + i);
}

std::string_view script_call::value(unsigned i) const {
  return context.argument(3 + key_count + i);
}

const known_script* find_script_by_digest(std::string_view digest) {
  const auto* it = std::ranges::find(scripts, digest, &known_script::digest);
  return it == std::end(scripts) ? nullptr : it;
}

const known_script* find_script_by_text(std::string_view text) {
  return text.size() > text_max ? nullptr : find_script_by_digest(sha1(normalize_script(text)));
}

const known_script* script_cache::add(std::string_view text) {
  const auto* known = find_script_by_text(text);
  if (known != nullptr && by_sha1_.size() < texts_max) by_sha1_.emplace(sha1(text), known);
  return known;
}

const known_script* script_cache::find(std::string_view sha1) const {
  const auto it = by_sha1_.find(to_lower(sha1));
  return it == by_sha1_.end() ? nullptr : it->second;
}

}  // namespace kv

// The commands on all keys of a partition (KEYS, SCAN, DBSIZE, RANDOMKEY, FLUSHALL).
//
// A scan iterates over hash slots. A key never changes slots, so SCAN returns every key that exists
// from the first call to the last call. The cursor is the next slot, numbered consecutively across
// partitions. One request visits at most a few thousand keys, because the leader executes no other
// request in the meantime.
#include <understudy/record.hpp>

#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/scans/glob.hpp"

#include <vector>

namespace kv::run {

namespace {

// The keys that a scan has found, stored in one contiguous buffer.
class key_list {
 public:
  void add(std::string_view key) {
    charge_.add(key.size() + sizeof(std::size_t));
    bytes_.append(key);
    ends_.push_back(bytes_.size());
  }
  unsigned size() const { return static_cast<unsigned>(ends_.size()); }
  bool fits_in_reply() const { return bytes_.size() + 24 * ends_.size() <= limits::reply_bytes; }
  std::size_t bytes() const { return bytes_.size(); }
  std::string_view operator[](unsigned i) const {
    const auto from = i == 0 ? 0 : ends_[i - 1];
    return std::string_view{bytes_}.substr(from, ends_[i] - from);
  }
  void write(capnp::List<Reply>::Builder out) const {
    for (unsigned i = 0; i < size(); ++i) out[i].setBulk(data_of((*this)[i]));
  }

 private:
  understudy::memory_charge charge_;
  std::string bytes_;
  std::vector<std::size_t> ends_;
};

bool is_live(const command_context& c, Value::Reader value) {
  return value.getExpiresAtMillis() == no_expiry || value.getExpiresAtMillis() > c.now_ms;
}

/// The scan budget of KEYS and RANDOMKEY as a single request, which they are over HTTP and in a
/// transaction. Otherwise the Redis frontend splits both commands into many SCAN requests.
constexpr std::size_t full_scan_steps = 4 * understudy::scan_budget::default_steps;
constexpr char too_many_keys[] = "ERR too many keys to scan in one request: use SCAN";

/// The size of the found keys at which SCAN ends its chunk.
constexpr std::size_t scan_reply_bytes = 1u << 20;

struct scan_options {
  std::string_view pattern = "*";
  std::int64_t count = 10;
  // False if TYPE names a type other than string, so that no key matches.
  bool type_matches = true;
  glob_matcher glob = {};

  /// Returns true if the key belongs into the reply. Ends the scan after the current slot once the
  /// matches have used a quarter of their steps, so that the next SCAN continues with a new budget.
  bool matches(std::string_view key, understudy::scan_budget& budget) {
    const bool is_match = type_matches && (pattern == "*" || glob.matches(pattern, key));
    if (glob.error() != nullptr || glob.steps() > glob_matcher::steps_max / 4) budget.exhaust();
    return is_match;
  }
};

std::optional<scan_options> parse_scan_options(command_context& c) {
  scan_options options;
  for (unsigned i = 2; i < c.argument_count(); i += 2) {
    const bool has_value = i + 1 < c.argument_count();
    if (has_value && c.is_option(i, "COUNT")) {
      const auto count = c.integer_argument(i + 1);
      if (!count) return std::nullopt;
      options.count = *count;
    } else if (has_value && c.is_option(i, "MATCH")) {
      options.pattern = c.argument(i + 1);
    } else if (has_value && c.is_option(i, "TYPE")) {
      options.type_matches = c.is_option(i + 1, "STRING");
    } else {
      options.count = 0;
    }
    if (options.count >= 1) continue;
    c.error(text::syntax);
    return std::nullopt;
  }
  return options;
}

std::uint64_t mix(std::uint64_t x) {
  x = (x ^ (x >> 31)) * 0x9e3779b97f4a7c15u;
  return (x ^ (x >> 29)) * 0xd6e8feb86659fd93u >> 7;
}

}  // namespace

void keys(command_context& c) {
  scan_options options{.pattern = c.argument(1)};
  key_list found;
  understudy::scan_budget budget{full_scan_steps};
  const auto next = c.records.scan(0, budget, [&](std::string_view key, Value::Reader value) {
    if (is_live(c, value) && options.matches(key, budget)) found.add(key);
  });
  if (options.glob.error() != nullptr) return c.error(options.glob.error());
  if (next != 0) return c.error(too_many_keys);
  if (!found.fits_in_reply()) return c.error(text::reply_too_long);
  found.write(c.reply.initArray(found.size()));
}

void scan(command_context& c) {
  const auto cursor = parse_cursor(c.argument(1));
  if (!cursor) return c.error("ERR invalid cursor");
  auto options = parse_scan_options(c);
  if (!options) return;
  key_list found;
  std::int64_t visited = 0;
  const auto partition = c.records.partition();
  const auto first_slot = std::uint64_t{partition.index} * understudy::slots_per_partition;
  const auto from = std::max(*cursor, first_slot) - first_slot;
  // A cursor beyond the last partition wraps around and reaches an earlier partition.
  const bool past_end = from >= understudy::slots_per_partition;
  std::uint32_t next = 0;
  understudy::scan_budget budget;
  if (!past_end && !c.records.empty())
    next = c.records.scan(static_cast<std::uint32_t>(from), budget,
                          [&](std::string_view key, Value::Reader value) {
                            if (!is_live(c, value)) return;
                            if (options->matches(key, budget)) found.add(key);
                            ++visited;
                            if (visited >= options->count || found.bytes() >= scan_reply_bytes)
                              budget.exhaust();
                          });
  if (options->glob.error() != nullptr) return c.error(options->glob.error());
  auto reply = c.reply.initArray(2);
  const bool last = partition.index + 1 == partition.count || past_end;
  const auto end = last ? 0 : first_slot + understudy::slots_per_partition;
  reply[0].setBulk(data_of(std::to_string(next == 0 ? end : first_slot + next)));
  found.write(reply[1].initArray(found.size()));
}

void dbsize(command_context& c) {
  c.integer(static_cast<std::int64_t>(c.records.size()));
}

void randomkey(command_context& c) {
  if (c.records.empty()) return c.nil();
  const auto number = mix(c.random_seed ^ static_cast<std::uint64_t>(c.now_ms));
  key_list found;
  understudy::scan_budget budget{full_scan_steps};
  const auto visit = [&](std::string_view key, Value::Reader value) {
    if (!is_live(c, value) || found.bytes() >= scan_reply_bytes) return;
    found.add(key);
    budget.exhaust();
  };
  const auto begin = static_cast<std::uint32_t>(number % understudy::slots_per_partition);
  auto next = c.records.scan(begin, budget, visit);
  if (next == 0 && found.size() == 0) next = c.records.scan(0, budget, visit);
  if (found.size() > 0) return c.bulk(found[static_cast<unsigned>(mix(number) % found.size())]);
  if (next != 0) return c.error(too_many_keys);
  c.nil();
}

void flush(command_context& c) {
  const bool is_valid =
      c.argument_count() == 1 ||
      (c.argument_count() == 2 && (c.is_option(1, "SYNC") || c.is_option(1, "ASYNC")));
  if (!is_valid) return c.error(text::syntax);
  c.records.clear();
  c.ok();
}

}  // namespace kv::run

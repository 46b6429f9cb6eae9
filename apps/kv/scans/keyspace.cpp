#include "apps/kv/scans/keyspace.hpp"

#include "apps/kv/commands/command_context.hpp"

#include <algorithm>
#include <cmath>

namespace kv {

namespace {

void write_keyspace(const keyspace_counts& counts, Reply::Builder reply) {
  auto numbers = reply.initArray(3);
  numbers[0].setInteger(counts.keys);
  numbers[1].setInteger(counts.expiring_keys);
  numbers[2].setDouble(counts.ttl_ms_sum);
}

void merge_keyspaces(const std::vector<Reply::Reader>& replies, Reply::Builder merged) {
  keyspace_counts sum;
  for (const auto reply : replies) {
    const auto counts = read_keyspace(reply);
    if (!counts) return merged.setNil();
    sum.keys += counts->keys;
    sum.expiring_keys += counts->expiring_keys;
    sum.ttl_ms_sum += counts->ttl_ms_sum;
  }
  write_keyspace(sum, merged);
}

}  // namespace

// A scan visits the keys in the order of their hashes, so the first keys are a random sample.
void count_keyspace(understudy::records<Value>& records, Reply::Builder reply) {
  records.read_only();
  // Client libraries send INFO on every connect, so all partitions together do one chunk of a scan.
  understudy::scan_budget budget{std::max<std::size_t>(
      understudy::scan_budget::default_steps / records.partition().count, 16)};
  double sampled = 0, expiring = 0, ttl_ms_sum = 0;
  const auto now = records.now_ms();
  (void)records.scan(0, budget, [&](std::string_view, Value::Reader value) {
    ++sampled;
    if (value.getExpiresAtMillis() == no_expiry) return;
    ++expiring;
    ttl_ms_sum += static_cast<double>(std::max(value.getExpiresAtMillis(), now) - now);
  });
  const auto keys = static_cast<std::int64_t>(records.size());
  const auto scale = static_cast<double>(keys) / std::max(sampled, 1.0);
  write_keyspace({keys, std::llround(expiring * scale), ttl_ms_sum * scale}, reply);
}

understudy::key_set keyspace_key_set() {
  return understudy::all_partitions<Reply>(merge_keyspaces);
}

std::optional<keyspace_counts> read_keyspace(Reply::Reader reply) {
  if (!reply.isArray() || reply.getArray().size() != 3) return std::nullopt;
  const auto numbers = reply.getArray();
  return keyspace_counts{numbers[0].getInteger(), numbers[1].getInteger(), numbers[2].getDouble()};
}

}  // namespace kv

#include "apps/kv/scans/expiry_sweep.hpp"

#include "apps/kv/commands/command_context.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kv {

namespace {

// Limits the deletions per step, because every replica must apply each deletion.
constexpr std::size_t removed_max = 256;
constexpr std::size_t removed_bytes_max = 256u << 10;
constexpr std::size_t idle_steps = understudy::scan_budget::default_steps / 16;
// The sweep continues immediately if more than one in this many visited keys has expired.
constexpr std::size_t expired_ratio_divisor = 10;

}  // namespace

bool expiry_sweep::run(understudy::records<Value>& records) {
  if (records.empty()) return false;
  const auto now = records.now_ms();
  understudy::scan_budget budget{steps_per_run(records.partition().count), bookmark_};
  std::vector<std::string> expired;
  std::size_t expired_bytes = 0;
  std::size_t visited = 0;
  cursor_ = records.scan(cursor_, budget, [&](std::string_view key, Value::Reader value) {
    ++visited;
    const auto expires_at = value.getExpiresAtMillis();
    if (expires_at == no_expiry) return;
    saw_expiring_key_ = true;
    if (expires_at <= now) expired_bytes += expired.emplace_back(key).size();
    if (expired.size() >= removed_max || expired_bytes >= removed_bytes_max) budget.exhaust();
  });
  if (saw_expiring_key_) idle_ = false;
  const bool has_completed_pass = cursor_ == 0 && !bookmark_.is_inside(0);
  if (has_completed_pass) {
    idle_ = !saw_expiring_key_;
    saw_expiring_key_ = false;
  }
  for (const auto& key : expired) {
    records[key].erase();
    records.close();
  }
  is_behind_ = expired.size() * expired_ratio_divisor > visited;
  return is_behind_;
}

/// Divides the work among the partitions, so that the sweeps of all partitions together cost as
/// much as the sweep of one partition with all records.
std::size_t expiry_sweep::steps_per_run(std::uint32_t partitions) const {
  constexpr auto full_steps = understudy::scan_budget::default_steps;
  if (is_behind_) return full_steps;
  return std::max<std::size_t>((idle_ ? idle_steps : full_steps) / partitions, 1);
}

}  // namespace kv

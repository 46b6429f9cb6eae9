#include "runtime/node/limits/key_account.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Adds `part` to the usage of `user` (`sign` is 1), or subtracts it (`sign` is -1).
void add_key_usage(key_usage_map& users, std::uint32_t user, const key_usage& part, int sign) {
  auto& total = users[user];
  total.bytes += sign * part.bytes;
  total.bytes_without_large_replies += sign * part.bytes_without_large_replies;
  if (total.bytes == 0) users.erase(user);
}

key_usage find_key_usage(const key_usage_map& in, std::uint32_t number) {
  const auto found = in.find(number);
  return found == in.end() ? key_usage{} : found->second;
}

}  // namespace

held_keys key_account::usage_of(share_id holder) const {
  const std::lock_guard lock{mutex_};
  held_keys held{find_key_usage(users_, share_id::first_number_of(holder.user))};
  if (holder.end_user != 0) held.of_end_user = find_key_usage(holders_, holder.number());
  return held;
}

void key_account::change(std::uint32_t holder, const key_usage& part, int sign) {
  add_key_usage(holders_, holder, part, sign);
  add_key_usage(users_, share_id::first_number_of(holder), part, sign);
}

std::uint32_t key_account::largest_user() const {
  const std::lock_guard lock{mutex_};
  const auto largest =
      std::ranges::max_element(users_, {}, [](const auto& each) { return each.second.bytes; });
  return largest == users_.end() ? 0 : largest->first;
}

std::size_t key_account::stalled_bytes(std::int64_t now_ms) const {
  constexpr std::int64_t grace_ms = 3000;  // An idle leader removes keys only once a second.
  const std::lock_guard lock{mutex_};
  std::size_t sum = 0;
  for (const auto* each : claims_)
    if (each->next_expiry_ms_ < now_ms - grace_ms) sum += each->bytes();
  return sum;
}

key_claim::~key_claim() {
  if (!memory_) return;
  clear();
  const std::lock_guard lock{node_keys().mutex_};
  std::erase(node_keys().claims_, this);
}

void key_claim::charge_to(const std::shared_ptr<memory_account>& account) {
  if (memory_) return;
  // The keys that the claim has already move into the node's totals.
  memory_.emplace(account, memory_use::idempotency_keys).set(bytes_);
  const std::lock_guard lock{node_keys().mutex_};
  node_keys().claims_.push_back(this);
  for (const auto& [holder, usage] : holders_) node_keys().change(holder, usage, +1);
}

void key_claim::clear() {
  if (memory_) {
    memory_->set(0);
    const std::lock_guard lock{node_keys().mutex_};
    for (const auto& [holder, usage] : holders_) node_keys().change(holder, usage, -1);
  }
  holders_.clear();
  bytes_ = 0;
}

void key_claim::change(std::uint32_t holder, std::size_t bytes, int sign) {
  const key_usage key{static_cast<std::int64_t>(bytes),
                      static_cast<std::int64_t>(std::min(bytes, small_key_bytes_max))};
  add_key_usage(holders_, holder, key, sign);
  bytes_ += sign * key.bytes;
  // Until charge_to(), only the claim itself counts its keys.
  if (!memory_) return;
  memory_->set(bytes_);
  const std::lock_guard lock{node_keys().mutex_};
  node_keys().change(holder, key, sign);
}

}  // namespace understudy

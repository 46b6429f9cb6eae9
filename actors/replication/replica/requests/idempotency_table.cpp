#include "actors/replication/replica/requests/idempotency_table.hpp"

#include "runtime/node/wall_clocks.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns when a key expires. The service's clock runs up to 1 % fast while it is being corrected,
/// so keys are kept 2 % longer than their lifetime.
std::int64_t expiry_ms(std::int64_t time_ms, key_lifetime lifetime) {
  const auto lifetime_ms = std::int64_t{lifetime.seconds} * 1000;
  const auto kept_ms = lifetime_ms + lifetime_ms / 50;
  // The sum saturates, because the time may come from a peer.
  return std::min(time_ms, INT64_MAX - kept_ms) + kept_ms;
}

bool has_expired(std::int64_t time_ms, key_lifetime lifetime, std::int64_t now_ms) {
  return expiry_ms(time_ms, lifetime) < now_ms;
}

std::size_t memory_of(const idempotency_table::entry& kept) {
  return idempotency_table::overhead_bytes + kept.result.size();
}

}  // namespace

/// Tells the memory account when the next key will free its memory.
void idempotency_table::report_next_expiry() {
  auto next_ms = INT64_MAX;
  for (const auto& [lifetime, queue] : queues_)
    next_ms = std::min(next_ms, expiry_ms(queue.top().first, lifetime));
  claim_->set_next_expiry(next_ms);
}

const std::string* idempotency_table::find(std::uint64_t key) const {
  const auto found = entries_.find(key);
  return found == entries_.end() ? nullptr : &found->second.result;
}

void idempotency_table::insert(std::uint64_t key, entry added) {
  added.time_ms = std::max<std::int64_t>(added.time_ms, 0);

  // The first result counts for as long as the key lasts. An expired key may be used again.
  if (const auto earlier = entries_.find(key); earlier != entries_.end()) {
    if (!has_expired(earlier->second.time_ms, earlier->second.lifetime, added.time_ms)) return;
    erase(earlier);
  }

  latest_ms_ = std::max(latest_ms_, added.time_ms);
  claim_->add(added.owner, memory_of(added));
  queues_[added.lifetime].emplace(added.time_ms, key);
  entries_.emplace(key, numbered_entry{std::move(added), next_serial_});
  ++next_serial_;
  report_next_expiry();
}

void idempotency_table::erase(entry_map::iterator position) {
  const auto& kept = position->second;
  // Remember up to when keys are gone, so that a late retry is not taken for a new request. The
  // retry of a temporary key carries the key's lifetime, and can tell that by itself.
  if (!kept.lifetime.is_temporary) mark_forgotten_until(kept.time_ms);
  claim_->remove(kept.owner, memory_of(kept));
  entries_.erase(position);
}

bool idempotency_table::has_expired_key(std::int64_t now_ms) const {
  return std::ranges::any_of(queues_, [now_ms](const auto& each) {
    return has_expired(each.second.top().first, each.first, now_ms);
  });
}

void idempotency_table::expire(std::int64_t now_ms) {
  const auto previous_ms = std::exchange(latest_ms_, std::max(latest_ms_, now_ms));
  if (!has_expired_key(now_ms)) return;

  // If the clock has jumped ahead, a key that seems to be days old may be only seconds old. Treat
  // every key up to now as possibly forgotten.
  if (now_ms - previous_ms > clock_step_threshold_ms) mark_forgotten_until(now_ms);

  // Remove the oldest keys of each lifetime. The next call continues where the limit stops this
  // one.
  constexpr std::size_t removals_max = 32'768;
  std::size_t removals = 0;
  for (auto& [lifetime, queue] : queues_) {
    while (removals < removals_max && !queue.empty()) {
      const auto [time_ms, key] = queue.top();
      if (!has_expired(time_ms, lifetime, now_ms)) break;
      // A key that was used again after its expiry has a later time.
      const auto found = entries_.find(key);
      if (found != entries_.end() && found->second.time_ms == time_ms) erase(found);
      queue.pop();
      ++removals;
    }
  }
  std::erase_if(queues_, [](const auto& each) { return each.second.empty(); });
  report_next_expiry();
}

void idempotency_table::forget_all(std::int64_t now_ms) {
  entries_.clear();
  queues_.clear();
  claim_->clear();
  mark_forgotten_until(now_ms);
  report_next_expiry();
}

void idempotency_table::mark_forgotten_until(std::int64_t ms) {
  forgotten_until_ms_ = std::max(forgotten_until_ms_, ms);
}

std::int64_t idempotency_table::oldest_age_ms(std::int64_t now_ms) const {
  auto oldest_ms = now_ms;
  for (const auto& [lifetime, queue] : queues_) oldest_ms = std::min(oldest_ms, queue.top().first);
  return now_ms - oldest_ms;
}

std::optional<idempotency_table::cursor> idempotency_table::scan(
    cursor position, std::size_t bytes_max,
    const std::function<void(std::uint64_t, const entry&)>& visit) const {
  std::size_t scanned_bytes = 0;
  for (auto at = entries_.lower_bound(position.next_key); at != entries_.end(); ++at) {
    if (scanned_bytes > bytes_max) return cursor{position.serial_end, at->first};
    // Skip the keys that were added after the scan began. They count toward the limit all the same.
    if (at->second.serial < position.serial_end) visit(at->first, at->second);
    scanned_bytes += memory_of(at->second);
  }
  return std::nullopt;
}

}  // namespace understudy

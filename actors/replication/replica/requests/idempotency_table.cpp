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

std::size_t memory_of(const stored_key& kept) {
  return idempotency_table::overhead_bytes + kept.result_bytes;
}

idempotency_table::entry entry_of(const stored_key& kept) {
  return {kept.result(), kept.time_ms, {kept.lifetime_seconds, kept.is_temporary != 0}, kept.owner};
}

}  // namespace

/// Tells the memory account when the next key will free its memory.
void idempotency_table::report_next_expiry() {
  auto next_ms = INT64_MAX;
  for (const auto& [lifetime, queue] : queues_)
    next_ms = std::min(next_ms, expiry_ms(queue.top()->time_ms, lifetime));
  claim_->set_next_expiry(next_ms);
}

std::optional<idempotency_table::entry> idempotency_table::find(std::uint64_t key) const {
  const auto* found = index_.find(key);
  if (found == nullptr) return std::nullopt;
  return entry_of(*found);
}

void idempotency_table::insert(std::uint64_t key, entry added) {
  added.time_ms = std::max<std::int64_t>(added.time_ms, 0);

  // The first result counts for as long as the key lasts. An expired key may be used again.
  if (const auto* earlier = index_.find(key)) {
    if (!has_expired(earlier->time_ms, entry_of(*earlier).lifetime, added.time_ms)) return;
    forget(*earlier);
  }

  auto stored = stored_key::create({.key = key,
                                    .time_ms = added.time_ms,
                                    .lifetime_seconds = added.lifetime.seconds,
                                    .owner = added.owner,
                                    .is_temporary = added.lifetime.is_temporary,
                                    .scan_count = scan_count_ & INT32_MAX},
                                   added.result);
  latest_ms_ = std::max(latest_ms_, added.time_ms);
  claim_->add(added.owner, memory_of(*stored));
  index_.insert(*stored);
  queues_[added.lifetime].push(std::move(stored));
  report_next_expiry();
}

void idempotency_table::forget(const stored_key& kept) {
  // Remember up to when keys are gone, so that a late retry is not taken for a new request. The
  // retry of a temporary key carries the key's lifetime, and can tell that by itself.
  if (!kept.is_temporary) mark_forgotten_until(kept.time_ms);
  claim_->remove(kept.owner, memory_of(kept));
  index_.erase(kept.key);
}

bool idempotency_table::has_expired_key(std::int64_t now_ms) const {
  return std::ranges::any_of(queues_, [now_ms](const auto& each) {
    return has_expired(each.second.top()->time_ms, each.first, now_ms);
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
      const auto& oldest = *queue.top();
      if (!has_expired(oldest.time_ms, lifetime, now_ms)) break;
      // A key that was used again after its expiry has another entry.
      if (index_.find(oldest.key) == &oldest) forget(oldest);
      queue.pop();
      ++removals;
    }
  }
  std::erase_if(queues_, [](const auto& each) { return each.second.empty(); });
  report_next_expiry();
}

void idempotency_table::forget_all(std::int64_t now_ms) {
  index_ = {};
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
  for (const auto& [lifetime, queue] : queues_)
    oldest_ms = std::min(oldest_ms, queue.top()->time_ms);
  return now_ms - oldest_ms;
}

std::optional<idempotency_table::cursor> idempotency_table::scan(
    cursor position, std::size_t bytes_max,
    const std::function<void(std::uint64_t, const entry&)>& visit) const {
  std::size_t scanned_bytes = 0;
  std::optional<cursor> rest;
  index_.visit_from(position.next_key, [&](const stored_key& kept) {
    if (scanned_bytes > bytes_max) {
      rest = cursor{position.scan_count, kept.key};
      return false;
    }
    // Skip the keys that were added after the scan began. They count toward the limit all the same.
    if (kept.scan_count < position.scan_count) visit(kept.key, entry_of(kept));
    scanned_bytes += memory_of(kept);
    return true;
  });
  return rest;
}

}  // namespace understudy

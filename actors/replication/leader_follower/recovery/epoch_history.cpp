#include "actors/replication/leader_follower/recovery/epoch_history.hpp"

#include "runtime/core/bytes.hpp"

#include <algorithm>
#include <iterator>

namespace understudy::raft {

namespace {

/// The saved history is the last index, followed by the first index and the epoch of each range.
constexpr std::size_t history_number_bytes = sizeof(std::uint64_t);
constexpr std::size_t range_bytes = 2 * history_number_bytes;

}  // namespace

void epoch_history::record(understudy::epoch epoch, log_index index) {
  if (ranges_.empty() || ranges_.back().epoch != epoch) ranges_.push_back({index, epoch});
  if (ranges_.size() > ranges_max_) ranges_.pop_front();
  last_index_ = index;
}

std::optional<understudy::epoch> epoch_history::epoch_at(log_index index) const {
  if (ranges_.empty() || index < ranges_.front().first || index > last_index_) return std::nullopt;

  // The entry belongs to the last range that begins at or before it.
  const auto after = std::ranges::upper_bound(ranges_, index, {}, &epoch_range::first);
  return std::prev(after)->epoch;
}

void epoch_history::save(std::string& to) const {
  put_u64(to, last_index_.value);
  for (const auto& range : ranges_) {
    put_u64(to, range.first.value);
    put_u64(to, range.epoch.value);
  }
}

bool epoch_history::load(std::string_view from) {
  if (from.size() < history_number_bytes) return false;
  if ((from.size() - history_number_bytes) % range_bytes != 0) return false;
  last_index_ = {get_u64(from.data())};

  ranges_.clear();
  for (auto offset = history_number_bytes; offset < from.size(); offset += range_bytes) {
    const auto* saved = from.data() + offset;
    const epoch_range next{{get_u64(saved)}, {get_u64(saved + history_number_bytes)}};
    // epoch_at() relies on the order.
    const bool is_ascending =
        ranges_.empty() || (next.first > ranges_.back().first && next.epoch > ranges_.back().epoch);
    if (!is_ascending || next.first > last_index_) return false;
    ranges_.push_back(next);
  }
  return true;
}

}  // namespace understudy::raft

#include "actors/replication/leader_follower/recovery/epoch_history.hpp"

#include "runtime/core/bytes.hpp"

#include <algorithm>
#include <iterator>

namespace understudy::raft {

namespace {

constexpr std::size_t range_bytes = 16;

}  // namespace

void epoch_history::record(understudy::epoch epoch, log_index index) {
  if (ranges_.empty() || ranges_.back().epoch != epoch) ranges_.push_back({index, epoch});
  if (ranges_.size() > ranges_max_) ranges_.pop_front();
  last_index_ = index;
}

std::optional<understudy::epoch> epoch_history::epoch_at(log_index index) const {
  if (ranges_.empty() || index < ranges_.front().first || index > last_index_) return std::nullopt;
  const auto after =
      std::upper_bound(ranges_.begin(), ranges_.end(), index,
                       [](log_index i, const epoch_range& r) { return i < r.first; });
  return std::prev(after)->epoch;
}

void epoch_history::save(std::string& to) const {
  put_u64(to, last_index_.value);
  for (const auto& r : ranges_) {
    put_u64(to, r.first.value);
    put_u64(to, r.epoch.value);
  }
}

bool epoch_history::load(std::string_view from) {
  if (from.size() < 8 || (from.size() - 8) % range_bytes != 0) return false;
  last_index_ = {get_u64(from.data())};
  ranges_.clear();
  for (std::size_t offset = 8; offset < from.size(); offset += range_bytes) {
    const epoch_range next{{get_u64(from.data() + offset)}, {get_u64(from.data() + offset + 8)}};
    const bool is_ascending =
        ranges_.empty() || (next.first > ranges_.back().first && next.epoch > ranges_.back().epoch);
    if (!is_ascending || next.first > last_index_) return false;
    ranges_.push_back(next);
  }
  return true;
}

}  // namespace understudy::raft

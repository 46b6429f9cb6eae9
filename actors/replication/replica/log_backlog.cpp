#include "actors/replication/replica/log_backlog.hpp"

#include <algorithm>

namespace understudy {

void log_backlog::add(log_index index, std::size_t bytes) {
  // A record at an index that is in use means that the log has been truncated.
  release({}, index.previous());
  records_.push_back({index, bytes, clock_->now()});
  memory_.add(bytes);
}

void log_backlog::release(log_index durable, log_index last) {
  while (!records_.empty() && records_.front().index <= durable) {
    memory_.remove(records_.front().bytes);
    records_.pop_front();
  }
  while (!records_.empty() && records_.back().index > last) {
    memory_.remove(records_.back().bytes);
    records_.pop_back();
  }
}

bool log_backlog::accepts_from_peer(std::size_t bytes) {
  if (has_room(bytes)) return true;
  refused_bytes_ = bytes;
  return false;
}

bool log_backlog::is_refusing() {
  if (refused_bytes_ > 0 && has_room(refused_bytes_)) refused_bytes_ = 0;
  return refused_bytes_ > 0;
}

/// A write is refused if the backlog is long and its oldest record has waited too long. A short
/// backlog that waits shows a slow disk and no overload, so refusing writes would not help.
///
/// Otherwise, new writes may use half of the limit. Large ones may use only a quarter, so that they
/// do not crowd out the small ones.
bool log_backlog::admits_write(std::size_t bytes) const {
  constexpr std::size_t short_bytes_max = 1u << 20;  // One full batch of entries.
  const bool is_long = memory_.account().held(memory_use::log_writes) > short_bytes_max;
  if (is_long && !records_.empty() && clock_->now() - records_.front().appended_at > wait_max_)
    return false;

  const bool is_large = bytes > replica_share_bytes;
  return fits(bytes, /*divisor=*/is_large ? 4 : 2);
}

bool log_backlog::is_short() const {
  constexpr std::size_t records_max = 8;
  return records_.size() <= records_max && fits(0, /*divisor=*/8);
}

bool log_backlog::fits(std::size_t bytes, std::size_t divisor) const {
  // Each replica has a small share of its own, so that no other replica can starve it.
  if (memory_.bytes() + bytes <= replica_share_bytes) return true;
  const auto& account = memory_.account();
  return account.held(memory_use::log_writes) <
         std::min(memory_.bound(), account.left_for(memory_use::log_writes)) / divisor;
}

}  // namespace understudy

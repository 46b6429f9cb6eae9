#include "runtime/storage/log/entry_cache.hpp"

namespace understudy {
namespace {

// Charged per entry, so that the size limit also bounds the number of empty entries.
constexpr std::uint64_t overhead_bytes = 64;

std::uint64_t entry_cost(const log_entry& entry) {
  return entry.bytes->size() + overhead_bytes;
}

}  // namespace

void entry_cache::push(log_entry entry) {
  bytes_ += entry_cost(entry);
  entries_.push_back(std::move(entry));
}

void entry_cache::truncate_after(log_index last) {
  while (!entries_.empty() && entries_.back().index > last) {
    bytes_ -= entry_cost(entries_.back());
    entries_.pop_back();
  }
}

void entry_cache::compact_through(log_index last) {
  while (!entries_.empty() && entries_.front().index <= last) {
    bytes_ -= entry_cost(entries_.front());
    entries_.pop_front();
  }
}

void entry_cache::clear() {
  entries_.clear();
  bytes_ = 0;
}

void entry_cache::trim(log_index durable) {
  // An entry that is not durable exists nowhere else, so it stays even above the limit.
  while (bytes_ > bytes_max_ && !entries_.empty() && entries_.front().index <= durable) {
    bytes_ -= entry_cost(entries_.front());
    entries_.pop_front();
  }
}

std::vector<log_entry> entry_cache::read(log_index first, std::size_t bytes_max) const {
  std::vector<log_entry> entries;
  if (!contains(first)) return entries;

  // The indexes are contiguous, so the first entry is found by subtraction.
  const auto start = first.value - entries_.front().index.value;
  std::size_t bytes = 0;
  for (auto position = start; position < entries_.size(); ++position) {
    // The first entry is returned even if it is too large, or the reader could never get past it.
    bytes += entries_[position].bytes->size();
    if (bytes > bytes_max && !entries.empty()) break;
    entries.push_back(entries_[position]);
  }
  return entries;
}

bool entry_cache::contains(log_index index) const {
  return !entries_.empty() && index >= entries_.front().index && index <= entries_.back().index;
}

}  // namespace understudy

#include "runtime/storage/log/entry_index.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/storage/log/record_format.hpp"

#include <algorithm>
#include <iterator>

namespace understudy {
namespace {

/// Returns the last run that begins at or before `index`.
template <class Runs>
auto find_run(const Runs& runs, log_index index) {
  auto after = std::upper_bound(runs.begin(), runs.end(), index,
                                [](log_index i, const auto& run) { return i < run.first; });
  return std::prev(after);
}

}  // namespace

void entry_epochs::reset(log_index base_index, understudy::epoch epoch) {
  base_index_ = base_index;
  base_epoch_ = epoch;
  last_ = base_index;
  runs_.clear();
}

void entry_epochs::push(understudy::epoch epoch) {
  ensure(epoch >= last_epoch(), epoch.value, last_epoch().value);
  last_ = last_.next();

  // Epochs change rarely, so only the first entry of each is stored.
  if (runs_.empty() || runs_.back().epoch != epoch) runs_.push_back({last_, epoch});
}

void entry_epochs::truncate_after(log_index last, understudy::epoch epoch_of_last) {
  // Recovery can replay a truncation that reaches into segments that were deleted since.
  if (last < base_index_) {
    reset(last, epoch_of_last);
    return;
  }
  if (last >= last_) return;
  while (!runs_.empty() && runs_.back().first > last) runs_.pop_back();
  last_ = last;
}

void entry_epochs::compact_through(log_index index) {
  const auto epoch = at(index);
  ensure(epoch.has_value(), index.value, base_index_.value, last_.value);

  // The last removed entry becomes the base, whose epoch Raft's consistency check still needs.
  base_index_ = index;
  base_epoch_ = *epoch;
  if (index == last_) {
    runs_.clear();
    return;
  }

  // The run of the first remaining entry stays, and now begins with that entry.
  const auto first = find_run(runs_, index.next());
  runs_.erase(runs_.begin(), first);
  runs_.front().first = index.next();
}

std::optional<understudy::epoch> entry_epochs::at(log_index index) const {
  if (index < base_index_ || index > last_) return std::nullopt;
  if (index == base_index_) return base_epoch_;
  return find_run(runs_, index)->epoch;
}

void entry_locations::reset(log_index base_index) {
  base_index_ = base_index;
  offsets_.clear();
  runs_.clear();
}

void entry_locations::push(const entry_location& location) {
  // The segment is stored once for each run. Counting aligned units lets 32 bits address 32 GiB.
  if (runs_.empty() || runs_.back().segment != location.segment)
    runs_.push_back({last().next(), location.segment});
  offsets_.push_back(static_cast<std::uint32_t>(location.offset / record_alignment));
}

void entry_locations::truncate_after(log_index last) {
  if (last < base_index_) {
    reset(last);
    return;
  }
  if (last >= this->last()) return;
  offsets_.resize(last.value - base_index_.value);
  while (!runs_.empty() && runs_.back().first > last) runs_.pop_back();
}

void entry_locations::compact_through(log_index index) {
  ensure(index >= base_index_ && index <= last(), index.value, base_index_.value, last().value);
  const auto count = static_cast<std::ptrdiff_t>(index.value - base_index_.value);
  const auto end = last();
  offsets_.erase(offsets_.begin(), offsets_.begin() + count);
  base_index_ = index;
  if (index == end) {
    runs_.clear();
    return;
  }

  // The run of the first remaining entry stays, and now begins with that entry.
  runs_.erase(runs_.begin(), find_run(runs_, index.next()));
  runs_.front().first = index.next();
}

log_index entry_locations::first_after_segment(std::uint64_t segment) const {
  auto run = std::find_if(runs_.begin(), runs_.end(),
                          [segment](const auto& each) { return each.segment > segment; });
  return run == runs_.end() ? last().next() : run->first;
}

entry_location entry_locations::at(log_index index) const {
  return {run_of(index)->segment, offset_of(index)};
}

std::vector<std::uint64_t> entry_locations::segment_offsets(log_index first,
                                                            std::uint64_t bytes_max) const {
  // One read covers one file, so the result ends with the run of the first entry.
  auto run = run_of(first);
  auto end = std::next(run) == runs_.end() ? last().next() : std::next(run)->first;
  auto start = offset_of(first);
  std::vector<std::uint64_t> offsets{start};
  for (auto index = first.next(); index < end; index = index.next()) {
    auto offset = offset_of(index);
    if (offset - start >= bytes_max) break;
    offsets.push_back(offset);
  }
  return offsets;
}

std::vector<entry_locations::run>::const_iterator entry_locations::run_of(log_index index) const {
  ensure(index > base_index_ && index <= last(), index.value, base_index_.value, last().value);
  return find_run(runs_, index);
}

std::uint64_t entry_locations::offset_of(log_index index) const {
  return std::uint64_t{offsets_[index.value - base_index_.value - 1]} * record_alignment;
}

}  // namespace understudy

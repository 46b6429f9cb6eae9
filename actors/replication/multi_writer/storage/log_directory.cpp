#include "actors/replication/multi_writer/storage/log_directory.hpp"

#include <algorithm>
#include <iterator>

namespace understudy::multi_writer {

void log_directory::push(const entry_range& next, std::size_t bytes) {
  if (!next.none()) {
    // Running totals let bytes_not_covered_by() answer with one search for each origin.
    auto& of_origin = origins_[next.origin];
    const auto before = of_origin.batches.empty() ? of_origin.compacted_bytes
                                                  : of_origin.batches.back().cumulative_bytes;
    of_origin.batches.push_back({last().next(), next.last, before + bytes});

    // Entries that the log skips have arrived inside a snapshot, and cannot be sent to peers.
    if (next.first > logged_vector_[next.origin] + 1)
      compacted_vector_.advance_to({next.origin, next.first - 1});
    logged_vector_.advance_to(next.last_dot());
  }
  ranges_.push_back(next);
}

void log_directory::compact_before(log_index first) {
  for (; first_ < first && !ranges_.empty(); first_ = first_.next()) {
    const auto& gone = ranges_.front();
    compacted_vector_.advance_to(gone.last_dot());

    // An origin's batches are in log order, so this record is the first of them.
    if (const auto of_origin = origins_.find(gone.origin); of_origin != origins_.end()) {
      of_origin->second.compacted_bytes = of_origin->second.batches.front().cumulative_bytes;
      of_origin->second.batches.pop_front();
      if (of_origin->second.batches.empty()) origins_.erase(of_origin);
    }
    ranges_.pop_front();
  }
}

std::uint64_t log_directory::bytes_not_covered_by(const crdt::version_vector& peer_vector) const {
  std::uint64_t sum = 0;
  for (const auto& [origin, of_origin] : origins_) {
    // Subtract the bytes up to the last batch that the peer has from the origin's total.
    const auto first_missing =
        std::ranges::upper_bound(of_origin.batches, peer_vector[origin], {}, &logged_batch::last);
    const auto covered_bytes = first_missing == of_origin.batches.begin()
                                   ? of_origin.compacted_bytes
                                   : std::prev(first_missing)->cumulative_bytes;
    sum += of_origin.batches.back().cumulative_bytes - covered_bytes;
  }
  return sum;
}

crdt::version_vector log_directory::vector_before(log_index end) const {
  auto covered = compacted_vector_;
  for (const auto& [origin, of_origin] : origins_) {
    // The origin's last batch before `end` stands for all its earlier entries.
    const auto next = std::ranges::lower_bound(of_origin.batches, end, {}, &logged_batch::index);
    if (next != of_origin.batches.begin()) covered.advance_to({origin, std::prev(next)->last});
  }
  return covered;
}

void log_directory::skip_to(const crdt::version_vector& applied) {
  const auto beyond = applied.difference(logged_vector_);
  compacted_vector_.merge(beyond);
  logged_vector_.merge(beyond);
}

}  // namespace understudy::multi_writer

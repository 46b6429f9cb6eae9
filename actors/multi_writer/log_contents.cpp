#include "actors/multi_writer/log_contents.hpp"

#include <algorithm>
#include <iterator>

namespace us::multi_writer {

void log_contents::push(const bundle_range& next, std::size_t bytes) {
  if (!next.none()) {
    auto& of = sizes_[next.origin];
    of.until.emplace_back(next.last,
                          bytes + (of.until.empty() ? of.forgotten : of.until.back().second));
    if (next.first > held_[next.origin] + 1) missing_.advance_to({next.origin, next.first - 1});
    held_.advance_to(next.end());
  }
  ranges_.push_back(next);
}

void log_contents::forget_before(log_index first) {
  for (; first_ < first && !ranges_.empty(); first_ = first_.next()) {
    const auto& gone = ranges_.front();
    missing_.advance_to(gone.end());
    if (const auto of = sizes_.find(gone.origin); of != sizes_.end()) {
      of->second.forgotten = of->second.until.front().second;
      of->second.until.pop_front();
      if (of->second.until.empty()) sizes_.erase(of);
    }
    ranges_.pop_front();
  }
}

std::uint64_t log_contents::bytes_beyond(const crdt::version_vector& has) const {
  std::uint64_t sum = 0;
  for (const auto& [origin, of] : sizes_) {
    const auto next = std::ranges::upper_bound(of.until, has[origin], {},
                                               [](const auto& each) { return each.first; });
    sum += of.until.back().second -
           (next == of.until.begin() ? of.forgotten : std::prev(next)->second);
  }
  return sum;
}

void log_contents::skip_to(const crdt::version_vector& applied) {
  const auto beyond = applied.difference(held_);
  missing_.merge(beyond);
  held_.merge(beyond);
}

}  // namespace us::multi_writer

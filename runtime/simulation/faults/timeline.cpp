#include "runtime/simulation/faults/timeline.hpp"

#include <algorithm>
#include <cstdio>

namespace understudy::sim {

std::string to_string(const timeline_entry& entry) {
  char prefix[64];
  std::snprintf(prefix, sizeof prefix, "%12.6f %-8s %-8s",
                std::chrono::duration<double>(entry.time).count(),
                entry.node.empty() ? "-" : entry.node.c_str(), name_of(entry.level));
  return prefix + entry.message;
}

void timeline::add(timeline_entry entry) {
  if (entries_.size() >= entries_max_) entries_.pop_front();
  entries_.push_back(std::move(entry));
  ++added_count_;
}

void timeline::add_call(timeline_entry entry) {
  if (calls_.size() >= entries_max_) calls_.pop_front();

  calls_.push_back({std::move(entry), added_count_});
}

std::string timeline::text(std::size_t last_entries) const {
  std::string result;

  // `call` is the next call to print. Its position tells after how many entries it belongs.
  auto call = calls_.size() - std::min(last_entries, calls_.size());
  const auto add_calls_up_to = [&](std::uint64_t position) {
    for (; call < calls_.size() && calls_[call].position <= position; ++call)
      result += to_string(calls_[call].entry) + "\n";
  };

  // Merge the two lists. Positions also count the entries that have been dropped.
  const auto dropped = added_count_ - entries_.size();
  const auto first_shown = entries_.size() - std::min(last_entries, entries_.size());
  for (auto i = first_shown; i < entries_.size(); ++i) {
    add_calls_up_to(dropped + i);
    result += to_string(entries_[i]) + "\n";
  }
  add_calls_up_to(added_count_);
  return result;
}

std::size_t timeline::count(std::string_view text) const {
  return static_cast<std::size_t>(std::count_if(
      entries_.begin(), entries_.end(),
      [&](const timeline_entry& entry) { return entry.message.find(text) != std::string::npos; }));
}

}  // namespace understudy::sim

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
}

std::string timeline::text(std::size_t last_entries) const {
  std::string result;
  auto from = entries_.size() - std::min(last_entries, entries_.size());
  for (auto i = from; i < entries_.size(); ++i) result += to_string(entries_[i]) + "\n";
  return result;
}

std::size_t timeline::count(std::string_view text) const {
  return static_cast<std::size_t>(std::count_if(
      entries_.begin(), entries_.end(),
      [&](const timeline_entry& entry) { return entry.message.find(text) != std::string::npos; }));
}

}  // namespace understudy::sim

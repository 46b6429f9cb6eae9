#include "runtime/node/cluster/link_table.hpp"

#include <algorithm>

namespace understudy {

void link_table::record(node_id reporter, std::vector<node_id> unheard, std::vector<node_id> deaf) {
  unheard_by_[reporter] = std::move(unheard);
  relayed_[reporter] = std::move(deaf);
}

bool link_table::update(time_point now, duration delay) {
  // Count for each node the reporters that do not hear it. If all are deaf to it, it is down.
  std::map<node_id, std::size_t> deaf_reporters;
  for (const auto& [reporter, unheard] : unheard_by_)
    for (const auto each : unheard) ++deaf_reporters[each];

  // Collect the links that look cut now. One that did so before keeps its start time.
  std::map<link, time_point> suspected;
  const auto suspect = [&](const link& ends) {
    const auto known = suspected_since_.find(ends);
    suspected[ends] = known == suspected_since_.end() ? now : known->second;
  };
  for (const auto& [reporter, unheard] : unheard_by_) {
    for (const auto each : unheard)
      if (deaf_reporters[each] < unheard_by_.size()) suspect(std::minmax(reporter, each));
    // Nodes that counted different links would pass a leadership back and forth.
    for (const auto each : deaf_to(reporter)) suspect(std::minmax(reporter, each));
  }
  suspected_since_ = std::move(suspected);

  // A link counts for both of its ends once it has looked cut for `delay`.
  std::map<node_id, unsigned> counts;
  for (const auto& [ends, since] : suspected_since_) {
    if (now - since < delay) continue;
    ++counts[ends.first];
    ++counts[ends.second];
  }
  const bool has_changed = counts != counts_;
  counts_ = std::move(counts);
  return has_changed;
}

std::vector<node_id> link_table::reporters_deaf_to(node_id node) const {
  std::vector<node_id> deaf;
  for (const auto& [reporter, unheard] : unheard_by_)
    if (std::ranges::count(unheard, node) > 0) deaf.push_back(reporter);
  return deaf;
}

std::vector<node_id> link_table::deaf_to(node_id node) const {
  auto deaf = reporters_deaf_to(node);
  // A node that is heard directly has reported for itself.
  if (const auto found = relayed_.find(node); found != relayed_.end())
    for (const auto each : found->second)
      if (!is_running(each)) deaf.push_back(each);
  return deaf;
}

unsigned link_table::cut_links(node_id node) const {
  const auto found = counts_.find(node);
  return found == counts_.end() ? 0 : found->second;
}

}  // namespace understudy

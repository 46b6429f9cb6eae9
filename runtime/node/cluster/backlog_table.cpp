#include "runtime/node/cluster/backlog_table.hpp"

#include <algorithm>
#include <vector>

namespace understudy {

void backlog_table::replace(node_id node, node_report report) {
  auto reports = reports_.lockExclusive();
  if (report.empty())
    reports->erase(node);
  else
    (*reports)[node] = std::move(report);

  const auto is_full = [](const auto& each) { return each.second.is_full; };
  has_full_service_ = std::ranges::any_of(
      *reports, [&](const auto& each) { return std::ranges::any_of(each.second, is_full); });
}

std::string backlog_table::find_full_service_behind(std::string_view source) const {
  if (!has_full_service_) return {};
  const auto reports = reports_.lockShared();

  // A breadth-first search. The list grows during the loop.
  std::vector<std::string_view> reached{source};
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (const auto& [node, report] : *reports) {
      const auto found = report.find(reached[i]);
      if (found == report.end()) continue;
      if (found->second.is_full) return found->first;
      for (const auto& next : found->second.fed_services)
        if (std::ranges::count(reached, next) == 0) reached.emplace_back(next);
    }
  return {};
}

}  // namespace understudy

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

  const auto is_full = [](const auto& each) {
    return each.second.is_full || !each.second.full_entities.empty();
  };
  is_any_full_ = std::ranges::any_of(
      *reports, [&](const auto& each) { return std::ranges::any_of(each.second, is_full); });
}

bool backlog_table::is_entity_full(std::string_view service, const std::string& entity) const {
  if (!is_any_full_) return false;
  const auto reports = reports_.lockShared();
  return std::ranges::any_of(*reports, [&](const auto& each) {
    const auto found = each.second.find(service);
    return found != each.second.end() && found->second.full_entities.contains(entity);
  });
}

std::string backlog_table::find_full_service_behind(std::string_view source,
                                                    const std::string& origin) const {
  const auto reports = reports_.lockShared();

  // A breadth-first search. The list grows during the loop.
  std::vector<std::string_view> reached{source};
  for (std::size_t i = 0; i < reached.size(); ++i)
    for (const auto& [node, report] : *reports) {
      const auto found = report.find(reached[i]);
      if (found == report.end()) continue;
      if (found->second.is_full || found->second.full_entities.contains(origin))
        return found->first;
      for (const auto& next : found->second.fed_services)
        if (std::ranges::count(reached, next) == 0) reached.emplace_back(next);
    }
  return {};
}

}  // namespace understudy

#include "runtime/node/cluster/address_table.hpp"

#include <utility>

namespace understudy {

address_report address_table::of(node_id node, const std::string& service) const {
  const auto reports = reports_.find(node);
  if (reports == reports_.end()) return {};
  const auto found = reports->second.find(service);
  return found == reports->second.end() ? address_report{} : found->second;
}

address_table::node_reports address_table::all_of(node_id node) const {
  const auto found = reports_.find(node);
  return found == reports_.end() ? node_reports{} : found->second;
}

void address_table::set(node_id node, const std::string& service, address_report report) {
  auto reports = all_of(node);
  reports.erase(service);
  // Fitness is the default, so the table holds only the exceptions.
  if (report.fitness != address_fitness::fit) reports.emplace(service, std::move(report));
  replace(node, std::move(reports));
}

void address_table::replace(node_id node, node_reports reports) {
  if (reports.empty())
    reports_.erase(node);
  else
    reports_[node] = std::move(reports);
}

}  // namespace understudy

#pragma once
/// Applies the node's key_checks to a replica that has caught up.

#include "runtime/core/records/scan_budget.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/former_member.hpp"

#include <string>
#include <string_view>

namespace understudy {

/// Ends the node, and returns false, if its partition_by() would hide one of the `records`.
///
/// Reads one chunk of a scan, which is a random sample, because the order is that of the hashes.
/// All records would delay a failover, so the next start reads them.
template <class Records>
bool finds_received_keys(const node_context& node, const std::string& service,
                         partition_id partition, const Records& records) {
  const auto check = node.key_checks.find(service);
  if (check == node.key_checks.end()) return true;
  std::string problem;
  scan_budget budget;
  records.scan(0, budget, [&](std::string_view key, const auto&) {
    if (problem.empty()) problem = check->second(partition, key);
  });
  if (problem.empty()) return true;
  post(node.registry->find(data_directory_monitor_key()), key_check_failed{problem});
  return false;
}

}  // namespace understudy

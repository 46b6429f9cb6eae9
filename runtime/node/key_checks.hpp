#pragma once
/// The check of service::partition_by() for records that a node receives after its start. An empty
/// disk has no keys to check at the start (actors/node/validate_partitioning.hpp).

#include "runtime/core/records/partition.hpp"
#include "runtime/core/records/scan_budget.hpp"

#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace understudy {

/// Returns why the program would not find `stored_key` in the partition, or an empty string.
using key_check = std::function<std::string(partition_id, std::string_view stored_key)>;

/// By the name of the service. Lacks the services that have passed at the start.
using key_checks = std::map<std::string, key_check>;

/// Returns why the program would miss one of the `records` that a replica has received, or an empty
/// string. Reads one chunk of a scan, which is a random sample, because the order is that of the
/// hashes. All records would delay a failover, so the next start reads them.
template <class Records>
std::string check_received_keys(const key_checks& checks, const std::string& service,
                                partition_id partition, const Records& records) {
  const auto check = checks.find(service);
  if (check == checks.end()) return {};
  std::string problem;
  scan_budget budget;
  records.scan(0, budget, [&](std::string_view key, const auto&) {
    if (problem.empty()) problem = check->second(partition, key);
  });
  return problem;
}

/// Makes the data directory monitor end the node with the error `reason`.
struct key_check_failed {
  std::string reason;
};

}  // namespace understudy

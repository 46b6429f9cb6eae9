#pragma once
/// The check of service::partition_by() for records that a node receives after its start. An empty
/// disk has no keys to check at the start (actors/node/validate_partitioning.hpp).

#include "runtime/core/records/partition.hpp"

#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace understudy {

/// Returns why the program would not find `stored_key` in the partition, or an empty string.
using key_check = std::function<std::string(partition_id, std::string_view stored_key)>;

/// By the name of the service. Lacks the services that have passed at the start.
using key_checks = std::map<std::string, key_check>;

/// Makes the data directory monitor end the node with the error `reason`.
struct key_check_failed {
  std::string reason;
};

}  // namespace understudy

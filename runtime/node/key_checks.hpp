#pragma once
/// The check of service::partition_by() for records that a node receives after its start. An empty
/// disk has no keys to check at the start (actors/node/validate_partitioning.hpp).

#include "runtime/core/records/partition.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

namespace understudy {

struct key_check {
  struct progress {
    std::set<std::uint32_t> passed;  ///< The partitions that need no further sample.
    bool is_complete = false;        ///< True while these include all of this node.
  };

  /// Returns why the program would not find `stored_key` in the partition, or an empty string.
  std::function<std::string(partition_id, std::string_view stored_key)> problem_of;
  /// Shared by the replicas. Null for a service without the function, which places keys by default.
  std::shared_ptr<progress> samples;
};

/// By the name of the service. Lacks the services that have passed at the start.
using key_checks = std::map<std::string, key_check>;

/// Makes the data directory monitor end the node with the error `reason`.
struct key_check_failed {
  std::string reason;
};

}  // namespace understudy

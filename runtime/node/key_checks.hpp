#pragma once
/// Decides whether a node can trust its service::partition_by(), if its disk had no keys on which
/// to try the function at the start (actors/node/validate_partitioning.hpp).
///
/// Each replica then tries the function on a *sample* of the keys that it receives. That alone is
/// not enough. Suppose that the empty partition 0 has passed, while a cart is still arriving in
/// partition 1. A changed function looks for the cart in partition 0, and finds nothing. So the
/// service is *in doubt*, and this node executes none of its requests, until one of these holds:
///
/// - All replicas of this node have passed their samples.
/// - All nodes run this build, which has thus stored the keys, or was tried on them.
/// - Another node runs this build, and has no doubts left.
///
/// Without the last two, a partition that is lost or slow would stop the intact ones.

#include "runtime/core/records/partition.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace understudy {

/// Only for the event loop.
class key_checks {
 public:
  /// Returns why the program would not find `stored_key` in the partition, or an empty string.
  using key_judge = std::function<std::string(partition_id, std::string_view stored_key)>;

  key_checks() = default;
  /// `build` identifies the program of the node `own`.
  key_checks(node_id own, std::uint64_t build) : own_(own), build_(build) {}

  /// Has `judge` applied to the keys that the replicas of `service` receive.
  void add(const std::string& service, key_judge judge, bool is_in_doubt);
  /// Returns null if the keys of `service` need no further check.
  const key_judge* judge_of(const std::string& service) const;

  std::uint64_t build() const { return build_; }
  bool is_in_doubt(const std::string& service) const;
  /// Returns true if no service is in doubt, or can come into doubt again.
  bool are_settled() const { return doubts_.empty(); }

  void on_sample_passed(const std::string& service, std::uint32_t partition,
                        const cluster_view& view);
  /// Records the build() and are_settled() of the node `from`.
  void on_heartbeat(node_id from, std::uint64_t build, bool is_settled, const cluster_view& view);
  /// Call with the node's first view, and with each later one.
  void follow(const cluster_view& view);

 private:
  struct doubt {
    std::set<std::uint32_t> passed;  ///< The partitions whose samples have passed.
    /// False while this node has passed all that it stores, but may still get further partitions.
    bool is_open = true;
  };

  node_id own_;
  std::uint64_t build_ = 0;
  std::map<std::string, key_judge> judges_;
  std::map<std::string, doubt> doubts_;  ///< Lacks the services that are settled.
  std::set<node_id> with_this_build_;
};

/// Makes the data directory monitor end the node with the error `reason`.
struct key_check_failed {
  std::string reason;
};

}  // namespace understudy

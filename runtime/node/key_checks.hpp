#pragma once
/// Decides whether a node can trust its service::partition_by() for the keys that it receives after
/// its start. actors/node/validate_partitioning.hpp covers those on its disk.
///
/// Each replica tries the function on a *sample* of its keys, once it has caught up. After a start
/// with an empty disk, that alone is not enough. Suppose that the empty partition 0 has passed,
/// while a cart is still arriving in partition 1. A changed function looks for the cart in
/// partition 0, and finds nothing. So the service is *in doubt* until one of these holds:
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
#include <vector>

namespace understudy {

/// Whether a node executes the requests of a service. The later values are the stricter ones.
enum class key_standing {
  trusted,
  /// Only if no other node can. All its replicas have passed, but a move brings further ones.
  last_resort,
  in_doubt,  ///< The node rejects the requests.
};

/// Only for the event loop.
class key_checks {
 public:
  /// Returns why the program would not find `stored_key` in the partition, or an empty string.
  using key_judge = std::function<std::string(partition_id, std::string_view stored_key)>;
  /// When a service is in doubt before its samples have passed.
  enum class suspicion {
    never,  ///< The disk had keys, which have passed.
    /// The service has no function, which only a build with a function can have had.
    if_other_build_has_function,
    always,
  };
  /// The build() of every program without a function, and what version 0.1.0 reports.
  static constexpr std::uint64_t without_function = 0;

  key_checks() = default;
  /// `build` identifies the program of the node `own`.
  key_checks(node_id own, std::uint64_t build) : own_(own), build_(build) {}

  /// Has `judge` applied to the keys that the replicas of `service` receive.
  void add(const std::string& service, key_judge judge, suspicion when);
  /// Makes `service` share the standing of all others, because it stores each message with the
  /// partition of its receiver.
  void add_sender(const std::string& service) { senders_.insert(service); }
  /// Returns null if the keys of `service` need no further check.
  const key_judge* judge_of(const std::string& service) const;

  std::uint64_t build() const { return build_; }
  key_standing standing_of(const std::string& service) const;
  /// Returns true if all services have passed, and no doubt can return.
  bool are_settled() const { return unsettled_.empty(); }

  void on_sample_passed(const std::string& service, std::uint32_t partition,
                        const cluster_view& view);
  /// Records the build() and are_settled() of the node `from`.
  void on_heartbeat(node_id from, std::uint64_t build, bool is_settled, const cluster_view& view);
  /// Call with the node's first view, and with each later one.
  void follow(const cluster_view& view);

  bool has_mark = false;  ///< True while node_file::awaits_keys may exist.

 private:
  struct progress {
    suspicion when = suspicion::always;
    std::set<std::uint32_t> passed = {};  ///< The partitions whose samples have passed.
    key_standing standing = key_standing::trusted;
  };

  key_standing standing_by_samples(const progress& own, const std::vector<assignment>& all) const;

  node_id own_;
  std::uint64_t build_ = without_function;
  std::map<std::string, key_judge> judges_;
  std::map<std::string, progress> unsettled_;  ///< By service.
  std::set<std::string> senders_;
  std::map<node_id, std::uint64_t> builds_;  ///< Of the nodes that have been heard.
};

/// Makes the data directory monitor end the node with the error `reason`.
struct key_check_failed {
  std::string reason;
};

}  // namespace understudy

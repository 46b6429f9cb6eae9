#pragma once
/// The cluster view: an immutable, versioned description of the nodes of a cluster and of the nodes
/// that store each partition.
///
/// The view is the only node list of a running node. The node builds the view from its
/// configuration file. A change creates a new view with a higher version, which the partition
/// manager publishes and passes to the running replicas (actors/node/partition_manager.hpp).

#include "messages/ids.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// Identifies one node of the cluster.
struct peer {
  /// The node's id, which is derived from the name by node_id_of().
  node_id id;
  /// The node's name in the configuration file.
  std::string name;
  /// The address of the node's links as "host:port". Empty if the node uses no sockets.
  std::string address = {};
};

/// One version of the cluster's nodes and of the assignment of partitions to nodes.
struct cluster_view {
  /// The assignment of one service's partitions to nodes.
  struct placement {
    /// For each partition, the nodes that store the partition, in the order of preference.
    std::vector<std::vector<node_id>> replicas;
    /// Identifies the assignment. Leaderless replicas ignore peers that report another hash.
    std::uint64_t hash = 0;
  };

  /// Orders the views of one node. A newer view has a higher version.
  std::uint64_t version = 1;
  /// All nodes of the cluster, including the local node, sorted by name.
  std::vector<peer> nodes = {};
  /// The leader election priorities that differ from the default.
  std::map<node_id, unsigned> priorities = {};
  /// The placements by service name. A service without a placement is stored on all nodes.
  std::map<std::string, placement, std::less<>> placements = {};

  /// Returns the node with the id `node`, or null if the view has no such node.
  const peer* find(node_id node) const;
  /// Returns the nodes that store partition number `partition` of `service`.
  std::vector<node_id> replicas_of(std::string_view service, std::uint32_t partition) const;
  /// Returns the hash of the placement of `service`, or 0 if the service has no placement.
  std::uint64_t placement_hash(std::string_view service) const;
};

/// A shared reference to an immutable view.
using view_ptr = std::shared_ptr<const cluster_view>;

/// Holds the current view of one node. Thread-safe.
class view_cell {
 public:
  /// Returns the current view. Before the first publish(), the view has version 0 and no nodes.
  view_ptr current() const;
  /// Makes `next` the current view. Returns false, and changes nothing, unless `next` is newer.
  bool publish(cluster_view next);

 private:
  mutable std::mutex mutex_;
  view_ptr current_ = std::make_shared<const cluster_view>(cluster_view{.version = 0});
};

}  // namespace understudy

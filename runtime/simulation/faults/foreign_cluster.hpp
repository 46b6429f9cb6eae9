#pragma once
/// Simulates a misconfigured second cluster that has the same name as the tested cluster. An
/// example is a staging cluster whose configuration was copied from production and still contains
/// the address of one production node, the target.
///
/// The foreign nodes have the same names as the tested cluster's nodes, but have separate disks.
/// The foreign nodes connect to the target. If the target accepts a foreign node, the foreign node
/// takes over the link of the real node with the same name, because the newest connection wins, as
/// in production. The rules in runtime/node/cluster/cluster_identity.hpp decide whether the target
/// accepts.

#include "messages/ids.hpp"

#include <vector>

namespace understudy::sim {

class node;
class world;

class foreign_cluster {
 public:
  explicit foreign_cluster(world& sim) : world_(sim) {}

  /// Starts the misconfigured second cluster, whose nodes connect to `target`, a node of the tested
  /// cluster. Each tested node other than `target` gets one foreign node with the same name.
  /// Foreign nodes from an earlier call with the same target restart with their existing disks.
  void start(const node& target);
  /// Kills all nodes of the misconfigured second cluster.
  void stop();

  /// Returns the node that receives the frames that `from` sends to the node ID `to`, or null if no
  /// link exists. The receiver may be a node of the tested cluster or a foreign node that uses the
  /// same ID.
  node* resolve_receiver(const node& from, node_id to) const;

 private:
  node* find_node(node_id id, const node& target) const;
  node* accepted_node(const node& acceptor, node_id id) const;

  world& world_;
  std::vector<node*> nodes_;
};

}  // namespace understudy::sim

#pragma once
/// Another cluster of the same name: a test system that was made from this cluster's configuration
/// file, in which the address of one node was forgotten.
///
/// Its other nodes have the names of this cluster's, and disks of their own. They reach the node
/// whose address they have. If that takes one of them for a member, the stranger has the member's
/// link from then on, as on real machines where the newest connection wins. Whether it does is
/// decided by the rules of runtime/cluster/cluster_identity.hpp.

#include "messages/ids.hpp"

#include <vector>

namespace understudy::sim {

class node;
class world;

class foreign_cluster {
 public:
  explicit foreign_cluster(world& sim) : world_(sim) {}

  /// They start. Those that came for this node before come again, with their disks.
  void start(const node& target);
  void stop();

  /// Whom frames of this node to `to` reach; null: nobody.
  node* resolve_receiver(const node& from, node_id to) const;

 private:
  node* find_node(node_id id, const node& target) const;
  node* accepted_node(const node& acceptor, node_id id) const;

  world& world_;
  std::vector<node*> nodes_;
};

}  // namespace understudy::sim

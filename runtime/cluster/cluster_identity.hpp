#pragma once
/// Which cluster a node belongs to. The name does not say it: a test system made from production's
/// configuration file has the same one.
///
/// All nodes of a cluster share a random id, which lies in the file `cluster_id` of each data
/// directory and is said in every greeting. Nodes with different ids never talk to each other. The
/// id is made once, when all nodes are there and none has one; a node without an id learns it from
/// the others (cluster_id_actor.hpp). Until both sides have one a node is let in if it is where the
/// configuration file has it: a new node of a test system would otherwise learn production's id.
///
/// cluster_identity is thread-safe; the functions on files block.

#include <understudy/config.hpp>

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/disk.hpp"

#include <atomic>
#include <map>
#include <mutex>
#include <string>

namespace understudy {

/// What a node knows of its own cluster, and of strangers that it met.
class cluster_identity {
 public:
  cluster_id id() const { return id_; }
  void set_id(cluster_id id) { id_ = id; }

  /// A node that calls itself `node` was refused, or refused this one, as one of another cluster.
  void record_foreign_node(node_id node, std::string reason, time_point time);
  /// Why, if that was in the last seconds: a stranger tries again and again. Empty: none.
  std::string foreign_reason(node_id node, time_point now) const;

 private:
  struct foreign_contact {
    std::string reason;
    time_point time;
  };

  std::atomic<cluster_id> id_;
  mutable std::mutex mutex_;
  std::map<node_id, foreign_contact> foreign_nodes_;
};

/// None: there is no file, it is damaged, or two readings differ. The others know the id then; with
/// a wrong one all of them would refuse this node.
cluster_id load_cluster_id(disk& storage);
/// Durable on return.
status store_cluster_id(disk& storage, cluster_id id);
/// As people see it: 16 hexadecimal digits.
std::string format_cluster_id(cluster_id id);

namespace rules {

/// What a node tells another one in its greeting.
struct node_identity {
  std::string name;
  cluster_id id;
  std::string address;  ///< from the node's own configuration; empty: already verified
};

/// Why `other` is taken for a node of another cluster named `cluster`; empty: it is not.
/// `known_at`: where this node's configuration has it.
std::string check_same_cluster(const std::string& cluster, const node_identity& self,
                               const node_identity& other, const endpoint& expected_address);

}  // namespace rules
}  // namespace understudy

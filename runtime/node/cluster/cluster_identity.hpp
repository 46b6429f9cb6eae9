#pragma once
/// Identifies the cluster that a node belongs to. The cluster name is not sufficient, because a
/// test cluster that was created from the production configuration file has the same name.
///
/// All nodes of a cluster share a random id. Each node stores the id in the manifest of the
/// directory `cluster_id` and sends the id in every handshake. Nodes with different ids reject each
/// other. `init` generates the id (founder.hpp), and a node receives it with its first view.
/// cluster_id_actor.hpp covers `guard`, and a node that has lost only its id.
///
/// If either side of a handshake has no id yet, the ids cannot be compared. The peer's address must
/// then match the configuration file. Without this rule, a new node of a test cluster could adopt
/// the production cluster's id.
///
/// The class cluster_identity is thread-safe. The functions that access files block.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/disk.hpp"

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>

namespace understudy {

/// How long a contact with a foreign node is reported. A running foreign node reconnects at least
/// once per second.
inline constexpr std::chrono::seconds foreign_contact_ttl{10};

/// How a data directory has come to its cluster: it has either taken part in `init`, or has found a
/// cluster that existed. All members are empty in a new directory.
struct directory_origin {
  cluster_id proposed_id = {};  ///< The id that an `init` has proposed, and may have committed.
  std::vector<std::string> proposed_nodes = {};  ///< The nodes of that `init`, sorted.
  /// The groups that the cluster had when this directory found it. The directory never creates
  /// them. Suppose that node b has the only replica of a partition, and boots without its volume.
  /// An empty replica on b would hide the loss, and accept writes that conflict with the volume's.
  std::vector<std::string> found_groups = {};
};

/// Holds this node's cluster id, the origin of its directory, and the recent contacts with foreign
/// nodes (nodes of another cluster).
class cluster_identity {
 public:
  cluster_id id() const { return id_; }
  void set_id(cluster_id id) { id_ = id; }
  directory_origin origin() const;
  void set_origin(directory_origin origin);

  /// Returns the id by which a view can refuse the node's data directory (former_member_mark.hpp).
  /// Returns 0 if this process has found the directory without an id, and no view has named the
  /// directory since, because no other directory can be newer.
  std::uint64_t directory_id() const { return directory_id_; }
  void set_directory_id(std::uint64_t id) { directory_id_ = id; }

  /// Records that a handshake with a node that identifies itself as `node` was rejected, by either
  /// side, because the two nodes belong to different clusters. `was_dialed` is true if the foreign
  /// node has answered at the address of `node`.
  void record_foreign_node(node_id node, std::string reason, time_point time,
                           bool was_dialed = false);
  /// Returns true if a foreign node has answered at the address of `node` in the last 10 seconds.
  bool is_address_foreign(node_id node, time_point now) const;
  /// Returns why a handshake with `node` was rejected in the last 10 seconds as coming from another
  /// cluster, or an empty string if there was no such rejection. A running node of another cluster
  /// reconnects often enough to keep the reason current.
  std::string foreign_reason(node_id node, time_point now) const;

 private:
  struct foreign_contact {
    std::string reason;
    time_point time;
    std::optional<time_point> dialed_at;
  };

  std::atomic<cluster_id> id_;
  std::atomic<std::uint64_t> directory_id_ = 0;
  mutable std::mutex mutex_;
  directory_origin origin_;
  std::map<node_id, foreign_contact> foreign_nodes_;
};

/// Reads the cluster id from the data directory. Returns the null id if the manifest is missing or
/// unreadable. A null id is safe because the node then obtains the id from its peers.
cluster_id load_cluster_id(disk& storage);
/// Writes the cluster id to the data directory. The id is durable when the function returns.
status store_cluster_id(disk& storage, cluster_id id);
/// Returns the origin of a new directory if the file is missing or unreadable.
directory_origin load_origin(disk& storage);
/// Writes `origin` to the data directory, and then passes it to `identity`.
status store_origin(disk& storage, cluster_identity& identity, const directory_origin& origin);
/// Stores the origin, the id of `identity` and `view`, in this order, in a directory without a
/// view.
status store_first_view(disk& storage, cluster_identity& identity, const cluster_view& view);
/// Formats `id` for display as 16 hexadecimal digits.
std::string format_cluster_id(cluster_id id);

/// Notifies the link broker (the actor that owns the TCP connections to other nodes) that this node
/// has learned its cluster id. The link broker then disconnects the peers whose handshake contained
/// a different cluster id.
struct cluster_id_known {};

namespace rules {

/// The identity that a node presents in a handshake.
struct node_identity {
  std::string name;
  cluster_id id;
  /// The node's address according to the node's own configuration file. Empty if the address is
  /// already verified and needs no comparison.
  std::string address;
};

/// Checks that `other` belongs to the same cluster as `self`, given that both nodes use the cluster
/// name `cluster`. `expected_address` is the address of `other` in this node's configuration.
/// @returns an error that says why `other` is considered a foreign node.
status check_same_cluster(const std::string& cluster, const node_identity& self,
                          const node_identity& other, const endpoint& expected_address);

}  // namespace rules
}  // namespace understudy

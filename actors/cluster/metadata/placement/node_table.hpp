#pragma once
/// The planner's description of the nodes: state, failure domains and load, addressed by index.

#include "actors/cluster/metadata/placement/room_table.hpp"

#include <cstdint>
#include <map>
#include <vector>

namespace understudy::metadata {

struct node_facts {
  node_id id = {};
  std::size_t host = 0;  ///< Equal for the nodes of one host.
  std::size_t zone = 0;  ///< Equal for the nodes of one zone, and below node_table::zone_count().
  std::int64_t weight = 1;
  unsigned priority = 0;  ///< 0 for a witness, which cannot lead.
  bool is_witness = false;
  node_membership membership = node_membership::leaving;
  bool is_present = false;
  std::uint64_t absent_ms = 0;
  /// True if the node has been absent for the rebuild time, or is absent and leaving.
  bool is_lost = true;
  /// The node's replicas in all balanced groups. Decides between otherwise equal nodes.
  std::int64_t total_replicas = 0;

  bool is_active() const { return membership == node_membership::active; }
  /// Returns true if the node may receive replicas.
  bool is_available() const { return is_active() && is_present; }
};

class node_table {
 public:
  /// `view` must outlive the table.
  node_table(const cluster_view& view, const absences& absent, const cluster_room& room = {});

  /// Returns the number of nodes in the view.
  std::size_t size() const { return nodes_.size() - 1; }
  /// Returns the index of `node`. All nodes that the view lacks share the index size(), which
  /// describes a lost, leaving node.
  node_index index_of(node_id node) const;
  const node_facts& operator[](node_index node) const { return nodes_[node]; }
  void add_to_total(node_index node, std::int64_t replicas);
  room_table& room() { return room_; }
  /// Describes `shortage` with the room of the nodes that may receive replicas.
  std::string describe(const room_shortage& shortage) const;

  std::size_t zone_count() const { return zone_count_; }
  /// Returns true if the nodes are in one zone, and share no host.
  bool is_flat() const { return zone_count_ <= 1 && host_count_ == size(); }
  /// Returns the number of hosts that have an active node.
  std::size_t active_hosts() const { return active_hosts_; }
  /// Returns the number of hosts that have an active node which is not lost.
  std::size_t usable_hosts() const { return usable_hosts_; }

 private:
  room_table room_;
  std::vector<node_facts> nodes_;
  std::map<node_id, node_index> indexes_;
  std::size_t zone_count_ = 0;
  std::size_t host_count_ = 0;
  std::size_t active_hosts_ = 0;
  std::size_t usable_hosts_ = 0;
};

}  // namespace understudy::metadata

#pragma once
/// The planner's working copy of one group's assignments, with the searches for better ones.
///
/// Placement rules, by importance: no two replicas on one host; a singleton has a granter with the
/// highest priority of all available nodes; the replicas are spread evenly over the zones.
///
/// The imbalance of a group is the sum of replicas^2 / weight over all nodes (the Sainte-Lague
/// method). A search returns only a change that lowers the violations of the rules, or that keeps
/// the violations and lowers the imbalance. Every sequence of such changes therefore ends.

#include "actors/cluster/metadata/placement/node_table.hpp"

#include <compare>
#include <optional>
#include <string_view>
#include <vector>

namespace understudy::metadata {

/// Adds one replica to a partition, removes one replica, or both.
struct replica_change {
  std::uint32_t partition = 0;
  node_index add = no_node;
  node_index remove = no_node;
};

/// Returns the priority that one replica of `group` must have, or 0 if any node will do. Only a
/// granter can run a singleton, so the preferred node must be one.
unsigned priority_needed_by(const cluster_view::placement& group, const node_table& nodes);

class group_layout {
 public:
  /// Counts the moves in progress as done. `nodes` and `group` must outlive the layout. The layout
  /// keeps node_facts::total_replicas and the room table up to date.
  group_layout(node_table& nodes, std::string_view name, const cluster_view::placement& group);

  /// Returns true for the group of a service, and false for the metadata group and lease groups.
  bool has_user_data() const { return has_user_data_; }
  /// Returns the replicas of `partition` in the order of preference.
  const std::vector<node_index>& replicas(std::uint32_t partition) const;
  replica_size size_of(std::uint32_t partition) const {
    return nodes_.room().size_of(name_, partition);
  }
  void apply(const replica_change& change);
  /// Makes the replica `change.add` the first replica of its partition.
  void prefer(const replica_change& change);
  /// Excludes `partition` from all further searches for rule repairs and for balance.
  void freeze(std::uint32_t partition) { is_frozen_[partition] = true; }
  bool is_frozen(std::uint32_t partition) const { return is_frozen_[partition]; }

  /// Returns the best available node to replace the replica `remove`, or to become a further
  /// replica if `remove` is no_node. Returns no_node if no node qualifies.
  node_index best_addition(std::uint32_t partition, node_index remove,
                           room_demand demand = room_demand::enough) const;
  /// Returns the replicas of `partition`, starting with the replica that is needed least.
  std::vector<node_index> removal_order(std::uint32_t partition) const;
  /// Returns a replacement after which `partition` violates the placement rules less.
  std::optional<replica_change> find_rule_repair(std::uint32_t partition) const;
  /// Returns a replacement of the largest replica of `source` that another node has ample room for.
  std::optional<replica_change> find_relief(node_index source) const;
  /// Returns a replacement that lowers the imbalance, from the fullest node that has one.
  std::optional<replica_change> find_balancing_change() const;
  /// Returns a replica (`add`) that should lead `partition` in place of another (`remove`).
  std::optional<replica_change> find_better_leader(std::uint32_t partition) const;

 private:
  /// The violations of the placement rules that one replica causes.
  struct violations {
    std::size_t on_same_host = 0;
    bool lacks_preferred_node = false;
    std::size_t in_same_zone = 0;

    friend auto operator<=>(const violations&, const violations&) = default;
  };

  /// Returns the violations of `node` among the replicas of `partition` other than `without`.
  violations violations_of(node_index node, std::uint32_t partition, node_index without) const;
  bool is_preferred(node_index node) const { return nodes_[node].priority >= priority_needed_; }
  bool may_add(std::uint32_t partition, node_index node, room_demand demand) const;
  /// Compares the rise in imbalance by a replica on `left` and on `right`. An offset of 1 means a
  /// further replica, and an offset of -1 means the node's last replica.
  std::strong_ordering compare_load(node_index left, int left_offset, node_index right,
                                    int right_offset) const;
  std::optional<replica_change> find_change_from(node_index source,
                                                 const std::vector<node_index>& targets) const;
  /// Returns for each zone whether the zone rule lets any replica of `source` move to that zone.
  std::vector<bool> zones_open_to(node_index source) const;
  /// Returns the first replica with the highest election priority, or no_node.
  node_index leader_of(std::uint32_t partition) const;
  void count(std::uint32_t partition, std::int64_t sign);

  node_table& nodes_;
  std::string name_;
  const cluster_view::placement& group_;
  bool has_user_data_;
  bool has_leaders_;          ///< True if election priorities apply to the group.
  unsigned priority_needed_;  ///< See priority_needed_by().
  std::vector<std::vector<node_index>> replicas_;          ///< By partition.
  std::vector<bool> is_frozen_;                            ///< By partition.
  std::vector<std::vector<std::uint32_t>> partitions_of_;  ///< By node.
  std::vector<std::int64_t> leaders_;                      ///< By node.
};

}  // namespace understudy::metadata

#pragma once
/// Continues a cluster with all surviving nodes after some groups have lost their majority: the
/// metadata group, partitions, or both (`recover --lost`, docs/operate/recovery.md).
///
/// The recovery runs on one stopped node at a time, while the other nodes keep serving.
/// 1. The first node is the *recovery coordinator*, a survivor that recovery_coordinator() selects.
///    There, run() stores a cluster view that supersedes all earlier views, and that gives each
///    group without a majority to its surviving replicas (recovered_view.hpp). The other nodes
///    fetch that view once the coordinator runs. Multi-writer partitions and lease groups need
///    nothing more, because the view alone defines their members.
/// 2. A Raft group also has its members in its log, and cannot change them without a majority. On
///    each node that the new view makes the only replica of a Raft group, run() therefore appends a
///    configuration without the other members (sole_member.hpp).
///
/// The coordinator must have the newest view of all survivors, and no controller may commit another
/// view meanwhile. The caller checks both. The cluster id does not change.
///
/// Source: `unsafe-recover remove-fail-stores` of TiKV, and the loss-of-quorum recovery of
/// CockroachDB.

#include "actors/cluster/recovered_view.hpp"
#include "actors/node/stopped_node.hpp"

#include <string>
#include <utility>
#include <vector>

namespace understudy {

class lost_nodes_recovery {
 public:
  /// Plans the recovery of `node` without the nodes named `lost`. Changes no more than a start of
  /// the node would. Fails if a name is unknown, if another node must be recovered first, if a
  /// replica cannot continue alone, or if the node has nothing to recover.
  static result<lost_nodes_recovery> prepare(stopped_node node,
                                             const std::vector<std::string>& lost);

  /// Returns the view that the node has stored before the recovery.
  const cluster_view& stored_view() const { return stored_; }
  /// Returns true if run() stores a view of a new generation.
  bool changes_view() const { return next_.version != stored_.version; }
  /// Returns sentences that tell the operator which data remains and which data is lost.
  const std::vector<std::string>& description() const { return description_; }
  /// Returns sentences that tell the operator how to continue after run().
  std::vector<std::string> next_steps() const;

  /// Performs the recovery. Safe to repeat with a new plan, also after a crash.
  status run() const;

 private:
  lost_nodes_recovery(stopped_node node, cluster_view stored)
      : node_(std::move(node)), stored_(stored), next_(std::move(stored)) {}

  status resolve_names(const std::vector<std::string>& lost);
  status plan_view();
  void describe_change(const std::string& group, std::uint32_t partition);
  status plan_raft_group(const service_config& settings, std::uint32_t partition);
  std::string names_of(const std::vector<node_id>& nodes) const;

  stopped_node node_;
  cluster_view stored_;
  cluster_view next_;
  metadata::node_loss loss_;
  std::vector<std::pair<service_config, std::uint32_t>> groups_to_force_;
  std::vector<std::string> description_;
};

}  // namespace understudy

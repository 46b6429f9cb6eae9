#pragma once
/// The decisions of the controller, as pure functions from one version of the cluster's metadata to
/// the next. The controller (controller.hpp) commits the results.

#include <understudy/error.hpp>

#include "actors/cluster/metadata/placement/planner.hpp"
#include "runtime/node/controller_client.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy::metadata {

/// The state that the metadata group stores.
struct cluster_metadata {
  cluster_view view;
  /// The key and certificate of the cluster's intermediate authority as PEM text, or empty. Unlike
  /// the view, the authority is not sent to nodes outside the metadata group.
  std::string authority = {};
  /// The id of the attempt by which each node has joined, which identifies a repeated join.
  std::map<node_id, std::uint64_t> join_attempts = {};

  friend bool operator==(const cluster_metadata&, const cluster_metadata&) = default;
};

/// The time in which a node answers a request for its vote: a slow round trip, and a sync.
struct vote_time {
  std::string voter;
  duration length{};
};

/// The controller's knowledge besides the metadata.
struct command_context {
  std::string cluster;       ///< The name of the cluster.
  absences absent;           ///< The nodes that the controller does not hear.
  std::int64_t time_ms = 0;  ///< The cluster's wall-clock time.
  node_id sender;            ///< The node that has sent the command.
  cluster_room room = {};
  /// The view cannot tell, because the nodes announce their keys only after the first view.
  bool uses_tls = true;
  /// That of the slowest running node, or nullopt until the controller has measured it.
  std::optional<vote_time> slowest_vote = vote_time{};
};

/// What the controller replies to a command that it has accepted.
struct command_reply {
  std::string text = {};  ///< For example a certificate. Most commands have no text.
};

/// Applies `command` to `state`, whose view already has the version that a change will get.
/// @returns the reply, or the reason for a rejection. The caller discards `state` after a
///   rejection.
result<command_reply> apply_command(cluster_metadata& state,
                                    message::ClusterCommand::Reader command,
                                    const command_context& context);

/// Advances the moves in progress by `reports`, starts the moves that the planner proposes, and
/// removes the nodes that have left. `view` already has the version that a change will get.
/// @returns the plan, with the planner's reasons for not starting necessary moves.
plan reconcile(cluster_view& view, const std::vector<move_report>& reports, const absences& absent,
               const cluster_room& room = {});

}  // namespace understudy::metadata

#pragma once
/// Plays the operator of a simulated cluster, and checks the invariants of
/// the cluster view after every event:
/// - All nodes that have a view of the same version have the same view.
/// - A node has stored each view that it uses.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/simulation/simulation.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "messages/cluster.capnp.h"

namespace understudy {

class elastic_operator {
 public:
  /// `program` is the program of the nodes that join. `sim` must outlive this object's events.
  elastic_operator(simulation& sim, node_program program);

  /// Runs `init` at the node `name`, and waits for its outcome.
  status init(std::string_view name);
  /// Adds a node to the cluster, and starts the node once the controller has accepted it. Whenever
  /// the node starts with an empty disk, it gets the newest view, as with `run --join --replace`.
  void join(const std::string& name, const std::string& zone, bool as_witness);
  void set_membership(const std::string& name, node_membership next);
  /// Removes the joins and removals from `plan`, and schedules them relative to the current time.
  void take_node_changes(fault_plan& plan);

  /// Returns the newest view that any node has used.
  view_ptr view() const { return newest_; }
  /// Returns true if two nodes have used different views with the same version.
  bool has_forked() const { return has_forked_; }
  /// Describes a command or a move that has not ended, or returns an empty string.
  std::string describe_pending_work();
  /// Runs the simulation until no work is pending. Returns false if `limit` was reached first.
  bool wait_for_moves(duration limit);

 private:
  using command_writer = std::function<void(message::ClusterCommand::Builder)>;

  /// Sends a command through one running member after the other, until `is_done` returns true.
  void repeat(command_writer fill, std::function<bool()> is_done, std::size_t attempt = 0);
  std::optional<std::string> check_views();
  std::optional<std::string> check_view(sim::node& host, const view_ptr& current);

  simulation& sim_;
  node_program program_;
  view_ptr newest_ = std::make_shared<const cluster_view>(cluster_view{.version = 0});
  std::map<std::string, view_ptr> checked_;     ///< The last checked view of each node.
  std::map<std::uint64_t, view_ptr> versions_;  ///< The first copy of each committed version.
  std::size_t pending_commands_ = 0;
  bool has_forked_ = false;
};

}  // namespace understudy

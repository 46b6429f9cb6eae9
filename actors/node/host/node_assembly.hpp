#pragma once
/// The interface between the `run` subcommand and the program that a node runs.
///
/// `run` owns the parts that every node has: the data directory, the log, the HTTP server, the
/// signals and the order of startup and shutdown. A node_assembly owns the program's actors and the
/// resources that only those actors use. One implementation runs an `app`, and one runs `guard`.

#include "actors/admin/http/admin_api.hpp"
#include "runtime/live/live_node.hpp"

#include <functional>
#include <memory>

namespace understudy {

/// The program-specific parts of one node. `run` calls the functions in the order of declaration.
/// An error is one line for an operator, and ends the process before any node has started.
class node_assembly {
 public:
  /// Releases the resources. Runs after the root supervisor has exited and before the node stops.
  virtual ~node_assembly() = default;

  /// Returns the endpoints of other nodes whose names must resolve before this node starts.
  virtual std::vector<endpoint> required_peers() const { return {}; }
  /// Opens or checks the program's own sockets. May replace the TCP links by `options.network`.
  virtual status open_sockets(live_node_options& options) = 0;
  /// Opens the resources that need the node's disk or log.
  virtual status prepare(const node_ptr& node) = 0;
  /// Spawns the actors, with the admin actor last. Returns the root supervisor.
  virtual caf::actor start(caf::actor_system& system, const starting_node_ptr& node) = 0;
  /// Creates the handlers for the node's admin address.
  virtual std::shared_ptr<admin_api> make_api(const node_ptr& node) = 0;
  /// Returns the number of threads that serve the admin address.
  virtual unsigned http_threads() const { return 1; }
  /// Returns the number of workers that the node adds to CAF's scheduler. Called first.
  virtual unsigned threads() const { return 0; }
};

using assembly_factory = std::function<std::unique_ptr<node_assembly>(const node_config&)>;

}  // namespace understudy

#pragma once
/// One cluster node with the production (live) implementations of the clock, disk, network and
/// other I/O interfaces. Owns the node's context and shuts down the node's resources in the correct
/// order.

#include <understudy/config.hpp>
#include <understudy/error.hpp>

#include "runtime/live/live_system.hpp"
#include "runtime/live/memory/runaway_rules.hpp"
#include "runtime/live/net/links/local_network.hpp"
#include "runtime/live/output/live_log_sink.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/settings/start_plan.hpp"

#include <caf/actor.hpp>

#include <memory>
#include <thread>
#include <vector>

namespace understudy {

class io_thread;
class live_disk;
class live_executor;
class live_busy_heartbeat;

struct live_node_options {
  /// Connects nodes that run in the same process, without sockets. If null, the node uses `network`
  /// or TCP links.
  std::shared_ptr<local_network> local;
  /// A custom network that replaces the TCP links. Ignored if `local` is set. If both are null, the
  /// node uses TCP links.
  std::shared_ptr<understudy::network> network;
  /// The log sink. If null, the node logs to stderr and stdout as configured by `style`.
  std::shared_ptr<log_sink> log;
  log_style style;
  /// The node's memory limit. If null, the node has no limit.
  std::shared_ptr<memory_limit> memory;
  memory_gauge process_memory;                       ///< See stall_detector.hpp.
  std::function<void(const std::string&)> on_stall;  ///< See stall_detector.hpp.
  bool records_crashes = true;  ///< If false, the node installs no signal handlers.
  unsigned threads = 1;         ///< For parallel handlers, including the event loop.
  start_plan plan;              ///< How the node has chosen its settings.
};

class live_node {
 public:
  ~live_node();
  live_node(const live_node&) = delete;
  live_node& operator=(const live_node&) = delete;

  const node_ptr& node() const { return node_; }
  /// Returns the same context, for the program that starts on the node.
  const starting_node_ptr& starting_node() const { return starting_node_; }

  /// Closes the connections, finishes the executor's work items, and releases the listen address
  /// and the data directory. Call stop() or the destructor from outside the event loop. The node's
  /// root actor must have terminated, because no actor may use the node's disk, network or executor
  /// afterwards.
  void stop();

 private:
  friend result<std::unique_ptr<live_node>> make_live_node(live_system&, const cluster_config&,
                                                           const node_config&, live_node_options);
  explicit live_node(live_system& system);
  status connect(node_context& context, const cluster_config& cluster,
                 const node_config& self_config, const live_node_options& options);
  status follow_settings(node_context& context, const cluster_config& cluster,
                         const start_plan& plan);
  void start_watchdog();
  status start_links(const cluster_config& cluster, const node_config& self_config);

  live_system& system_;
  const starting_node_ptr starting_node_ = std::make_shared<node_context>();
  const node_ptr node_ = starting_node_;
  std::shared_ptr<local_network> local_;
  std::shared_ptr<live_executor> executor_;
  std::shared_ptr<live_disk> disk_;
  std::shared_ptr<live_busy_heartbeat> heartbeat_;
  caf::actor links_;
  std::unique_ptr<io_thread> io_;
  std::jthread certificate_reloader_;
  std::jthread users_reloader_;
  std::jthread watchdog_;
};

/// Creates a node: locks the data directory, binds the node's address and starts the link broker
/// (the actor that owns the TCP connections to other nodes), but no other actor. Fails with a
/// one-line message for the operator if the certificate files are invalid, if the address is in
/// use, or if the data directory is in use, is not writable or belongs to another node.
result<std::unique_ptr<live_node>> make_live_node(live_system& system,
                                                  const cluster_config& cluster,
                                                  const node_config& self_config,
                                                  live_node_options options = {});

}  // namespace understudy

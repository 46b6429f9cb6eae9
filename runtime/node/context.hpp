#pragma once
/// The context that all actors of a node share: the node's identity, the cluster view, and the
/// ports (the interfaces to clock, disk, network and other I/O).
///
/// Each start of a node creates a new context, which the node's program completes before it spawns
/// an actor. The context is then immutable, except for members that synchronize internally.

#include <understudy/authenticate.hpp>
#include <understudy/node_info.hpp>

#include "runtime/caf/systems.hpp"
#include "runtime/core/config/timing.hpp"
#include "runtime/node/actor_registry.hpp"
#include "runtime/node/cluster/address_table.hpp"
#include "runtime/node/cluster/backlog_table.hpp"
#include "runtime/node/cluster/cluster_identity.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/distrusted_addresses.hpp"
#include "runtime/node/cluster/instance_table.hpp"
#include "runtime/node/cluster/link_table.hpp"
#include "runtime/node/cluster/speed_table.hpp"
#include "runtime/node/findings/notice_board.hpp"
#include "runtime/node/findings/request_failures.hpp"
#include "runtime/node/inspection.hpp"
#include "runtime/node/key_checks.hpp"
#include "runtime/node/leader_table.hpp"
#include "runtime/node/program.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/node/wall_clocks.hpp"
#include "runtime/ports/ports.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

class certificate_store;
class crash_ledger;
class disk_limit;
class memory_limit;
class node_settings;
class passed_logins;
class request_scheduler;
class telemetry;
class user_directory;
namespace entities {
class entity_host;
}

/// Returns the entity_host of a node that runs no `app`.
std::shared_ptr<entities::entity_host> make_empty_entity_host();

/// Holds a node's request_scheduler, which the first request_queue creates.
using scheduler_holder = std::shared_ptr<request_scheduler>;

/// The names of those parts of a node's `app` that the runtime reports on.
struct program_parts {
  std::vector<std::string> plain_actors;
  std::vector<const char*> periodic_tasks;  ///< See service::periodic_task::label.
};

/// The tables in which a node's actors record what they learn about the cluster.
struct node_observations {
  leader_table leaders;           ///< The leader of each partition, as far as this node knows.
  link_table links;               ///< The cut links between running nodes. Only for the event loop.
  speed_table speeds;             ///< The round trips and sync times of the nodes.
  address_table address_reports;  ///< The fitness for virtual addresses. Only for the event loop.
  backlog_table backlogs;         ///< The services whose backlogs are full.
  request_failures failures;  ///< The recent failures of the requests that entered at this node.
  wall_clocks clocks;         ///< The estimates of the other nodes' wall clocks.
  instance_table instances;   ///< The instances of the actors that run on each node.
  /// True while this node is stopping, or has not caught up since its start. Only for the event
  /// loop.
  bool is_restarting = false;
  /// When another node was last down, or said that it is restarting. Only for the event loop.
  time_point peer_away_at;
  /// True while this node and a majority of the metadata group hear each other.
  std::atomic<bool> has_majority{false};
  /// The addresses in the view that may belong to the cluster from which this node was copied.
  std::shared_ptr<distrusted_addresses> distrusted = std::make_shared<distrusted_addresses>();
};

/// Sends the clients to other nodes before this node goes away. A node that is stopping or leaving
/// still serves, but is unready, and closes each HTTP connection after the response.
struct node_departure {
  /// The time that a load balancer gets to notice that the node is unready.
  static constexpr std::chrono::seconds notice_time{5};

  bool gives_notice = false;            ///< True with the option `--stop-wait`.
  std::atomic<bool> is_leaving{false};  ///< True if `gives_notice`, and the node is being removed.
  duration actors_drain_timeout{};      ///< How much the program's plain actors may delay a stop.
  std::atomic<std::int64_t> stopping_since_ms{0};  ///< The cluster time of the stop request, or 0.

  /// Returns true if the clients should use other nodes.
  bool has_begun() const { return is_leaving || stopping_since_ms != 0; }
};

/// Decides which nodes and clients may connect, and what they may do.
struct node_access {
  /// The node's current TLS certificates. Present only if uses_tls().
  std::shared_ptr<const certificate_store> certificates;
  /// The users that may log in, and the rights of anonymous clients.
  std::shared_ptr<user_directory> users;
  /// The shared settings that are in effect. Null if the node has no cluster file, as in `guard`.
  std::shared_ptr<node_settings> settings;
  /// The program's app::authenticate. May be empty.
  authenticate_hook authenticate = {};
  /// The credentials that `authenticate` has accepted. Null without that hook.
  std::shared_ptr<passed_logins> passed = {};

  /// Returns true if the node's connections use TLS, which they never do in a simulation.
  bool uses_tls() const { return certificates != nullptr; }
};

/// The identity, configuration and shared services of one running node.
struct node_context final : node_info {
  /// Creates a context without limits, logins and exported telemetry.
  node_context();

  std::string cluster;  ///< The name of the cluster.
  std::string machine;  ///< From the variable UNDERSTUDY_MACHINE, or empty. Only for reports.
  std::string accepted_schema_change;  ///< The option `--accept-schema-change`, or empty.
  std::uint64_t incarnation = 0;       ///< Differs for each start of the node, and is then never 0.
  understudy::timing timing;           ///< The heartbeat intervals and timeouts.
  understudy::ports ports;             ///< The node's interfaces to time, randomness and I/O.
  node_access access;                  ///< The certificates, users and shared settings.
  /// Holds the current cluster view.
  std::shared_ptr<view_cell> views = std::make_shared<view_cell>();
  /// The node's Prometheus metrics.
  std::shared_ptr<understudy::metrics> metrics = std::make_shared<understudy::metrics>();
  /// Maps the destination keys of incoming frames (serialized messages) to this node's actors.
  std::shared_ptr<actor_registry> registry = std::make_shared<actor_registry>();
  /// The conditions that the node's actors add to its status.
  std::shared_ptr<notice_board> notices = std::make_shared<notice_board>();
  /// What this node has learned about the cluster.
  std::shared_ptr<node_observations> observed = std::make_shared<node_observations>();
  /// Whether the node is about to go away.
  std::shared_ptr<node_departure> departure = std::make_shared<node_departure>();
  /// The cluster id, which distinguishes clusters that have the same name.
  std::shared_ptr<cluster_identity> identity = std::make_shared<cluster_identity>();
  std::shared_ptr<memory_limit> memory;    ///< The node's memory use and limit.
  std::shared_ptr<disk_limit> disk_space;  ///< The node's disk space and reserve.
  std::shared_ptr<crash_ledger> crashes;   ///< The work that has crashed any node.
  /// Whether the program's partition_by() fits the stored keys.
  std::shared_ptr<understudy::key_checks> key_checks = std::make_shared<understudy::key_checks>();
  /// Records the node's requests and events for the metrics and the dashboard.
  std::shared_ptr<understudy::telemetry> telemetry;
  /// The program's entities, effects, plain actors and tracer on this node.
  std::shared_ptr<entities::entity_host> entity_host = make_empty_entity_host();
  std::optional<program_parts> program;  ///< Empty on a node that runs no `app`.
  /// Shares the event loop among the client requests of all replicas. Only for the event loop.
  std::shared_ptr<scheduler_holder> scheduler = std::make_shared<scheduler_holder>();

  std::string name_of(node_id node) const override;
  std::vector<std::string> node_names() const override;
  /// With an even number of clocks, returns this node's own time, clamped to the range between the
  /// two middle readings.
  std::int64_t cluster_time_ms() const override;
  random_source& random() const override { return *ports.random; }

  /// Returns true in a simulation, which can afford to check the application for mistakes.
  bool is_simulated() const { return ports.inspector != nullptr; }
  /// Returns the current cluster view.
  view_ptr view() const { return views->current(); }
  /// Returns the nodes of the current view, including this node, sorted by name.
  std::vector<peer> nodes() const { return view()->nodes; }
  /// Returns true if `node` is in the current view.
  bool has_node(node_id node) const;
  /// Returns the latest time that the wall clocks of a majority of all nodes have reached, in
  /// milliseconds since the Unix epoch. Returns nullopt while fewer clocks than a majority are
  /// known. Use this time for decisions that destroy data.
  std::optional<std::int64_t> majority_time_ms() const;
  /// Returns how many milliseconds the wall clock of `node`, which may be this node, is ahead of
  /// the median of the other clocks. A negative result means that the clock is behind. Returns 0 if
  /// the clock of `node` is unknown or no other clock is known.
  std::int64_t clock_offset_ms(node_id node) const;

  /// Counts an exception other than `rejected` that has escaped from `handler`. Logs only some,
  /// because a client may trigger the bug with every request. `handler` becomes the label of a
  /// metric, and so must not come from a client. Thread-safe.
  void report_handler_error(const std::string& handler, const std::string& cause) const;

  /// @internal Lets the simulator check that `size()` returns to 0 once the node is at rest, for as
  ///   long as the caller keeps the result. Returns null in a live node.
  [[nodiscard]] backlog_registration inspect_backlog(std::string_view what,
                                                     std::function<std::size_t()> size) const;

  /// Sends `f` to an actor on node `to`, without a delivery guarantee. A frame for this node is
  /// delivered directly, without copying.
  /// @returns errc::none if the frame was queued, errc::overloaded if the frame is too large or the
  ///   send queue is full, and errc::unreachable if there is no connection or no such local actor.
  errc send(node_id to, const frame& f) const;
};

/// Returns the context behind `node`. No other class derives from node_info.
inline const node_context& context_of(const node_info& node) {
  return static_cast<const node_context&>(node);
}

}  // namespace understudy

#pragma once
/// What all actors of a node share: its identity, its ports, the other nodes. Made anew at each
/// start of the node. Immutable, except for parts that have locks of their own.

#include "messages/ids.hpp"
#include "runtime/caf/systems.hpp"
#include "runtime/cluster/cluster_identity.hpp"
#include "runtime/metrics.hpp"
#include "runtime/node/actor_registry.hpp"
#include "runtime/node/inspection.hpp"
#include "runtime/node/timing.hpp"
#include "runtime/node/wall_clocks.hpp"
#include "runtime/ports/busy_heartbeat.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/ports/executor.hpp"
#include "runtime/ports/log_sink.hpp"
#include "runtime/ports/network.hpp"
#include "runtime/ports/random.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy {

struct ports {
  std::shared_ptr<understudy::clock> clock;
  std::shared_ptr<random_source> random;
  std::shared_ptr<understudy::disk> disk;
  std::shared_ptr<understudy::executor> executor;
  std::shared_ptr<understudy::network> network;
  std::shared_ptr<log_sink> log;
  std::shared_ptr<understudy::busy_heartbeat> busy_heartbeat =
      std::make_shared<understudy::busy_heartbeat>();
};

struct peer {
  node_id id;
  std::string name;
};

struct node_context {
  std::string cluster;
  std::string name;
  node_id id;
  std::uint64_t incarnation = 0;  ///< new at each start, never 0
  std::vector<peer> nodes;        ///< every node of the cluster, this one too, sorted by name
  understudy::timing timing;
  understudy::ports ports;
  std::shared_ptr<understudy::metrics> metrics;
  std::shared_ptr<understudy::actor_registry> registry;
  std::shared_ptr<wall_clocks> clocks = std::make_shared<wall_clocks>();  ///< all nodes'
  std::shared_ptr<understudy::replica_inspector> inspector;  ///< null: nobody looks (live)
  std::shared_ptr<cluster_identity> identity = std::make_shared<cluster_identity>();
  /// Where this node's actors run: the loop thread of the live family, so that a request
  /// crosses no thread between its socket and its role. Null: CAF's scheduler (simulation).
  actor_loop* loop = nullptr;

  /// A member's name, or its number in hexadecimal when it is no member.
  std::string name_of(node_id node) const;
  bool has_node(node_id node) const;
  /// Milliseconds since 1970, by this node's wall clock, unless most nodes' disagree. May jump.
  std::int64_t cluster_time_ms() const;
  /// How far the wall clock of a node, or of this one, is ahead of the others'; negative: behind.
  std::int64_t clock_offset_ms(node_id node) const;

  /// Sends a frame to an actor of any node; this node's get the pointer.
  errc send(node_id to, const frame& f) const;
};

using node_ptr = std::shared_ptr<const node_context>;

}  // namespace understudy

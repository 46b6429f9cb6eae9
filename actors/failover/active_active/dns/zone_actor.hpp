#pragma once
/// The actor that keeps a DNS zone up to date, so that answers contain only healthy backends.
///
/// Each node runs one zone actor, registered under zone_actor_key(). The actor owns a health
/// checker, which probes the backends and reports each change in a check_changed message. The actor
/// sends these results to the zone actors of the other nodes in HealthReport frames. A health_table
/// combines the results of all nodes by majority vote. A report expires after the heartbeat
/// timeout, so the actor sends a report on every change and also several times per timeout.
///
/// When the healthy backends or the name servers change, the actor publishes a new answer table to
/// the DNS responders. The responders fail all queries until the first table exists. The
/// actor publishes the first table once every backend has a local or remote check result, or at the
/// latest after the longest check timeout plus one heartbeat interval. Until then, the node is not
/// ready. A dead backend never makes the node unready, because all name servers would drop out
/// together, and with them the zone's other names.

#include <understudy/config.hpp>

#include "actors/failover/active_active/dns/answer_table.hpp"
#include "actors/failover/active_active/dns/health_table.hpp"
#include "actors/health_checker/health_checker.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy::dns {

struct backend_info {
  std::string name;
  bool healthy = true;  ///< The result of the majority vote of all nodes.
  check_state local_state = check_state::unknown;  ///< The result of this node's own health check.
  health_votes votes;
  /// The error of the failed health check, if this node sees the backend as down.
  std::string reason;
  std::vector<std::string> serves = {};  ///< The balanced_names() that list the backend.
  bool fails_open = false;               ///< True with all_down_policy::answer_all.
};

/// The backend states that the status API reports. Thread-safe: the zone actor writes the table and
/// the HTTP threads read the table.
class backend_table {
 public:
  std::vector<backend_info> snapshot() const {
    const std::lock_guard lock{mutex_};
    return backends_;
  }
  void put(std::vector<backend_info> backends) {
    const std::lock_guard lock{mutex_};
    backends_ = std::move(backends);
  }

 private:
  mutable std::mutex mutex_;
  std::vector<backend_info> backends_;
};

struct zone_actor_setup {
  dns::zone zone;
  /// One health check per backend, in the order of the zone's backends.
  std::vector<check_target> targets;
  std::shared_ptr<understudy::prober> prober;
  std::shared_ptr<answer_table_holder> answers;
  std::shared_ptr<backend_table> table;
  std::shared_ptr<void> responders;  ///< Keeps the DNS responders alive until the zone actor exits.
  /// See zone_server_options::name_server_of.
  std::function<std::optional<name_server>(const node_config&)> name_server_of = {};
};

actor_key zone_actor_key();

caf::actor spawn_zone_actor(caf::actor_system& system, node_ptr node, zone_actor_setup setup);

}  // namespace understudy::dns

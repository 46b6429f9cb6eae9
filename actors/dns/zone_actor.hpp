#pragma once
/// Keeps the answers of a zone: only backends that live are in them.
///
/// An actor per node, listed under zone_keeper_key(). Owns a checker and this node's view of the
/// backends. Takes check_changed from its checker and CheckView frames from the other nodes'
/// keepers; sends its own view to them on every change and, so that silence means something,
/// several times per heartbeat_silence_max, after which a view is stale. When the set of the living
/// changes it makes a new table of answers and puts it where the responder looks. Writes an event
/// for people. Before the first table the responder fails every query: it comes with the first
/// results of all own checks, or with another node's view, at the latest after the longest timeout.

#include "actors/dns/health_view.hpp"
#include "actors/node/health/health_checker.hpp"
#include "runtime/dns/answer_table.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace understudy::dns {

struct backend_info {
  std::string name;
  bool healthy = true;  ///< it stands in the answers, as far as it goes by health
  check_state local_state = check_state::unknown;  ///< what this node's checks say
  health_votes votes;
  std::string reason;  ///< the result that turned the own state down
};

/// What a node knows of its backends, for the status page. Thread-safe: the zone keeper writes,
/// HTTP threads read.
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
  std::vector<check_target> targets;  ///< one per backend of the zone, in its order
  std::shared_ptr<understudy::prober> prober;
  std::shared_ptr<answer_table_holder> answers;
  std::shared_ptr<backend_table> table;
  std::shared_ptr<void> responders;  ///< lives as long as the keeper: the responder
};

actor_key zone_actor_key();

caf::actor spawn_zone_actor(caf::actor_system& system, node_ptr node, zone_actor_setup setup);

}  // namespace understudy::dns

#pragma once
/// Counts the replicas that could take part in a quorum, so that the coordinator can reject a
/// request before executing it. Pure: no actor, no clock. All counts include the local replica.
///
/// A replica that has just become unavailable, or is just starting, is still expected for a grace
/// period. Requests wait during that period, so a restart or a short outage causes no errors.

#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <vector>

namespace understudy::leaderless {

class quorum_availability {
 public:
  explicit quorum_availability(duration grace) : grace_(grace) {}

  /// Adopts the state of the peers. `is_suspected` is the opinion of the heartbeat monitor.
  void update(const multi_writer::replication_progress& progress,
              const std::function<bool(node_id)>& is_suspected, time_point now);
  /// Restarts the grace period of the reachable peers. Call when the local replica starts to serve.
  void restart_grace(time_point now);

  /// Returns the number of reachable replicas that accept requests.
  std::size_t available() const;
  /// Returns available() plus the number of replicas in their grace period.
  std::size_t expected(time_point now) const;
  /// Returns the rejection for a request that needs `needed` replicas, of which `reached` count.
  rejection too_few(std::size_t needed, std::size_t reached) const;
  /// Returns the reason why `copies` replicas cannot store a write, or nullopt if they can. A full
  /// disk keeps a reserve for writes that only delete records.
  std::optional<rejection> check_write(std::size_t copies, bool only_deletes) const;

 private:
  struct peer_availability {
    node_id node = {};
    bool reachable = false;
    bool available = false;
    bool disk_full = false;
    bool reserve_exhausted = false;
    std::optional<time_point> changed_at = {};
  };
  std::size_t count_available_without(bool peer_availability::*problem) const;

  duration grace_;
  std::vector<peer_availability> peers_;  ///< In the order of replication_progress::peers.
};

}  // namespace understudy::leaderless

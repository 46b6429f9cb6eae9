#pragma once
/// Combines the health check results of several nodes by majority vote. Performs no I/O.
///
/// A target is a backend that the nodes check. The nodes that have a current result for a target
/// vote, including the local node. The target is down if more than half of these nodes report it as
/// down. A tie counts as up, so one faulty checker cannot remove a target that another node
/// reaches. An isolated node uses only the local results. A peer's report expires `ttl` after
/// arrival. Reordered and duplicate reports are ignored.

#include "messages/ids.hpp"
#include "runtime/health_checks/health_check.hpp"
#include "runtime/ports/clock.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace understudy::dns {

using check_states = std::vector<check_state>;  ///< One state per target, in configuration order.

struct health_votes {
  std::size_t up = 0;
  std::size_t down = 0;

  bool has_votes() const { return up + down > 0; }
  bool is_healthy() const { return down <= up; }  ///< A tie, or no votes at all, counts as healthy.
};

class health_table {
 public:
  health_table(std::size_t targets, duration ttl)
      : local_(targets, check_state::unknown), ttl_(ttl) {}

  void set_local(std::size_t target, check_state state) { local_[target] = state; }
  const check_states& local() const { return local_; }

  struct view_version {
    /// Identifies one start of the sending process. Incarnations are not ordered.
    std::uint64_t incarnation = 0;
    /// Increases with each health report that the sending process sends after its start.
    std::uint64_t sequence = 0;
  };
  /// Stores the report of a peer. Returns false, and changes nothing, if the report is stale or a
  /// duplicate.
  bool merge(node_id from, view_version version, check_states states, time_point now);
  /// Erases the peer reports that have reached the TTL. Returns true if a report was erased.
  bool expire(time_point now);

  /// Returns the votes for each target, in configuration order.
  std::vector<health_votes> count_votes() const;

 private:
  struct tracked_peer {
    check_states states;
    time_point received_at;
  };
  check_states local_;
  duration ttl_;
  std::map<node_id, tracked_peer> peers_;
  struct peer_history {
    view_version newest;
    /// The ids of the peer's earlier process starts, seen before the start in `newest`.
    std::set<std::uint64_t> past_incarnations;
  };
  /// The report versions seen from each peer. Kept even after the peer's health report expires.
  std::map<node_id, peer_history> history_;
};

}  // namespace understudy::dns

#pragma once
/// What several nodes see of the same targets, and what follows from it. Pure.
///
/// A target is down when more than half of the nodes with a fresh view of it say so, this node
/// included. A node alone goes by its own checks. If two nodes disagree, the target stays. So one
/// broken checker takes nothing away. A view is fresh for `fresh_for` after it was heard. What
/// arrives late or twice changes nothing.

#include "messages/ids.hpp"
#include "runtime/cluster/health_check.hpp"
#include "runtime/ports/clock.hpp"

#include <map>
#include <set>
#include <string>
#include <vector>

namespace understudy::dns {

using check_states = std::vector<check_state>;  ///< one per target, in the configuration's order

struct health_votes {
  std::size_t up = 0;
  std::size_t down = 0;

  bool has_votes() const { return up + down > 0; }
  bool is_healthy() const { return down <= up; }  ///< what nobody knows lives
};

class health_view {
 public:
  health_view(std::size_t targets, duration ttl)
      : local_(targets, check_state::unknown), ttl_(ttl) {}

  void set_local(std::size_t target, check_state state) { local_[target] = state; }
  const check_states& local() const { return local_; }

  struct view_version {
    std::uint64_t incarnation = 0;  ///< another after each start; which is newer it does not tell
    std::uint64_t sequence = 0;     ///< grows within an incarnation
  };
  /// Takes another node's view. False: it is not newer than the one that is known.
  bool merge(node_id from, view_version version, check_states states, time_point now);
  /// Forgets views that are no longer fresh. True: there were some.
  bool expire(time_point now);

  std::vector<health_votes> count_votes() const;

 private:
  struct peer_view {
    check_states states;
    time_point received_at;
  };
  check_states local_;
  duration ttl_;
  std::map<node_id, peer_view> peers_;
  struct peer_history {
    view_version newest;
    std::set<std::uint64_t> past_incarnations;  ///< incarnations before it
  };
  std::map<node_id, peer_history> history_;  ///< kept when a view expires
};

}  // namespace understudy::dns

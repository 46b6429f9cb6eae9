#pragma once
/// Lists the nodes (targets) to which a router, the client-side load balancer, can send requests,
/// and chooses a target for each request. The table sends no messages, and the caller passes in
/// time and randomness.
///
/// For each target, the table owns the session, the in-flight requests, the health and the draining
/// flag, which says that the target is shutting down. Two limits keep the router from avoiding too
/// many targets. The ejection limit bounds how many targets are avoided because of failed requests.
/// The panic threshold makes the router ignore health (panic mode) when too few targets are
/// healthy. Both limits count only the targets that have had a session. A target without a session
/// is never chosen. The other targets are chosen in this order:
///
/// 1. Healthy targets, unless the router is in panic mode.
/// 2. All targets that are not draining.
/// 3. Draining targets.
///
/// A target keeps its index when nodes join or leave. The entry of a removed node stays in the
/// table, without a session, until a new node reuses the entry.

#include "actors/failover/active_active/router/balancing.hpp"
#include "actors/failover/active_active/router/health.hpp"
#include "messages/ids.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/random.hpp"

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The router's state for one target node.
struct target {
  node_id node;
  std::string name;
  target_health health;
  /// The router's session with this node. Without one, no request can be sent.
  session_id session;
  std::uint64_t session_nonce = 0;     ///< The nonce of the pending OpenSession request, or 0.
  std::uint64_t last_check_nonce = 0;  ///< The nonce of the newest health check. Nonces count up.
  /// The value of `last_check_nonce` when the session opened.
  std::uint64_t check_nonce_at_open = 0;
  bool ever_connected = false;  ///< True if the target has ever had a session.
  bool draining = false;        ///< True if the target has announced its shutdown.
  /// The sequence number of the next attempt. The numbers keep increasing across sessions.
  request_sequence next_sequence{1};
  /// The attempts that await a reply from this node. Maps each attempt's sequence number to the id
  /// that `router::submit` returned for the request.
  std::map<request_sequence, request_sequence> in_flight;
  /// The node's membership in the cluster view, or nullopt if the node has left the cluster.
  std::optional<node_membership> membership = node_membership::active;

  bool is_removed() const { return !membership; }
  /// Returns true if the node is shutting down, or if an operator is draining the node.
  bool is_draining() const { return draining || membership != node_membership::active; }
  /// Returns the lowest sequence number for which the router may still need a reply.
  request_sequence first_open() const {
    return in_flight.empty() ? next_sequence : in_flight.begin()->first;
  }
};

class target_table {
 public:
  using exclusion_filter = std::function<bool(std::size_t target)>;

  /// The maximum number of in-flight requests per target. A target at the limit is not chosen.
  static constexpr std::size_t in_flight_max = 10'000;

  explicit target_table(const std::vector<peer>& nodes);
  target_table(const target_table&) = delete;

  /// Makes `nodes` the targets. Returns the indexes of the targets that this call has removed.
  std::vector<std::size_t> set_nodes(const std::vector<peer>& nodes);

  std::size_t size() const { return targets_.size(); }
  target& operator[](std::size_t index) { return targets_[index]; }
  std::optional<std::size_t> find(node_id node) const;

  enum class tier : unsigned char { healthy, any };

  /// Returns the index of the target for a request, or nullopt if no target is eligible.
  /// With `tier::healthy`, only healthy targets are
  /// eligible.
  std::optional<std::size_t> choose(time_point now, random_source& random,
                                    const exclusion_filter& is_excluded = {},
                                    tier lowest_tier = tier::any);

  /// Records a failed request at the node `index`. Returns true if the router now ejects
  /// (temporarily stops using) the node.
  bool record_failure(std::size_t index, time_point now);

  std::size_t healthy_count(time_point now) const;

 private:
  void add(const peer& node);
  bool is_healthy(const target& t, time_point now) const;
  void collect_candidates(time_point now, const exclusion_filter& is_excluded, bool healthy_only,
                          bool draining);

  std::vector<target> targets_;
  std::vector<target_load> candidates_;  ///< A buffer that choose() reuses.
};

}  // namespace understudy

#pragma once
/// Decides whether a node is ready for clients (GET /readyz). The module performs no I/O.
///
/// A node is ready unless it breaks one of the five rules of `readiness_rule`. The rules read the
/// conditions of the node's replicas (actors/replication/replica/condition.hpp), and are the same
/// for every pattern. An election does not make a node unready, because the load balancer would
/// otherwise drop all survivors of a failure.

#include "actors/admin/status/admin_actor.hpp"
#include "actors/replication/replica/condition.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// In the order of "When a node is ready" in docs/reference/upgrades.md.
enum class readiness_rule {
  node_works,      ///< The node has its cluster and its users, and its disk responds.
  votes_current,   ///< Each replica that may vote has caught up.
  accepts,         ///< No partition refuses the node's requests.
  reaches_quorum,  ///< The links carry these requests to an executor, and from there to a quorum.
  gets_responses,  ///< The writes through the node get responses.
};

struct unreadiness {
  readiness_rule rule;
  std::string reason;
  std::string service = {};  ///< Empty if the rule is about the whole node.
  std::uint32_t partition = 0;
  replica_condition condition = {};  ///< The condition of that partition on the node.
};

/// Returns a rule that `node` breaks, or nullopt if the node is ready.
std::optional<unreadiness> find_unreadiness(const node_context& node, const node_snapshot& snapshot,
                                            const std::vector<reported_service>& services);

/// Like find_unreadiness(), but applies only the rules about the partitions of `services`.
std::optional<unreadiness> find_unready_partition(const node_snapshot& snapshot,
                                                  const std::vector<reported_service>& services);

/// Returns the reason of find_unreadiness(), or an empty string if the node is ready.
std::string unready_reason(const node_context& node, const node_snapshot& snapshot,
                           const std::vector<reported_service>& services);

/// Returns true if the node waits for its replica of the metadata group, so that a rolling restart
/// keeps the group's majority. Requests do not depend on that group, so the node waits only while
/// the group can bring the replica up to date.
bool awaits_metadata(const node_snapshot& snapshot, const timing& timeouts);

/// Returns true if the node breaks readiness_rule::votes_current, so that no other may restart.
bool delays_any_quorum(const node_snapshot& snapshot, const timing& timeouts);

/// Returns why the metadata group cannot commit, as far as the node knows, or nullopt.
std::optional<std::string> metadata_problem(const node_snapshot& snapshot);

/// Returns a warning while the node is a granter that has yet to ask the other granters who holds a
/// lease, or nullopt. Such a node is ready, because a dead granter can prolong the wait.
std::optional<std::string> lease_warning(const node_snapshot& snapshot);

}  // namespace understudy

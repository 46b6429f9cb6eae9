#pragma once
/// Determines the current leader from the status reports of the nodes.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace understudy::compare {

/// A node's role and the current leader, as reported by the node.
struct role_report {
  std::string role;
  /// The index of the leader, or nullopt if the node knows no leader.
  std::optional<std::size_t> leader;
  std::uint64_t epoch = 0;  ///< The epoch of `leader`. A higher epoch is newer.
};

class leader_tracker {
 public:
  explicit leader_tracker(std::size_t nodes) : reports_(nodes) {}

  void update(std::size_t node, const role_report& report) { reports_[node] = report; }
  /// Discards the role and the leader that `node` last reported. Called when the node is down or
  /// paused.
  void mark_unreachable(std::size_t node) { reports_[node] = {}; }

  /// Returns the index of the leader with the highest epoch among the status
  /// reports of all nodes. Returns 0 if no node has reported a leader.
  std::size_t latest_leader() const {
    const role_report* found = nullptr;
    for (const auto& each : reports_)
      if (each.leader && (found == nullptr || found->epoch < each.epoch)) found = &each;
    return found == nullptr ? 0 : *found->leader;
  }
  /// Returns the leader that `node` reported, or latest_leader() if `node` reported no leader.
  /// Clients in the same rack as `node` send their requests to the returned node.
  std::size_t leader_known_to(std::size_t node) const {
    return reports_[node].leader.value_or(latest_leader());
  }
  /// Returns true if every node has reported a role.
  bool all_reported() const {
    return std::ranges::none_of(reports_, [](const auto& each) { return each.role.empty(); });
  }

 private:
  std::vector<role_report> reports_;
};

}  // namespace understudy::compare

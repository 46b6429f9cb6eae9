#pragma once
/// Who leads, as the nodes of a system under test say. Pure.

#include "apps/lab/compare/real/system_under_test.hpp"

#include <algorithm>
#include <cstddef>
#include <vector>

namespace understudy::compare {

class leader_tracker {
 public:
  explicit leader_tracker(std::size_t nodes) : reports_(nodes) {}

  void update(std::size_t node, const role_report& report) { reports_[node] = report; }
  /// It is down or hangs: nobody asks it any more.
  void mark_unreachable(std::size_t node) { reports_[node] = {}; }

  /// By the newest epoch that any node knows; node 0 before anybody knows one.
  std::size_t latest_leader() const {
    const role_report* found = nullptr;
    for (const auto& each : reports_)
      if (each.leader && (found == nullptr || found->epoch < each.epoch)) found = &each;
    return found == nullptr ? 0 : *found->leader;
  }
  /// What clients beside that node go by: what it says itself; if it says nothing, newest().
  std::size_t leader_known_to(std::size_t node) const {
    return reports_[node].leader.value_or(latest_leader());
  }
  /// Whether every node says something.
  bool all_reported() const {
    return std::ranges::none_of(reports_, [](const auto& each) { return each.role.empty(); });
  }

 private:
  std::vector<role_report> reports_;
};

}  // namespace understudy::compare

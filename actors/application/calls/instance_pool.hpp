#pragma once
/// The instances of one actor that runs on each node, as the receivers of one node's calls to any
/// instance. Lives inside outgoing_calls, and sends nothing.
///
/// The pool feeds the rules of actors/failover/active_active/balancer with what the node knows, and
/// publishes the result for the status. It needs no health checks of its own: the instances
/// announce their state, and the heartbeats tell which nodes run and which of them hear this node.
/// A node whose handler never returns keeps sending busy heartbeats, and so keeps its calls.

#include "actors/application/calls/actor_locator.hpp"
#include "actors/failover/active_active/balancer/retry_budget.hpp"
#include "actors/failover/active_active/balancer/retry_rules.hpp"
#include "actors/failover/active_active/balancer/targets.hpp"
#include "runtime/node/context.hpp"

#include <set>
#include <string>

namespace understudy {

class instance_pool {
 public:
  /// All references must outlive the pool. `suspected` holds the nodes that seem to have failed.
  instance_pool(const node_context& node, std::string actor, const actor_locator& instances,
                const std::set<node_id>& suspected);

  /// Derives the state of each instance. Call after each change of the locations or suspicions.
  void refresh(time_point now);
  /// Refreshes the pool. If a call has asked for an instance since the last tick, adds the nodes
  /// without a running instance to `wanted`, because their announcement may have been lost.
  void tick(time_point now, std::set<node_id>& wanted);

  /// Counts a new call toward the retry budget.
  void add_call(time_point now);
  /// Returns the instance for the next attempt of `call`, or null if the call must wait.
  const actor_location* choose(spread_call& call, time_point now);
  /// Records that an attempt of `call` starts at the chosen instance `at`.
  load_ticket start_attempt(spread_call& call, node_id at, time_point now);
  /// Returns true if an instance runs that has not refused `call`.
  bool has_candidate(const spread_call& call, time_point now);

  /// Returns false if the retry budget allows no further attempt now.
  bool try_take_retry_token(time_point now) { return budget_.try_withdraw(now); }

  /// Records the outcome of an attempt at the node `at`. Failures may eject the instance.
  void record_outcome(node_id at, const call_outcome& outcome, answer_source source,
                      time_point now);

  /// Returns true if `at` is suspected of failure, or does not hear this node.
  bool is_unreachable(node_id at);
  /// Returns true if `call` is idempotent, and is not suspected of having crashed the node `at`.
  bool may_repeat(const spread_call& call, node_id at) const;

 private:
  bool take_retry_token(const spread_call& call, time_point now);

  const node_context& node_;
  std::string actor_;
  const actor_locator& instances_;
  const std::set<node_id>& suspected_;
  target_table targets_;
  retry_budget budget_;
  view_ptr view_;  ///< The view whose nodes are the targets.
  time_point refreshed_at_ = {};
  bool is_in_demand_ = false;  ///< True if choose() has run since the last tick.
};

}  // namespace understudy

#pragma once
/// Brings one node's lease granter in line with the group's assignment, the versioned list of the
/// nodes that grant the lease. While a move changes that list, also reports the node's progress to
/// the controller.
///
/// A granter must know of the leases that were granted without it. It therefore merges the
/// promises, that is, the stored last grants, of other granters (promise_merge.hpp) in three cases:
/// - The granter joins. It asks the granters from before the move, and grants nothing until the
///   merge has ended.
/// - The granter has no promise, at the first start or after the loss of its disk. It asks the
///   current granters and, during a move, the previous granters. It grants nothing meanwhile.
/// - Another granter is removed without a replacement. The granter asks the previous granters, and
///   keeps granting. Suppose that a, b and c, out of the five granters a to e, have granted a
///   lease. If a and then b were removed without a merge, d and e would be a majority of c, d and e
///   that knows neither the lease nor its epoch.
///
/// Sends PromiseQuery and move reports once per heartbeat while work is pending. Receives
/// PromiseReply. A new version of the assignment restarts the merge.

#include "actors/failover/active_passive/leases/lease_granter.hpp"
#include "actors/failover/active_passive/leases/promise_merge.hpp"
#include "runtime/node/node_actor.hpp"

#include <optional>
#include <string>

namespace understudy::active_passive {

class granter_sync {
 public:
  /// `granter` must outlive this object. Create a new object for each version of the assignment.
  granter_sync(node_actor& host, group_ptr group, lease_granter& granter);

  /// Repeats the queries and the report. Returns false if nothing is left to do.
  bool tick();
  void handle_reply(message::PromiseReply::Reader reply, const understudy::sender& from);

 private:
  const assignment& granters() const { return granter_.granters(); }
  bool is_joining() const;
  bool is_first_merge() const;
  void start_merge();
  void send_queries();
  void finish_merge_if_possible();
  void report();
  std::string describe_wait() const;

  node_actor& host_;
  group_ptr group_;
  lease_granter& granter_;
  std::optional<rules::promise_merge> merge_;  ///< Set while the node queries other granters.
  std::uint64_t nonce_;                        ///< Tells the replies to this merge apart.
  time_point started_at_;
  /// For a removal, the promise that the granter must cover before the node reports.
  std::optional<rules::lease_grant> merged_;
  bool has_logged_wait_ = false;
};

}  // namespace understudy::active_passive

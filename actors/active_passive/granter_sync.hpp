#pragma once
/// Brings one node's lease granter in line with the group's assignment, and reports the node's part
/// of a move to the controller.
///
/// A granter merges the promises of other granters (promise_merge.hpp) in three cases:
///
/// | case                       | sources                     | grants meanwhile |
/// |----------------------------|-----------------------------|------------------------------------|
/// | the granter joins          | the previous granters       | to the holder, once sources agree |
/// | first start, or lost disk  | current and previous ones   | no | | another granter is removed |
/// the previous granters       | yes                                |
///
/// Sends PromiseQuery and move reports once per heartbeat while work is pending. Receives
/// PromiseReply. A new version of the assignment restarts the merge.

#include <understudy/actor.hpp>

#include "actors/active_passive/lease_granter.hpp"
#include "actors/active_passive/promise_merge.hpp"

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

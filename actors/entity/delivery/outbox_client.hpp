#pragma once
/// Submits the OutboxRequests of one service's relay with the right acknowledgement level, and
/// reports their events and obstacles to the operator. Lives inside the relay actor.

#include "actors/client/gateway_client.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"

#include <functional>
#include <map>
#include <string>

namespace understudy::entities {

/// When a fetch executes, if requests must wait in the scheduler.
enum class fetch_turn {
  any,
  after_results,  ///< After the earlier `finishEffect` requests. Only with one leader.
};

class outbox_client {
 public:
  using request_filler = std::function<void(message::OutboxRequest::Builder)>;
  /// Receives the reply, or null if the request was rejected or its outcome is unknown.
  using reply_handler = std::function<void(const outbox_reply*)>;

  outbox_client(node_actor& relay, const hosted_service& owner)
      : relay_(relay), owner_(owner), gateways_(relay) {}

  /// Submits a request to `partition` of the relay's own service. The reply waits for a commit with
  /// leader-follower replication, and for the service's own quorums with several writers.
  void submit(std::uint32_t partition, const request_filler& fill, reply_handler on_reply);
  /// Submits a read like submit(). With several writers, a replica shows changes before they are
  /// durable, so a write in the same batch makes the reply wait for the service's write quorum.
  void fetch(std::uint32_t partition, const request_filler& fill, reply_handler on_reply,
             fetch_turn turn = fetch_turn::any);
  /// Submits a request to a partition of any service, with explicit options.
  void submit_to(const std::string& service, std::uint32_t partition, const submit_options& options,
                 const request_filler& fill, reply_handler on_reply,
                 fetch_turn turn = fetch_turn::any);
  /// Returns the number of submitted requests that have no outcome yet.
  std::size_t pending_count() const { return pending_count_; }

  /// Logs `reason` as an event, unless it was reported recently, and shows it in the node's status
  /// until no retry has repeated it for a while. The next retry is due after `retry_delay`. The
  /// reason ends at once if a request of the kind `failed_request` succeeds. `entity` names one
  /// entity that waits for this reason.
  /// If `is_current` is set, the obstacle also ends once that function returns false.
  void report_blocked(const std::string& reason, duration retry_delay,
                      const std::string& failed_request = {}, const std::string& entity = {},
                      std::function<bool()> is_current = {});
  /// Reports `symptom` like report_blocked(), unless another obstacle already names a cause.
  void report_stuck(const std::string& symptom, std::function<bool()> is_current = {});
  /// Forgets the obstacles that were not repeated. Call once per second.
  void expire_blocked();

 private:
  struct obstacle {
    time_point until;
    std::string failed_request;  ///< The partition and the action of the request, or empty.
    std::string text;            ///< The reason with the waiting entity.
    std::function<bool()> is_current;
  };

  void forget_failures(const std::string& request);
  /// Returns the time by which an obstacle that persists has been reported again.
  time_point obstacle_expiry() const;

  node_actor& relay_;
  const hosted_service& owner_;
  gateway_client gateways_;
  std::size_t pending_count_ = 0;
  std::map<std::string, obstacle> obstacles_;  ///< By reason.
  /// Until then, a freeze or a restore explains any lack of progress. Both have their own finding.
  time_point suspended_until_{};
};

}  // namespace understudy::entities

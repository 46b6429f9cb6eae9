#pragma once
/// Helpers for the messages that replicas send to clients, shared by all replication patterns.

#include "actors/replication/replica/replica_id.hpp"
#include "messages/handlers.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/ports/clock.hpp"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

class node_actor;

/// Returns a SessionOpened frame from `replica` to `client`.
frame make_session_opened(const address& replica, const sender& client, understudy::epoch epoch,
                          std::uint64_t nonce, session_id session, std::uint64_t hlc_timestamp = 0);

/// Returns the acknowledgement mode that `batch` requests, or `default_mode` if the batch requests
/// none.
acknowledgement acknowledgement_of(message::SubmitBatch::Reader batch,
                                   acknowledgement default_mode);

/// The contents of message::LeaderChanged, which tells a local client where to send requests.
struct leader_notice {
  node_id leader = {};  ///< The node that executes requests, or none if unknown.
  understudy::epoch epoch = {};
  std::string reason = {};  ///< If there is no leader: a human-readable explanation.
  /// True if the previous leader did not crash. The client then does not suspect its pending
  /// requests of causing a crash, and may resend the requests to any number of nodes.
  bool graceful = false;
  /// Set only by a multi-writer service. With leaderless replication, `leader` is the replica that
  /// runs background work.
  std::optional<replica_routing> routing = {};
};

void send_leader_changed(node_actor& self, const address& client, const leader_notice& info);

/// Replies to every request of a SubmitBatch with the outcome `redirected`, which guarantees that
/// this attempt was not executed. Drops any other frame, which the client resends.
void redirect_batch(node_actor& self, const frame& batch, const sender& client,
                    const leader_notice& info);
void redirect_batch(node_actor& self, message::SubmitBatch::Reader submitted, const sender& client,
                    const leader_notice& info);

/// How long a replica notifies the proxy of another node after the proxy's last WatchLeader.
inline constexpr duration proxy_subscription_time = std::chrono::seconds{5};

/// The local clients and the proxies of other nodes that have subscribed to leader changes.
class leader_watchers {
 public:
  explicit leader_watchers(node_actor& self) : self_(self) {}

  /// Subscribes `client` and immediately sends the current leader `info`. Ignores remote clients
  /// other than the partition's proxies, and new clients beyond a fixed limit.
  void add(const sender& client, const leader_notice& info);
  /// Sends `info` to the subscribers, and stores the leader in the node's leader_table until the
  /// actor exits.
  void notify(const leader_notice& info);

 private:
  node_actor& self_;
  std::set<address> watchers_;
  std::map<node_id, time_point> proxies_;  ///< The end of each proxy's subscription.
  bool has_table_entry_ = false;
};

}  // namespace understudy

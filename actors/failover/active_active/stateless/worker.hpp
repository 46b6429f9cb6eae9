#pragma once
/// The actor that executes the requests of a stateless service (replication = "none").
///
/// Every node runs one worker per stateless service. Clients send requests to the router (a load
/// balancer) on their own node, and the routers balance the requests across the workers.
///
/// The worker receives and replies to OpenSession, SubmitBatch, WatchLeader (the reply always names
/// the local node), StatusRequest and HealthCheck. A request that is not idempotent executes at
/// most once. To ensure this, the worker caches the reply until the client confirms that it has the
/// reply. A restart loses the cache, so a restarted worker rejects requests in sessions from before
/// the restart. A request is rejected if the handler throws or writes a record.
///
/// On user_shutdown, the worker drains. The worker sends Draining to all recently seen routers and
/// keeps executing requests until each router has sent DrainAck, which means that no more requests
/// are in flight, or until `drain_timeout` expires. The worker then rejects the remaining requests
/// in the mailbox with reason `stopping` and exits.

#include <understudy/service.hpp>

#include "actors/replication/replica/requests/replies.hpp"
#include "actors/replication/replica/requests/reply_cache.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/telemetry/handler_timer.hpp"

#include <map>
#include <optional>
#include <set>

#include "messages/request.capnp.h"
#include "messages/routing.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

/// Spawns the worker of a stateless service. `frame_bytes` is the maximum frame size of the network
/// links.
caf::actor spawn_stateless_worker(caf::actor_system& system, const node_ptr& node,
                                  service definition, std::size_t frame_bytes = 64u << 20);

class stateless_worker final : public node_actor {
 public:
  static constexpr duration drain_timeout = std::chrono::milliseconds{500};

  stateless_worker(caf::actor_config& config, node_ptr node, service definition,
                   std::size_t frame_bytes);

  const char* name() const override { return "stateless worker"; }
  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void handle_submit_batch(const frame& batch, const understudy::sender& from);
  void execute_slice(request_slice& slice);
  /// Executes a request, or returns the cached reply if the request is a duplicate. Returns nullopt
  /// for an old duplicate whose reply the client no longer needs.
  std::optional<reply_cache::cached_reply> execute_one(session_id session,
                                                       message::Request::Reader request,
                                                       const rejection* refusal,
                                                       std::size_t batch_reply_bytes);
  reply_cache::cached_reply run_handler(message::Request::Reader request,
                                        std::size_t batch_reply_bytes);
  void handle_health_check(message::HealthCheck::Reader check, const understudy::sender& from);
  void send_status(const understudy::sender& to);

  void start_drain();
  void finish_drain();

  service service_;
  handler_timer handler_times_{node(), service_.name()};
  std::size_t frame_bytes_;
  std::size_t request_bytes_;  ///< See request_limits::bytes_max.
  reply_cache replies_;
  request_queue requests_;
  /// The time of each router's last HealthCheck.
  std::map<understudy::address, time_point> routers_;
  /// The routers that have not yet acknowledged this worker's shutdown notice (Draining).
  std::set<understudy::address> awaiting_drain_ack_;
  bool stopped_ = false;
};

}  // namespace understudy

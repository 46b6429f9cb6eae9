#pragma once
/// A client-side load balancer with retries and hedged requests. The router serves active-active
/// services (replication "none"), in which every node of the cluster view executes requests.
///
/// The router lives inside a host actor and must be used only from that actor's context. Each
/// request gets exactly one outcome: done, rejected (certainly not executed) or unknown.
///
/// An idempotent request succeeds as long as one reachable node replies in time. Any other request
/// goes to a second node only if the first node certainly did not execute the request. If the
/// router cannot tell, the outcome is unknown.
///
/// Bounds: `pending_max` requests without an outcome, and `attempts_max` attempts per request.
///
/// This class applies the retry rules of call.hpp and the retry budget to replies, timeouts and
/// failed targets. The other jobs are delegated:
///   target_table     chooses among the targets
///   target_monitor   keeps the sessions open and checks the health of the targets
///   call_dispatcher  holds the pending calls and sends their attempts
///   call_schedule    tracks when each call needs its next step
///
/// Receives ReplyBatch, and passes SessionOpened, HealthReply and Draining on to the monitor.

#include "actors/client/client_channel.hpp"
#include "actors/client/service_client.hpp"
#include "actors/failover/active_active/router/call.hpp"
#include "actors/failover/active_active/router/call_dispatcher.hpp"
#include "actors/failover/active_active/router/call_schedule.hpp"
#include "actors/failover/active_active/router/hedging.hpp"
#include "actors/failover/active_active/router/retry_budget.hpp"
#include "actors/failover/active_active/router/target_monitor.hpp"
#include "actors/failover/active_active/router/targets.hpp"
#include "runtime/node/cluster/node_status.hpp"

#include <set>

namespace understudy {

class service;

/// Returns the ids of the service's request types that may be executed twice.
std::set<std::uint64_t> idempotent_types(const service& definition);

class router : public std::enable_shared_from_this<router> {
 public:
  struct options {
    std::string service;
    std::set<std::uint64_t> idempotent_types{};  ///< Cap'n Proto type ids; see `idempotent_types`.
  };
  /// The maximum number of requests without an outcome.
  static constexpr std::size_t pending_max = 100'000;

  using outcome_callback = service_client::outcome_callback;
  using fill_function = call_dispatcher::fill_request;

  /// Creates a router and starts its health checks. See `service_client::make` for `host` and
  /// `key`.
  static std::shared_ptr<router> make(node_ptr node, caf::actor host, actor_key key, options config,
                                      outcome_callback on_outcome);

  /// Returns the handlers that the host must add to its dispatch table.
  std::vector<typed_handler> handlers();

  /// Subscribes the host to the node's heartbeat monitor, if the node has a heartbeat monitor. The
  /// host must pass each `node_status_changed` message to `on_node_status_changed`.
  void watch_nodes();
  void on_node_status_changed(const node_status_changed& change) { monitor_.on_member(change); }

  /// Submits one request. `fill` sets the type and body of the request. The outcome callback runs
  /// before this function returns only if the router is overloaded.
  /// @param timeout the request's timeout. 0 selects the node's `request_timeout`.
  /// @returns the id that the outcome callback will receive.
  request_sequence submit(const fill_function& fill, std::chrono::milliseconds timeout = {},
                          std::size_t words_hint = 64);

  /// Returns the id that the next request will get.
  request_sequence next_id() const { return next_id_; }
  /// Returns the number of requests without an outcome.
  std::size_t pending_count() const { return calls_.size(); }
  /// Returns the number of targets that are currently healthy.
  std::size_t healthy_count() const { return targets_.healthy_count(now()); }

 private:
  struct counters {
    metrics::counter done, rejected, unknown, retries, hedges;
  };

  router(node_ptr node, caf::actor host, actor_key key, options config,
         outcome_callback on_outcome);
  static counters make_counters(const node_context& node, const std::string& service_name);
  time_point now() const { return channel_.now(); }

  // Replies and outcomes
  void on_replies(message::ReplyBatch::Reader replies, node_id from);
  void on_reply(const call_dispatcher::match& found, message::Reply::Reader reply);
  void on_attempt_rejected(const call_dispatcher::match& found, message::Reason reason);
  void on_session_expired(const call_dispatcher::match& found);
  void complete(request_sequence id, const outcome& result);

  // Changes of targets
  void run_health_checks();
  void on_target_up();
  void on_target_down(std::size_t target_index);
  void fail_over(request_sequence id, call& pending);

  // Retries, hedges and timeouts
  call_timing current_times() const;
  void schedule(request_sequence id, const call& pending);
  void set_timer(call_schedule::wakeup wakeup);
  void on_timer(call_schedule::wakeup fired);
  void run_next_step(request_sequence id);
  bool take_retry_token(const call& pending);
  void retry(request_sequence id, call& pending);
  void send_retry(request_sequence id, call& pending);
  void hedge(request_sequence id, call& pending);
  void time_out(request_sequence id, const call& pending);

  client_channel channel_;
  caf::actor host_;
  options options_;
  outcome_callback on_outcome_;
  counters counters_;
  target_table targets_;
  target_monitor monitor_;
  call_dispatcher calls_;
  call_schedule schedule_;
  retry_budget budget_;
  latency_window latencies_;
  request_sequence next_id_{1};
};

}  // namespace understudy

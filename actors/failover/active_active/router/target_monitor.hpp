#pragma once
/// Checks the health of the nodes (targets) to which a router, the client-side load balancer, sends
/// requests.
///
/// The monitor keeps a session open with each target. The monitor combines active health checks,
/// the suspicions of the node's failure detector, and outlier detection by failed requests (see
/// health.hpp). The monitor is the only writer of a target's session, health and draining state.
/// Targets are identified by their index in the `target_table`.
///
/// Sends OpenSession, HealthCheck and DrainAck. Receives SessionOpened, HealthReply and Draining,
/// and ignores messages from nodes that are not targets.

#include "actors/client/client_channel.hpp"
#include "actors/failover/active_active/router/targets.hpp"
#include "runtime/node/cluster/node_status.hpp"

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "messages/request.capnp.h"
#include "messages/routing.capnp.h"

namespace understudy {

class target_monitor {
 public:
  struct callbacks {
    /// Runs when a target has opened a session and can receive requests.
    std::function<void()> on_target_up;
    /// Runs when a target has missed too many health checks or is suspected to have failed.
    std::function<void(std::size_t index)> on_target_down;
  };

  /// `targets` must outlive the monitor. `service` labels log lines and metrics.
  target_monitor(client_channel channel, std::string service, target_table& targets,
                 callbacks notify);

  /// Makes `nodes` the targets, and reports the removed targets as down.
  void set_nodes(const std::vector<peer>& nodes);

  /// Sends a health check to each target, or requests a session from a target that has no session.
  /// The caller calls this function at a fixed interval.
  void check_all();

  void on_session_opened(message::SessionOpened::Reader reply, node_id from);
  void on_health_reply(message::HealthReply::Reader reply, node_id from);
  void on_draining(node_id from);
  void on_member(const node_status_changed& change);

  /// Replaces the router's session with the node `index` if `expired` is still the id of that
  /// session.
  void on_session_expired(std::size_t index, session_id expired);

  void record_success(std::size_t index) { targets_[index].health.record_success(); }
  /// Records that a request to the node `index` failed or took too long. After several consecutive
  /// failures, the router may stop using the node for a while.
  void record_failure(std::size_t index);
  /// Records that the target has rejected a request because the target is shutting down.
  void record_stopping(std::size_t index) { targets_[index].draining = true; }

 private:
  void send_check(target& peer);
  void open_session(target& peer);
  void report_down(std::size_t index);
  void log(const target& peer, std::string_view event) const;

  client_channel channel_;
  std::string service_;
  target_table& targets_;
  callbacks notify_;
  metrics::counter ejections_;
};

}  // namespace understudy

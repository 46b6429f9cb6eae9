#pragma once
/// Lets an actor submit requests to any service through the gateways of the actor's
/// node. The host actor needs no frame handlers for this client, and must only run tasks.
///
/// The requests of one step of the host travel to a gateway together, and so share batches. Each
/// request gets exactly one outcome, in the host's context, unless the host terminates first.

#include "actors/client/gateway.hpp"
#include "runtime/node/node_actor.hpp"

#include <map>
#include <string>
#include <vector>

namespace understudy {

/// Returns a function that any thread can call to run `handler` in the actor `host`. If the last
/// copy of the function is destroyed without a call, `handler` receives the outcome unknown.
outcome_handler deliver_in(node_actor& host, outcome_handler handler);

class gateway_client {
 public:
  /// `host` must own this object.
  explicit gateway_client(node_actor& host) : host_(host) {}

  /// Submits `request` to the service `name`. Consecutive requests with equal options
  /// execute in order if they address one partition. Waits up to the request's timeout for a
  /// gateway that is not running.
  void submit(const std::string& name, execute_request request);
  /// Lets no other request run between the two requests that were just submitted to `name`.
  void join_last_two(const std::string& name) {
    queues_.at(name).requests.back().flow.joins_previous = true;
  }
  /// Sends the queued requests now, for a host that will run no further task. Returns the number
  /// of requests that are dropped because their gateway is not running.
  std::size_t send_or_drop_queued();

 private:
  struct queue {
    std::vector<execute_request> requests;
    time_point since;  ///< When the first request was queued.
  };

  bool try_send(const std::string& name);
  void flush(const std::string& name);

  node_actor& host_;
  std::map<std::string, queue> queues_;  ///< The unsent requests by service.
};

}  // namespace understudy

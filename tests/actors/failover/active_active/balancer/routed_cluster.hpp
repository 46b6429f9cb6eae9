#pragma once
/// Test fixture with three simulated nodes that run the echo actor, and a fourth node
/// that calls any of them continuously. The fixture records the outcome and the execution
/// count of each request.

#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/simulation.hpp"
#include "tests/actors/failover/active_active/balancer/echo_actor.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy::test {

struct request_record {
  std::uint64_t number = 0;
  bool idempotent = false;
  duration submitted{0};
  duration completed{0};
  bool open = true;
  outcome_kind kind = outcome_kind::unknown;
  std::string text;
  std::string node;  ///< The node that executed the request. Set only if the outcome is done.
};

/// Load settings and request records, shared by the client actor and the test.
struct routed_load {
  std::vector<request_record> requests;
  std::function<duration()> now;
  duration interval = std::chrono::milliseconds{2};
  unsigned charge_every = 4;  ///< Every n-th request is a non-idempotent Charge.
  bool stopped = false;
};

class routed_cluster {
 public:
  explicit routed_cluster(std::uint64_t seed);

  simulation& sim() { return sim_; }
  routed_load& load() { return *load_; }
  std::size_t healthy_count() { return healthy_echo_count(*sim_.node("client").context()); }

  /// Stops the load and waits for all outcomes. Fails the run if a non-idempotent request was
  /// executed twice, a rejected request was executed, or a successful request was never executed.
  void finish();
  /// Returns the completed idempotent requests that did not succeed. If `all` is true, also
  /// includes non-idempotent requests.
  std::vector<request_record> failed(bool all = false) const;
  /// Returns the number of successful replies per node, for requests submitted at or after `since`.
  std::map<std::string, int> answered_by(duration since) const;
  /// Returns the highest latency of the idempotent requests submitted at or after `since`.
  duration slowest(duration since) const;

  static const std::vector<std::string>& backends();

 private:
  caf::actor start(caf::actor_system& system, const node_ptr& node);

  std::shared_ptr<executions> executions_ = std::make_shared<executions>();
  std::shared_ptr<routed_load> load_ = std::make_shared<routed_load>();
  simulation sim_;
};

}  // namespace understudy::test

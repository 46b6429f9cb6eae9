#pragma once
/// Test fixture for a simulated cluster that runs a ticket desk as a singleton, with a client on
/// every node. The fixture records every instance and every executed request.

#include <understudy/plain_actor.hpp>

#include "actors/application/singleton/lease.hpp"
#include "actors/testkit/simulated_client.hpp"
#include "runtime/core/config/singleton_config.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/simulation.hpp"

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/actors/application/singleton/tickets.capnp.h"

namespace understudy::test {

/// The ground truth of a run, recorded outside the simulated nodes.
struct desk_log {
  struct instance_record {
    std::string node;
    std::uint64_t node_start_count = 0;
    understudy::epoch epoch;
    start_reason reason;
    std::string previous_node;
    duration started_at{};
    std::shared_ptr<const understudy::singleton_lease> lease;
    bool ended = false;
  };
  struct execution {
    std::uint64_t request;
    std::size_t instance_index;  ///< The executing instance, as an index into `instances`.
  };

  simulation* sim = nullptr;
  std::deque<instance_record> instances;  ///< All instances, in start order.
  std::vector<execution> executions;
  /// Set if an instance executed a request after an instance of a newer epoch had started.
  std::optional<std::string> violation;
  /// The number of upcoming instance starts that throw an exception.
  int failing_starts = 0;
  /// Whether an execution after the start of a newer epoch counts as a violation.
  bool one_epoch_at_a_time = true;
};

struct ticket_options {
  std::vector<std::string> nodes{"a", "b", "c"};
  std::uint64_t seed = 1;
  bool lease = true;
  std::int64_t drift_ppm = 10'000;
  std::uint64_t requests_max = 10'000;
};

class ticket_cluster {
 public:
  explicit ticket_cluster(const ticket_options& options);

  simulation& sim() { return sim_; }
  desk_log& log() { return *log_; }
  const singleton_config& settings() const { return settings_; }

  /// Returns the indexes of the running instances whose lease is valid, including instances on
  /// paused nodes.
  std::vector<std::size_t> live_instances() const;
  /// Returns the node of the only live instance, or an empty string if there is not exactly one
  /// live instance.
  std::string instance_node() const;
  /// Returns the first live instance. Throws if there is no live instance.
  const desk_log::instance_record& current_instance() const;
  /// Returns a description of the violation if two instances are live or an outdated instance has
  /// executed a request. Returns nullopt otherwise.
  std::optional<std::string> check_single_instance() const;
  /// Runs the simulation until the same instance has been the only live instance for one second.
  /// The instance must run on `node`, unless `node` is empty. Returns false if `limit` passes
  /// first.
  [[nodiscard]] bool settles(const std::string& node = "",
                             duration limit = std::chrono::seconds{10});
  [[nodiscard]] bool instance_node(const std::string& node, duration limit);

  void request_handover();
  /// Sends a request through `node` that crashes the instance.
  call_result<Ticket> crash_instance(const std::string& node);
  /// Requests a ticket through `node`. The request's id is the request's index in `requests()`.
  call_result<Ticket> take_ticket(const std::string& node);
  call_result<Ticket> take_ticket_later(const std::string& node, std::chrono::milliseconds after);
  /// Sends a request from each node every `interval` until `stop_load()` is called.
  void load(duration interval);
  void stop_load() { loading_ = false; }
  const std::deque<call_result<Ticket>>& requests() const { return requests_; }
  /// Checks that every request has an outcome that agrees with the recorded executions. Returns a
  /// description of the first violation, or an empty string.
  std::string check_outcomes() const;
  std::size_t count(outcome_kind kind) const;

 private:
  simulated_client& client_at(const std::string& node);
  void load_from(const std::string& node, duration interval);

  std::shared_ptr<desk_log> log_;
  singleton_config settings_;
  simulation sim_;
  std::map<std::string, std::unique_ptr<simulated_client>> clients_;
  std::deque<call_result<Ticket>> requests_;
  bool loading_ = false;
};

}  // namespace understudy::test

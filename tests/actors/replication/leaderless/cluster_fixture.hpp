#pragma once
/// Simulated leaderless clusters, and clients of the counter service.
///
/// With one partition and a replication factor of 3, nodes a, b and c are the replicas, in this
/// order of preference. Further nodes run only a coordinator, and normally forward to node a.

#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "tests/actors/testkit/simulated_kv.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/support/record_counter.capnp.h"

namespace understudy::leaderless {

using counter_call = call_result<counter::Total>;

/// The request options for R = W = 1.
inline const submit_options one_replica{.acknowledge = acknowledgement::async,
                                        .reads = {read_policy::kind::local}};

/// Returns the options of a leaderless cluster with quorum reads and writes. The environment
/// variable UNDERSTUDY_COORDINATOR=client selects client-side coordination.
inline cluster_options leaderless_options(std::size_t nodes, std::uint64_t seed = test_seed(),
                                          std::uint32_t replicas = 3) {
  const char* coordinator = std::getenv("UNDERSTUDY_COORDINATOR");
  return {
      .nodes = nodes,
      .seed = seed,
      .replication = replication_pattern::leaderless,
      .replicas = replicas,
      .clients_coordinate = coordinator != nullptr && coordinator == std::string_view{"client"}};
}

/// Returns a cluster whose service has the settings `acknowledge` and `reads`.
inline simulated_cluster make_cluster(const cluster_options& options, service (*make_service)(),
                                      acknowledgement acknowledge, const read_policy& reads = {}) {
  const auto name = make_service().name();
  auto config = simulated_config(name, options);
  config.services.front().acknowledge = acknowledge;
  config.services.front().reads = reads;
  const auto program = [name, make_service, config](caf::actor_system& system,
                                                    const starting_node_ptr& node) {
    return make_program({.name = name, .services = {make_service()}}, config)(system, node);
  };
  return {options, node_program{program}, name};
}

/// Returns true if a replica on `node` accepts requests.
inline bool is_serving(simulated_cluster& cluster, const std::string& node) {
  return std::ranges::any_of(cluster.node(node).replicas(),
                             [](const auto* each) { return each->view().role == "leader"; });
}

/// Waits until the first `replicas` nodes accept requests, and all coordinators have learned so.
inline bool wait_until_serving(simulated_cluster& cluster, std::ptrdiff_t replicas = 3,
                               duration limit = std::chrono::seconds{5}) {
  const auto all_serve = [&] {
    return std::all_of(cluster.nodes().begin(), cluster.nodes().begin() + replicas,
                       [&](const auto& node) { return is_serving(cluster, node); });
  };
  if (!cluster.advance_until(all_serve, limit)) return false;
  cluster.advance(std::chrono::milliseconds{100});
  return true;
}

/// Waits until all replicas have the same entries and records.
inline testing::AssertionResult converges(simulated_cluster& cluster) {
  if (cluster.advance_until([&] { return cluster.replicas_agree(); }, std::chrono::seconds{10}))
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << cluster.describe_divergence();
}

/// Returns true if a recent log message of any node contains `text`.
inline bool was_logged(simulated_cluster& cluster, const std::string& text) {
  return cluster.world().timeline().text(2000).find(text) != std::string::npos;
}

/// Waits for the outcome of `call`, and returns `call`.
template <class Reply>
call_result<Reply> finish(simulated_cluster& cluster, call_result<Reply> call) {
  EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, std::chrono::seconds{10}));
  return call;
}

/// Returns a request that adds `amount` to the counter `name`.
inline simulated_client::request_builder add_request(const std::string& name,
                                                     std::int64_t amount = 1) {
  return [name, amount](message::Request::Builder request) {
    request.setType(capnp::typeId<counter::Add>());
    auto body = request.getBody().initAs<counter::Add>();
    body.setName(name);
    body.setAmount(amount);
  };
}

/// Submits an increment of the counter `name` at `node`, without advancing time.
inline counter_call begin_add(simulated_cluster& cluster, const std::string& node,
                              const std::string& name, const submit_options& options = {}) {
  return cluster.client_at(node).call_any<counter::Total>(add_request(name), options);
}

/// Submits a read of the counter `name` at `node`, without advancing time.
inline counter_call begin_get(simulated_cluster& cluster, const std::string& node,
                              const std::string& name, const read_policy& reads = {}) {
  return cluster.client_at(node).call<counter::Get, counter::Total>(
      [&](counter::Get::Builder request) { request.setName(name); },
      {.reads = reads, .read_only = true});
}

/// Waits for `call` and returns the counter's value. Fails the test and returns -1 unless the call
/// is done.
inline std::int64_t value_of(simulated_cluster& cluster, const counter_call& call) {
  EXPECT_TRUE(finish(cluster, call).done()) << call.error_message();
  return call.done() ? call.reply().getValue() : -1;
}

/// Increments the counter `name` at `node`, and returns the new value as value_of() does.
inline std::int64_t add(simulated_cluster& cluster, const std::string& node,
                        const std::string& name, const submit_options& options = {}) {
  SCOPED_TRACE("add at " + node);
  return value_of(cluster, begin_add(cluster, node, name, options));
}

/// Reads the counter `name` at `node`, and returns the value as value_of() does.
inline std::int64_t get(simulated_cluster& cluster, const std::string& node,
                        const std::string& name, const read_policy& reads = {}) {
  SCOPED_TRACE("get at " + node);
  return value_of(cluster, begin_get(cluster, node, name, reads));
}

/// Waits for `call`, and returns the outcome as "done", "rejected: TEXT" or "unknown: TEXT".
template <class Reply>
std::string outcome_of(simulated_cluster& cluster, const call_result<Reply>& call) {
  if (finish(cluster, call).done()) return "done";
  return (call.outcome() == outcome_kind::rejected ? "rejected: " : "unknown: ") +
         call.error_message();
}

/// Increments the counter "x" every 5 ms at each of the given nodes, and counts the outcomes.
class increment_load {
 public:
  increment_load(simulated_cluster& cluster, std::vector<std::string> nodes) : cluster_(cluster) {
    cluster.run_every(std::chrono::milliseconds{5}, [this, nodes = std::move(nodes)] {
      if (stopped_) return false;
      for (const auto& node : nodes) calls_.push_back(begin_add(cluster_, node, "x"));
      return true;
    });
  }

  /// Stops the load and waits for all outcomes.
  void stop() {
    stopped_ = true;
    for (const auto& each : calls_) finish(cluster_, each);
  }
  std::int64_t count(outcome_kind kind) const {
    return std::ranges::count(calls_, kind, &counter_call::outcome);
  }
  /// Returns the error message of the first call that is not done, or an empty string.
  std::string first_error() const {
    const auto failed = std::ranges::find_if_not(calls_, &counter_call::done);
    return failed == calls_.end() ? "" : failed->error_message();
  }
  /// Expects that the counter at `node` has every acknowledged increment exactly once, every
  /// unknown increment at most once, and no rejected increment.
  void expect_total_at(const std::string& node) {
    const auto total = get(cluster_, node, "x");
    EXPECT_GT(count(outcome_kind::done), 0);
    EXPECT_GE(total, count(outcome_kind::done));
    EXPECT_LE(total, count(outcome_kind::done) + count(outcome_kind::unknown));
  }

 private:
  simulated_cluster& cluster_;
  std::vector<counter_call> calls_;
  bool stopped_ = false;
};

}  // namespace understudy::leaderless

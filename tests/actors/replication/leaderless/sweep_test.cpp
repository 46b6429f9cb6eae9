// Runs workloads under generated faults, with many seeds. After every event, the simulator also
// compares the records of replicas that have applied the same entries.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

#include <functional>
#include <map>
#include <optional>

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

using fault_weights = std::map<fault_kind, std::uint32_t>;

const fault_weights no_disk_loss{{fault_kind::replace, 0},
                                 {fault_kind::restore_backup, 0},
                                 {fault_kind::disk_rollback, 0},
                                 {fault_kind::clone, 0}};

/// Sweeps `scenario` over three nodes, five nodes with N = 3, and five nodes with N = 5.
void sweep_cluster_sizes(const fault_weights& weights, std::uint64_t seeds,
                         const std::function<void(const cluster_options&)>& scenario) {
  for (const auto& [nodes, replicas] : {std::pair{3u, 3u}, {5u, 3u}, {5u, 5u}}) {
    SCOPED_TRACE(std::to_string(nodes) + " nodes, N = " + std::to_string(replicas));
    auto options = leaderless_options(nodes, nodes * 1000 + replicas * 100, replicas);
    options.plan = fault_plan{{}, 10s, generator_options{.length = 10s, .weights = weights}};
    sweep(options, seeds, scenario);
  }
}

/// Calls `submit` for each running node every 70 ms while the faults are active. Then heals the
/// cluster and waits until all requests have timed out.
void run_under_faults(simulated_cluster& cluster,
                      const std::function<void(const std::string& node)>& submit) {
  bool active = true;
  cluster.run_every(70ms, [&] {
    for (const auto& node : cluster.nodes())
      if (active && cluster.node(node).running()) submit(node);
    return active;
  });
  cluster.run_safety_phase();
  active = false;
  cluster.run_liveness_phase();
  cluster.advance(6s);
}

/// Expects that every key with an acknowledged SET exists.
void expect_keys_to_exist(simulated_cluster& cluster,
                          const std::map<std::string, call_result<kv::Reply>>& sets) {
  std::vector<std::string> command{"EXISTS"};
  for (const auto& [key, call] : sets)
    if (call.done()) command.push_back(key);
  EXPECT_GT(command.size(), 20u);
  EXPECT_EQ(run_command(cluster, "a", command), std::to_string(command.size() - 1));
}

/// Sends DEL, EXISTS and SET for a fresh key as one pipeline. The first two commands must never see
/// the SET, however often the pipeline is retried.
void check_pipelines(const cluster_options& options) {
  simulated_cluster cluster{options, kv::make_service};
  std::map<std::string, call_result<kv::Reply>> sets;
  std::vector<call_result<kv::Reply>> earlier_commands;
  run_under_faults(cluster, [&](const std::string& node) {
    const auto key = std::to_string(sets.size());
    const auto calls = cluster.client_at(node).pipeline<kv::Reply>(
        {command_of({"DEL", key}), command_of({"EXISTS", key}, true),
         command_of({"SET", key, "1"})});
    earlier_commands.insert(earlier_commands.end(), {calls[0], calls[1]});
    sets.emplace(key, calls[2]);
  });
  for (const auto& each : earlier_commands)
    if (each.done() && reply_of(each) != "0")
      cluster.world().fail("a command saw the later SET of the same pipeline");
  expect_keys_to_exist(cluster, sets);
}

TEST(LeaderlessSweep, PipelinesKeepTheirOrder) {
  sweep_cluster_sizes(no_disk_loss, 2, check_pipelines);
}

/// Writes keys that live for an hour, and keys that keep the expiry task busy. One node's clock is
/// two days ahead. Odd seeds use R = W = 1.
void check_expiry(const cluster_options& options) {
  auto cluster =
      make_cluster(options, kv::make_service,
                   options.seed % 2 == 1 ? acknowledgement::async : acknowledgement::quorum);
  cluster.node(cluster.nodes()[options.seed % 3]).clock().jump(48h);
  std::map<std::string, call_result<kv::Reply>> sets;
  run_under_faults(cluster, [&](const std::string& node) {
    const auto key = std::to_string(sets.size());
    sets.emplace(key, begin_command(cluster, node, {"SET", key, "1", "EX", "3600"}));
    if (sets.size() % 7 == 0) begin_command(cluster, node, {"SET", "short" + key, "1", "PX", "50"});
  });
  expect_keys_to_exist(cluster, sets);
}

TEST(LeaderlessSweep, NoKeyExpiresEarlyBecauseOfOneWrongClock) {
  auto weights = no_disk_loss;
  weights[fault_kind::kill] = weights[fault_kind::partition] = 4;
  weights[fault_kind::clock_jump] = 0;  // A second wrong clock could form a majority.
  sweep_cluster_sizes(weights, 2, check_expiry);
}

}  // namespace
}  // namespace understudy::leaderless

#pragma once
/// Helpers for leader-leader tests: simulated clusters that run the tutorial's counter service, and
/// clients that write to every node.

#include <understudy/testing.hpp>

#include "runtime/node/inspection.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/support/record_counter.hpp"

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "tests/support/record_counter.capnp.h"

namespace understudy::leader_leader {

inline cluster_options leaders(std::size_t nodes, std::uint64_t seed) {
  return {.nodes = nodes, .seed = seed, .replication = replication_pattern::leader_leader};
}

inline bool leads(simulated_cluster& cluster, const std::string& node) {
  const auto& all = cluster.node(node).replicas();
  return std::ranges::any_of(all, [](const auto* each) { return each->view().role == "leader"; });
}

inline bool all_lead(simulated_cluster& cluster, duration limit = std::chrono::seconds{5}) {
  return cluster.advance_until(
      [&] {
        return std::ranges::all_of(cluster.nodes(),
                                   [&](const auto& node) { return leads(cluster, node); });
      },
      limit);
}

inline call_result<counter::Total> add(simulated_cluster& cluster, const std::string& node,
                                       const std::string& name, std::int64_t amount = 1,
                                       const submit_options& what = {}) {
  return cluster.client_at(node).call<counter::Add, counter::Total>(
      [&](counter::Add::Builder to) {
        to.setName(name);
        to.setAmount(amount);
      },
      what);
}

/// Adds `amount` to the counter `name` at `node` and waits for the acknowledgement. Fails the test
/// if the request does not succeed within 10 s.
inline void add_now(simulated_cluster& cluster, const std::string& node, const std::string& name,
                    std::int64_t amount = 1) {
  auto call = add(cluster, node, name, amount);
  ASSERT_TRUE(cluster.advance_until([&] { return call.completed(); }, std::chrono::seconds{10}));
  ASSERT_TRUE(call.done()) << node << ": " << call.error_message();
}

inline std::int64_t value_at(simulated_cluster& cluster, const std::string& node,
                             const std::string& name) {
  auto total = cluster.client_at(node).call<counter::Get, counter::Total>(
      [&](counter::Get::Builder to) { to.setName(name); });
  (void)cluster.advance_until([&] { return total.completed(); }, std::chrono::seconds{10});
  EXPECT_TRUE(total.done()) << node << ": " << total.error_message();
  return total.done() ? total.reply().getValue() : -1;
}

inline testing::AssertionResult agree(simulated_cluster& cluster,
                                      duration limit = std::chrono::seconds{5}) {
  if (cluster.advance_until([&] { return cluster.replicas_agree(); }, limit))
    return testing::AssertionSuccess();
  return testing::AssertionFailure() << cluster.describe_divergence();
}

inline constexpr const char* log_files = "counter/leaders/log";

/// Corrupts several bytes in the oldest change log file of `node`. The node must be stopped.
inline void damage_log(simulated_cluster& cluster, const std::string& node) {
  auto& disk = cluster.node(node).disk();
  const auto oldest = std::string{log_files} + "/" + disk.list(log_files).front();
  for (std::uint64_t offset = 300; offset < 1000; offset += 100)
    ASSERT_TRUE(disk.corrupt_byte(oldest, offset));
}

inline bool set_aside(simulated_cluster& cluster, const std::string& node) {
  return !cluster.node(node).disk().list(std::string{log_files} + ".damaged").empty();
}

/// A background workload. At each interval, a client at every running node increments a unique
/// counter. Every fifth increment is followed by an increment of the shared counter "all".
class writers {
 public:
  explicit writers(simulated_cluster& cluster, duration interval = std::chrono::milliseconds{20},
                   std::size_t padding = 0)
      : cluster_(cluster), padding_(padding, '.') {
    cluster.run_every(interval, [this] {
      if (over_) return false;
      for (const auto& node : cluster_.nodes()) {
        if (!cluster_.node(node).running()) continue;
        const auto name = node + std::to_string(calls_.size()) + padding_;
        calls_.push_back({name, add(cluster_, node, name)});
        if (calls_.size() % 5 == 0) shared_.push_back(add(cluster_, node, "all"));
      }
      return true;
    });
  }
  void end() { over_ = true; }
  std::size_t done() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(calls_, [](const auto& each) { return each.call.done(); }));
  }
  /// Checks that `node` has applied every acknowledged increment of a unique counter exactly once,
  /// and that the shared counter lies between the numbers of acknowledged and submitted increments.
  void expect_all_at(const std::string& node) {
    for (const auto& each : calls_) {
      if (!each.call.done()) continue;
      ASSERT_EQ(value_at(cluster_, node, each.name), 1) << each.name << " at " << node;
    }
    const auto sum = value_at(cluster_, node, "all");
    ASSERT_GE(sum, std::ranges::count_if(shared_, [](const auto& each) { return each.done(); }));
    ASSERT_LE(sum, std::ssize(shared_));
  }

 private:
  struct one {
    std::string name;
    call_result<counter::Total> call;
  };
  simulated_cluster& cluster_;
  std::string padding_;
  std::vector<one> calls_;
  std::vector<call_result<counter::Total>> shared_;  ///< Increments of the shared counter.
  bool over_ = false;
};

}  // namespace understudy::leader_leader

// Crashes single actors of running nodes while a client writes, with all nodes in one process and
// with a process per node. The actor's supervisor must replace the actor, every node must serve
// requests afterwards, and no acknowledged write may be lost.
#include "tests/support/process_cluster.hpp"
#include "tests/support/recorded_writes.hpp"
#include "tests/support/scoped_variable.hpp"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <algorithm>
#include <fstream>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test {
namespace {

enum class deployment { one_process, process_per_node };

/// An actor that crashing_kv can crash.
struct crash_target {
  std::string actor;           ///< The actor's name in a crash request.
  std::string restart_metric;  ///< The time series that counts the restarts of the actor.
};

const std::string replica_restarts =
    R"(understudy_restarts_total{child="replica kv",supervisor="partitions"})";

class ActorCrash : public testing::TestWithParam<deployment> {
  const scoped_variable program_ = run_program(CRASHING_KV_PROGRAM);

 protected:
  void start(const std::string& replication) {
    cluster_.emplace(nodes_, "", "replication = \"" + replication + "\"\n");
    writes_.emplace(*cluster_);
    reads_are_eventual_ = replication == "leader-leader";
    // For the node name "all", crashing_kv runs all nodes.
    processes_ = GetParam() == deployment::one_process ? std::vector<std::string>{"all"} : nodes_;
    for (const auto& process : processes_) {
      cluster_->set_environment(process, {{"CRASH_REQUESTS", cluster_->directory()}});
      cluster_->start(process);
    }
    expect_service();
  }

  void TearDown() override {
    for (const auto& process : processes_)
      EXPECT_EQ(cluster_->wait_for_exit(process, {}), -1000) << "a process has exited";
    EXPECT_EQ(count_logged("gives up"), 0u);
    if (HasFailure()) ADD_FAILURE() << output();
  }

  /// Crashes `target` on `node`, first by an exception in a handler and then by a kill message.
  void crash_twice(const std::string& node, const crash_target& target) {
    for (const auto* method : {"throw", "kill"})
      if (!HasFailure()) crash(node, target, method);
  }

  /// Crashes a Raft role actor by an exception, and then by a kill message.
  void crash_role_twice(const std::string& role) {
    const auto event = "role_crashed service=kv role=" + role;
    for (const auto* method : {"throw", "kill"}) {
      // An election may change the node's role just before the crash. Try again in that case.
      for (const auto before = count_logged(event); count_logged(event) == before;) {
        if (HasFailure()) return;
        const auto crashes = count_logged("role_crashed");
        const auto node = find_node(role);
        ASSERT_FALSE(node.empty()) << "no node is " << role;
        crash(node, {"role", replica_restarts}, method);
        ASSERT_TRUE(eventually([&] { return count_logged("role_crashed") > crashes; }));
      }
    }
  }

  /// Waits until the heartbeat monitor of each node reports all other nodes as alive.
  void expect_all_nodes_alive() {
    for (const auto& node : nodes_)
      for (const auto& other : nodes_)
        EXPECT_TRUE(node == other || eventually([&] {
                      return metric(node, "understudy_node_alive{node=\"" + other + "\"}") == 1;
                    }))
            << node << " suspects " << other;
  }

  /// Returns a node that reports the Raft role `role`, or "" on timeout.
  std::string find_node(const std::string& role) const {
    auto found = nodes_.end();
    const auto has_role = [&](const std::string& node) {
      return cluster_->http_get(node, "/api/v1/status").find("\"role\":\"" + role + "\"") !=
             std::string::npos;
    };
    return eventually(
               [&] { return (found = std::ranges::find_if(nodes_, has_role)) != nodes_.end(); })
               ? *found
               : "";
  }

 private:
  void crash(const std::string& node, const crash_target& target, const std::string& method) {
    SCOPED_TRACE(method + " in " + target.actor + " of " + node);
    const auto id_metric = "crash_target_id{actor=\"" + target.actor + "\"}";
    long crashed_id = 0;
    ASSERT_TRUE(eventually([&] { return (crashed_id = metric(node, id_metric)) != 0; }));
    const auto restarts = metric(node, target.restart_metric);
    std::ofstream{cluster_->directory() + "/" + node + "." + target.actor + "." + method}.close();
    // The crash is asynchronous, so the crash interrupts these writes.
    ASSERT_TRUE(eventually([&] {
      writes_->write(node, 20);
      for (const auto& each : nodes_) writes_->write(each, 2);
      return metric(node, target.restart_metric) > restarts;
    })) << "the supervisor counted no restart";
    ASSERT_TRUE(eventually([&] {
      const auto id = metric(node, id_metric);
      return id != 0 && id != crashed_id;
    })) << "the actor was not replaced";
    expect_service();
    EXPECT_EQ(metric(node, target.restart_metric), restarts + 1);
  }

  /// Expects that every node accepts writes and returns all acknowledged writes.
  void expect_service() {
    for (const auto& node : nodes_)
      ASSERT_TRUE(writes_->write_until_acknowledged(node, 5)) << node << " accepts no writes";
    for (const auto& node : nodes_) {
      if (reads_are_eventual_) wait_for_replication(node);
      writes_->expect_kept(node);
    }
  }

  void wait_for_replication(const std::string& node) {
    for (const auto number : writes_->acknowledged())
      ASSERT_TRUE(eventually([&] { return writes_->read(node, number) == writes_->value(number); }))
          << node << " lacks " << recorded_writes::key(number);
  }

  /// Returns the value of the time series `series` on `node`, or 0 if the series does not exist.
  long metric(const std::string& node, const std::string& series) const {
    std::string text;
    EXPECT_TRUE(eventually([&] {
      text = cluster_->http_get(node, "/metrics");
      return text.starts_with("HTTP/1.1 200");
    })) << node
        << " serves no metrics";
    const auto at = text.find("\n" + series + " ");
    return at == std::string::npos ? 0 : std::stol(text.substr(at + series.size() + 2));
  }

  std::string output() const {
    std::string text;
    for (const auto& process : processes_) text += cluster_->output(process);
    return text;
  }

  std::size_t count_logged(const std::string& needle) const {
    const auto text = output();
    std::size_t found = 0;
    for (auto at = text.find(needle); at != std::string::npos; at = text.find(needle, at + 1))
      ++found;
    return found;
  }

  const std::vector<std::string> nodes_{"a", "b", "c"};
  std::vector<std::string> processes_;
  std::optional<process_cluster> cluster_;
  std::optional<recorded_writes> writes_;
  bool reads_are_eventual_ = false;
};

/// Returns the heartbeat monitor of `node`, which is a child of the node's root supervisor.
crash_target monitor_of(const std::string& node) {
  return {"monitor", R"(understudy_restarts_total{child="heartbeat monitor",supervisor="node )" +
                         node + "\"}"};
}

TEST_P(ActorCrash, ReplacesTheLeader) {
  start("leader-follower");
  crash_role_twice("leader");
}

TEST_P(ActorCrash, ReplacesAFollower) {
  start("leader-follower");
  crash_role_twice("follower");
}

TEST_P(ActorCrash, ReplacesALeaderlessReplica) {
  start("leaderless");
  crash_twice("a", {"storage", replica_restarts});
}

TEST_P(ActorCrash, ReplacesACoordinator) {
  start("leaderless");
  crash_twice("a", {"partition", replica_restarts});
}

TEST_P(ActorCrash, ReplacesALeaderOfLeaderLeader) {
  start("leader-leader");
  crash_twice("a", {"partition", replica_restarts});
}

TEST_P(ActorCrash, ReplacesTheHeartbeatMonitorOfTheLeader) {
  start("leader-follower");
  const auto leader = find_node("leader");
  ASSERT_FALSE(leader.empty());
  crash_twice(leader, monitor_of(leader));
  expect_all_nodes_alive();
}

TEST_P(ActorCrash, ReplacesTheHeartbeatMonitorOfALeaderlessNode) {
  start("leaderless");
  crash_twice("a", monitor_of("a"));
  expect_all_nodes_alive();
}

INSTANTIATE_TEST_SUITE_P(Deployments, ActorCrash,
                         testing::Values(deployment::one_process, deployment::process_per_node),
                         [](const auto& instance) {
                           return instance.param == deployment::one_process ? "OneProcess"
                                                                            : "ProcessPerNode";
                         });

}  // namespace
}  // namespace understudy::test

// Three real processes whose handlers take long: that costs their own client time, and nobody a
// place.
#include "tests/cluster/process_cluster.hpp"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <algorithm>
#include <signal.h>
#include <string>
#include <thread>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

std::size_t count(const std::string& text, const std::string& what) {
  std::size_t found = 0;
  for (auto at = text.find(what); at != std::string::npos; at = text.find(what, at + 1)) ++found;
  return found;
}

/// What process_cluster runs, in place of kv.
const bool runs_slow_service = ::setenv("UNDERSTUDY_KV", SLOW_SERVICE, 1) == 0;

struct SlowHandler : testing::Test {
  void SetUp() override {
    ASSERT_TRUE(runs_slow_service);
    cluster.start_all();
    leader = cluster.wait_for_leader();
    ASSERT_FALSE(leader.empty()) << cluster.output("a");
  }
  std::string ask(const std::string& node, const std::string& request, const std::string& name,
                  std::chrono::milliseconds takes = {}) const {
    auto body = "{\"name\":\"" + name + "\"";
    if (request == "Add") body += ",\"amount\":" + std::to_string(takes.count());
    return cluster.http_post(node, "/api/v1/services/kv/" + request, body + "}");
  }
  std::size_t told(const std::string& what) const {
    std::size_t sum = 0;
    for (const auto& node : cluster.nodes()) sum += count(cluster.output(node), what);
    return sum;
  }

  process_cluster cluster;
  std::string leader;
};

// 7 s is longer than the node waits for an outcome, and this client waits for 2 s.
TEST_F(SlowHandler, IsExecutedOnceAndChangesNoLeader) {
  const auto before = told("is leader");
  for (const auto& [node, takes] :
       {std::pair{"a", 300ms}, {"b", 1000ms}, {"c", 2500ms}, {"a", 7000ms}}) {
    const auto name = "v" + std::to_string(takes.count());
    (void)ask(node, "Add", name, takes);
    EXPECT_TRUE(eventually([&, at = node] {
      return ask(at, "Get", name).find("\"value\":1}") != std::string::npos;
    })) << name;
    EXPECT_EQ(told("charged " + name), 1u);
  }
  EXPECT_EQ(told("is leader"), before);
  EXPECT_EQ(cluster.wait_for_leader(), leader);
}

TEST_F(SlowHandler, IsNamedInTheLogAndCounted) {
  (void)ask(leader, "Add", "v", 1500ms);
  EXPECT_TRUE(eventually([&] {
    const auto text = cluster.output(leader);
    return text.find(leader + " has been at Add of kv for 1") != std::string::npos &&
           text.find("slow_handler") != std::string::npos;
  })) << cluster.output(leader);
  const auto metrics = cluster.http_get(leader, "/metrics");
  EXPECT_NE(metrics.find("understudy_slow_handlers_total{handler=\"Add of kv\"} 1"),
            std::string::npos);
}

// SIGSTOP at work: the pulse stops too, and another one leads.
TEST_F(SlowHandler, HidesNoStoppedProcess) {
  std::jthread client{[this] { (void)ask(leader, "Add", "v", 3000ms); }};
  EXPECT_TRUE(eventually([&] { return told("charged v") == 1; }));
  cluster.signal(leader, SIGSTOP);
  const auto others = [this] {
    std::size_t lead = 0;
    for (const auto& node : cluster.nodes())
      if (node != leader) lead += count(cluster.output(node), node + " is leader");
    return lead;
  };
  EXPECT_TRUE(eventually([&] { return others() > 0; }, 10s));
  cluster.signal(leader, SIGCONT);
}

}  // namespace
}  // namespace understudy::test

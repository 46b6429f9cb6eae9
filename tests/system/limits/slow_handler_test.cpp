// Tests slow request handlers with three real processes. A slow handler runs once, is reported, and
// must not cause an election.
#include "tests/support/process_cluster.hpp"
#include "tests/support/scoped_variable.hpp"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <algorithm>
#include <signal.h>
#include <string>
#include <thread>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

std::size_t count(const std::string& text, const std::string& needle) {
  std::size_t found = 0;
  for (auto at = text.find(needle); at != std::string::npos; at = text.find(needle, at + 1))
    ++found;
  return found;
}

struct SlowHandler : testing::Test {
  const scoped_variable program = run_program(SLOW_SERVICE_PROGRAM);

  void SetUp() override {
    cluster.start_all();
    leader = cluster.wait_for_leader();
    ASSERT_FALSE(leader.empty()) << cluster.output("a");
  }
  std::string send_request(const std::string& node, const std::string& request,
                           const std::string& name, std::chrono::milliseconds delay = {}) const {
    auto body = "{\"name\":\"" + name + "\"";
    if (request == "Add") body += ",\"amount\":" + std::to_string(delay.count());
    return cluster.http_post(node, "/api/v1/services/kv/" + request, body + "}");
  }
  std::size_t count_logged(const std::string& needle) const {
    std::size_t sum = 0;
    for (const auto& node : cluster.nodes()) sum += count(cluster.output(node), needle);
    return sum;
  }

  process_cluster cluster;
  std::string leader;
};

// The longest handler (7 s) exceeds both the node's request timeout and the HTTP client's 2 s
// timeout.
TEST_F(SlowHandler, IsExecutedOnceAndCausesNoElection) {
  // The status can name the leader before the leader has logged its election.
  ASSERT_TRUE(eventually([&] { return count_logged(leader + " is leader") > 0; }));
  const auto before = count_logged("is leader");
  for (const auto& [node, delay] :
       {std::pair{"a", 300ms}, {"b", 1000ms}, {"c", 2500ms}, {"a", 7000ms}}) {
    const auto name = "v" + std::to_string(delay.count());
    (void)send_request(node, "Add", name, delay);
    EXPECT_TRUE(eventually([&, at = node] {
      return send_request(at, "Get", name).find("\"value\":1}") != std::string::npos;
    })) << name;
    EXPECT_EQ(count_logged("charged " + name), 1u);
  }
  EXPECT_EQ(count_logged("is leader"), before);
  EXPECT_EQ(cluster.wait_for_leader(), leader);
}

TEST_F(SlowHandler, IsReportedInTheLogAndInMetrics) {
  (void)send_request(leader, "Add", "v", 1500ms);
  EXPECT_TRUE(eventually([&] {
    const auto text = cluster.output(leader);
    return text.find(leader + " has been busy with Add of kv for 1") != std::string::npos &&
           text.find("slow_handler") != std::string::npos;
  })) << cluster.output(leader);
  const auto metrics = cluster.http_get(leader, "/metrics");
  EXPECT_NE(metrics.find("understudy_slow_handlers_total{handler=\"Add of kv\"} 1"),
            std::string::npos);
}

// SIGSTOP during a handler also stops the busy heartbeats, so the followers elect a new leader.
TEST_F(SlowHandler, DoesNotMaskAStoppedProcess) {
  std::jthread client{[this] { (void)send_request(leader, "Add", "v", 3000ms); }};
  EXPECT_TRUE(eventually([&] { return count_logged("charged v") == 1; }));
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

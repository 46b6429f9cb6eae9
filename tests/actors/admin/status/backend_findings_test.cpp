// Unit tests for the findings about the backends of a DNS zone.
#include "actors/admin/status/backend_findings.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

namespace understudy {
namespace {

struct BackendFindings : testing::Test {
  std::deque<capnp::MallocMessageBuilder> messages;
  cluster_health health;

  /// Adds a name server with one backend of "www" for each letter of `states`: u is up, d is down,
  /// o is up although the server's own check fails, and ? has no result yet.
  void add_server(const std::string& name, std::string_view states) {
    auto status = messages.emplace_back().initRoot<message::NodeStatus>();
    for (unsigned i = 0; auto each : status.initBackends(static_cast<unsigned>(states.size()))) {
      const char state = states[i];
      const bool fails = state == 'd' || state == 'o';
      each.setName("web" + std::to_string(++i));
      each.initServes(1).set(0, "www");
      each.setState(state == 'd' ? "down" : "up");
      each.setLocal(fails ? "down" : state == 'u' ? "up" : "unknown");
      each.setVotesDown(fails);
      each.setVotesUp(state == 'u' || state == 'o');
      if (fails) each.setReason("status 503");
    }
    health.nodes.push_back({name, node_presence::up, status.asReader(), true});
  }
  std::vector<std::string> findings() const {
    std::vector<std::string> texts;
    for (const auto& each : findings_of(health))
      texts.push_back(name_of(each.level) + (": " + each.reason));
    return texts;
  }
};

TEST_F(BackendFindings, KeepTheCauseOfAnOutageWithManyBackends) {
  add_server("a", std::string(1000, 'd'));
  EXPECT_THAT(findings(),
              testing::ElementsAre("unavailable: queries for www get SERVFAIL, because web1, web2, "
                                   "web3 and 997 more are down; web1: status 503"));
}

TEST_F(BackendFindings, IgnoreAServerWithoutResults) {
  add_server("a", "dd");
  add_server("b", "??");
  EXPECT_THAT(findings().front(), testing::StartsWith("unavailable: "));
}

TEST_F(BackendFindings, PutAnOutageBeforeAnUnreachableServer) {
  add_server("a", "d");
  health.nodes.push_back({"b", node_presence::unreachable, {}, true});
  EXPECT_THAT(findings(), testing::ElementsAre(testing::StartsWith("unavailable: queries for www"),
                                               testing::HasSubstr("node b is unreachable")));
}

TEST_F(BackendFindings, AreDegradedIfOnlySomeServersHaveNoBackend) {
  add_server("a", "uu");
  add_server("b", "dd");
  EXPECT_THAT(findings(), testing::ElementsAre(
                              "degraded: the name servers disagree: queries for www get SERVFAIL "
                              "from b, for which web1 and web2 are down; web1: status 503"));
}

TEST_F(BackendFindings, WarnOfAnOutvotedCheck) {
  add_server("a", "uu");
  add_server("b", "uo");
  EXPECT_THAT(findings(),
              testing::ElementsAre(testing::StartsWith("healthy: all 2 nodes are up"),
                                   "healthy: the check of web2 passes on other nodes, but fails "
                                   "on b: status 503"));
}

}  // namespace
}  // namespace understudy

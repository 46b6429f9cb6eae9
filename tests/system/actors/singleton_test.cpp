// Tests a singleton on three real processes: failover after SIGKILL, followed by a handover on
// request. Also tests the calls from outside the cluster to a plain actor of either placement.
#include <understudy/client.hpp>

#include "runtime/caf/post.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "tests/actors/application/singleton/desk_service.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <map>
#include <regex>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::ContainsRegex;
using testing::HasSubstr;

const std::string desk = SINGLETON_DESK_PROGRAM;

struct ticket {
  std::string node;
  std::uint64_t epoch = 0;
  std::uint64_t number = 0;
};

class SingletonOverProcesses : public testing::Test {
 protected:
  ::test::temporary_directory directory;
  std::string file = directory.path() + "/desk.toml";
  std::vector<std::uint16_t> ports = understudy::free_ports(6);
  std::map<std::string, pid_t> processes;

  explicit SingletonOverProcesses(bool is_singleton = true) {
    std::ofstream out{file};
    // The long heartbeat interval prevents failovers due to scheduling pauses on a busy machine.
    out << "[cluster]\nname = \"desk\"\n";
    if (is_singleton) out << "[singleton.tickets]\nheartbeat_ms = 300\n";
    if (!is_singleton) setenv("DESK_ON_EACH_NODE", "1", 1);
    for (unsigned i = 0; i < 3; ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      out << "[[node]]\nname = \"" << name << "\"\naddress = \"127.0.0.1:" << ports[i]
          << "\"\nadmin = \"127.0.0.1:" << ports[3 + i] << "\"\ndata = \"" << directory.path()
          << "/" << name << "\"\n";
    }
  }

  ~SingletonOverProcesses() override { unsetenv("DESK_ON_EACH_NODE"); }

  void wait_until_up(::test::program& cluster) {
    std::smatch found;
    attempts = 0;
    while (processes.size() < 3) {
      const auto line = cluster.line_with(" is up");
      ASSERT_TRUE(line) << cluster.output();
      if (std::regex_search(*line, found, std::regex{"([abc]) is up.*process ([0-9]+)"}))
        processes[found[1]] = std::stoi(found[2]);
    }
  }

  /// Requests a ticket through `node`, and retries until a request succeeds. Returns nullopt after
  /// 60 s or on a malformed reply. Other tests cover the outcomes of requests during a failover.
  std::optional<ticket> take_ticket(const std::string& node) {
    static const std::regex answer{
        R"re("number":"?([0-9]+)"?,"node":"([abc])","epoch":"?([0-9]+)"?)re"};
    std::smatch found;
    const auto until = std::chrono::steady_clock::now() + 60s;
    while (std::chrono::steady_clock::now() < until) {
      ++attempts;
      const auto ended = ::test::run(
          desk, {"call", "--config", file, "--node", node, "tickets", "Take", R"({"request":7})"});
      if (ended.code != 0) continue;
      if (!std::regex_search(ended.output, found, answer)) {
        ADD_FAILURE() << ended.output;
        return std::nullopt;
      }
      return ticket{found[2], std::stoull(found[3]), std::stoull(found[1])};
    }
    return std::nullopt;
  }

  std::uint64_t attempts = 0;  ///< The number of ticket requests since wait_until_up().

  std::string another_than(const std::string& node) { return node == "a" ? "b" : "a"; }
  endpoint admin_of(const std::string& node) {
    return {"127.0.0.1", ports[3 + static_cast<std::size_t>(node[0] - 'a')]};
  }
};

/// The parameter is true for a singleton.
class PlacementOverProcesses : public SingletonOverProcesses,
                               public testing::WithParamInterface<bool> {
 protected:
  PlacementOverProcesses() : SingletonOverProcesses(GetParam()) {}
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(wait_until_up(cluster));
    for (const auto* node : {"a", "b", "c"}) ASSERT_TRUE(take_ticket(node)) << cluster.output();
  }

  http_response post(const std::string& path, const std::string& body = "{}",
                     const std::string& wait = "wait=100") {
    http_request request{"POST", "/api/v1/services/" + path, body};
    request.headers["Prefer"] = wait;
    return *http_call(admin_of("a"), request, 120s);
  }
  std::string get(const std::string& path) {
    return http_call(admin_of("a"), {"GET", path, ""}, 60s)->body;
  }

  ::test::program cluster{desk, {"cluster", "--config", file}};
  const ref<ticket_desk> tickets = GetParam() ? ref<ticket_desk>{} : ref<ticket_desk>{"c"};
};

TEST_P(PlacementOverProcesses, OffersItsPublicRequestsToOutsideClientsForAsLongAsTheyWait) {
  client outside{file, {.timeout = 60s}};
  const auto slow = outside.call<TakeLater>(tickets, [](auto take) { take.setAfterMillis(6500); });
  const auto taken = outside.call<Take>(tickets, [](auto take) { take.setRequest(9); }).wait();
  ASSERT_TRUE(taken.done()) << taken.error_message();
  EXPECT_EQ(taken.reply().getRequest(), 9u);
  if (!GetParam()) {
    EXPECT_EQ(taken.reply().getNode(), "c");
    EXPECT_THAT(post("tickets/Take").body, HasSubstr(R"("node":"a")"));
  }
  EXPECT_THAT(outside.call<Decline>(tickets).wait().error_message(),
              HasSubstr("has no request Decline"));
  EXPECT_EQ(post("tickets/Decline").status, 404);
  EXPECT_THAT((outside.call<Take, Ticket>(service_ref{"tickets"}).wait().error_message()),
              HasSubstr(GetParam() ? "tickets is a singleton" : "tickets runs on each node"));
  if (GetParam()) {
    EXPECT_THAT(outside.call<Take>(ref<ticket_desk>{"a"}).wait().error_message(),
                HasSubstr("tickets is a singleton"));
  } else {
    EXPECT_TRUE(outside.call<Take>(ref<ticket_desk>{}).wait().done());
  }

  EXPECT_THAT(post("tickets/Take", "{}", "wait=301").body, HasSubstr("wait must be at most 300"));
  EXPECT_EQ(post("tickets/TakeLater", R"({"afterMillis":200000})", "wait=1").status, 504);
  EXPECT_THAT(
      get("/metrics"),
      ContainsRegex(
          R"(understudy_requests_total.outcome="unknown",service="tickets",type="TakeLater". 1)"));
  const auto document = get("/api/v1/openapi.json");
  EXPECT_THAT(document, HasSubstr("/api/v1/services/tickets/TakeLater"));
  EXPECT_THAT(document, testing::Not(HasSubstr("Decline")));
  EXPECT_TRUE(slow.wait().done()) << slow.error_message();
}

INSTANTIATE_TEST_SUITE_P(Both, PlacementOverProcesses, testing::Bool(),
                         [](const auto& with) { return with.param ? "OnOneNode" : "OnEachNode"; });

class EachNodeOverProcesses : public PlacementOverProcesses {};

// If the players starved anything, the test would never get past it, however fast the machine is.
TEST_P(EachNodeOverProcesses, ServesEverythingElseWhileTwoActorsCallEachOtherWithoutAPause) {
  const auto number_in = [](const std::string& text, const std::string& name) {
    std::smatch found;
    EXPECT_TRUE(std::regex_search(text, found, std::regex{name + "[\": ]+([0-9]+)"})) << text;
    return found.empty() ? 0 : std::stoull(found[1]);
  };
  const auto hits = [&] { return number_in(post("right/Take").body, "number"); };
  const auto heartbeats = [&] {
    return number_in(get("/metrics"), "understudy_event_loop_delay_seconds_count");
  };
  for (int ball = 0; ball < 20; ++ball) ASSERT_EQ(post("left/Hold").status, 200);
  const auto hits_before = hits(), heartbeats_before = heartbeats();
  for (int timers = 0; heartbeats() < heartbeats_before + 10; ++timers) {
    ASSERT_EQ(post("tickets/TakeLater", R"({"afterMillis":20})").status, 200);
    ASSERT_LT(timers, 1000);
  }
  client outside{file, {.timeout = 60s}};
  EXPECT_TRUE(outside.call<Take>(tickets).wait().done());
  EXPECT_GT(hits(), hits_before);
  cluster.signal(SIGTERM);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
}

INSTANTIATE_TEST_SUITE_P(Only, EachNodeOverProcesses, testing::Values(false));

TEST_F(SingletonOverProcesses, FailsOverAfterKillAndHandsOverOnRequest) {
  ::test::program cluster{desk, {"cluster", "--config", file}};
  ASSERT_NO_FATAL_FAILURE(wait_until_up(cluster));
  const auto first = take_ticket("a");
  ASSERT_TRUE(first) << cluster.output();
  EXPECT_EQ(take_ticket("b")->number, first->number + 1)
      << "all nodes must reach the same instance";
  const auto status = ::test::run(desk, {"status", "--config", file});
  EXPECT_EQ(status.code, 0);
  EXPECT_THAT(status.output, ContainsRegex(first->node + " +up +tickets +active +" +
                                           std::to_string(first->epoch) + " +" + first->node));

  kill(processes.at(first->node), SIGKILL);
  const auto second = take_ticket(another_than(first->node));
  ASSERT_TRUE(second) << cluster.output();
  EXPECT_GT(second->epoch, first->epoch);
  EXPECT_LE(second->number, attempts)
      << "the new instance restarts at 1, but some replies may have been lost";

  const http_request move{"POST", "/api/v1/singletons/tickets/handover", ""};
  auto response = http_call(admin_of(second->node), move, 5s);
  ASSERT_TRUE(response) << response.error().text;
  EXPECT_EQ(response->status, 202) << response->body;
  std::optional<ticket> third;
  const auto until = std::chrono::steady_clock::now() + 60s;
  while (!third || (third->epoch == second->epoch && std::chrono::steady_clock::now() < until)) {
    third = take_ticket(second->node);
    ASSERT_TRUE(third) << cluster.output();
  }
  ASSERT_TRUE(third) << cluster.output();
  EXPECT_NE(third->node, second->node);
  EXPECT_GT(third->epoch, second->epoch);
  EXPECT_EQ(http_call(admin_of(second->node), move, 5s)->status, 409)
      << "the instance no longer runs on that node";
  cluster.signal(SIGTERM);
  EXPECT_EQ(cluster.wait(), 0) << cluster.output();
}

}  // namespace
}  // namespace understudy::test

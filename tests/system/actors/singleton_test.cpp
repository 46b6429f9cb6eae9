// Tests a singleton on three real processes: failover after SIGKILL, followed by a handover on
// request, and calls from a program outside the cluster.
#include <understudy/client.hpp>

#include "runtime/net/free_ports.hpp"
#include "runtime/net/http/http_client.hpp"
#include "tests/actors/singleton/desk_service.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <csignal>
#include <fstream>
#include <map>
#include <regex>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::ContainsRegex;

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

  SingletonOverProcesses() {
    std::ofstream out{file};
    // The long heartbeat interval prevents failovers due to scheduling pauses on a busy machine.
    out << "[cluster]\nname = \"desk\"\n[singleton.tickets]\nheartbeat_ms = 300\n";
    for (unsigned i = 0; i < 3; ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      out << "[[node]]\nname = \"" << name << "\"\naddress = \"127.0.0.1:" << ports[i]
          << "\"\nadmin = \"127.0.0.1:" << ports[3 + i] << "\"\ndata = \"" << directory.path()
          << "/" << name << "\"\n";
    }
  }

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

TEST_F(SingletonOverProcesses, OffersOnlyItsPublicRequestsToAnOutsideClient) {
  ::test::program cluster{desk, {"cluster", "--config", file}};
  ASSERT_NO_FATAL_FAILURE(wait_until_up(cluster));
  ASSERT_TRUE(take_ticket("a")) << cluster.output();
  client outside{file};
  const ref<ticket_desk> tickets;
  const auto taken = outside.call<Take>(tickets, [](auto take) { take.setRequest(9); }).wait();
  ASSERT_TRUE(taken.done()) << taken.error_message();
  EXPECT_EQ(taken.reply().getRequest(), 9u);
  EXPECT_THAT(outside.call<Decline>(tickets).wait().error_message(),
              ContainsRegex("has no request Decline"));
  EXPECT_EQ(
      http_call(admin_of("a"), {"POST", "/api/v1/services/tickets/Decline", "{}"}, 5s)->status,
      404);
  for (const auto& wrong : {outside.call<Take>(ref<ticket_desk>{"a"}),
                            outside.call<Take, Ticket>(service_ref{"tickets"})})
    EXPECT_THAT(wrong.wait().error_message(), ContainsRegex("tickets is a singleton"));
}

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

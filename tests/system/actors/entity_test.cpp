// Tests entities with real processes: the HTTP paths, server-sent events, the command line, dead
// letters, and handlers that end their process.
#include "runtime/core/transport/socket.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/scoped_variable.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <netinet/in.h>
#include <regex>
#include <sys/socket.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

/// One HTTP connection that receives server-sent events.
class event_reader {
 public:
  event_reader(std::uint16_t port, const std::string& path) {
    const sockaddr_in to{.sin_family = AF_INET,
                         .sin_port = htons(port),
                         .sin_addr = {htonl(INADDR_LOOPBACK)},
                         .sin_zero = {}};
    EXPECT_EQ(::connect(socket_.get(), reinterpret_cast<const sockaddr*>(&to), sizeof to), 0);
    const auto request =
        "GET " + path + " HTTP/1.1\r\nHost: x\r\nAccept: text/event-stream\r\n\r\n";
    EXPECT_GT(::send(socket_.get(), request.data(), request.size(), MSG_NOSIGNAL), 0);
  }
  /// Waits until the stream contains `text`.
  testing::AssertionResult receives(const std::string& text) {
    const bool found = eventually([&] {
      std::array<char, 4096> part;
      for (ssize_t count;
           (count = ::recv(socket_.get(), part.data(), part.size(), MSG_DONTWAIT)) > 0;)
        received_.append(part.data(), static_cast<std::size_t>(count));
      return received_.find(text) != std::string::npos;
    });
    return found ? testing::AssertionSuccess() : testing::AssertionFailure() << received_;
  }

 private:
  owned_socket socket_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::string received_;
};

class EntityProcesses : public testing::Test {
  const scoped_variable program_ = run_program(COURIER_PROGRAM);
  const scoped_variable periodic_task_{"COURIER_PERIODIC_TASK", "1"};

 protected:
  explicit EntityProcesses(const std::string& tables = "")
      : cluster_{{"a", "b", "c"}, tables, "partitions = 2\n"} {}

  void SetUp() override {
    cluster_.start_all();
    ASSERT_TRUE(cluster_.wait_until_ready()) << cluster_.output("a");
  }
  std::string get(const std::string& path, const std::string& node = "a") {
    return cluster_.http_get(node, "/api/v1/services/kv/" + path);
  }
  /// Spares the test the minute for which a crash parks its key. The crashes of an item still
  /// count.
  void end_pauses() { (void)cluster_.http_post("a", "/api/v1/tasks/resume", ""); }
  /// Sends a call, and repeats it under one idempotency key while it gets no definite response.
  std::string post(const std::string& path, const std::string& body,
                   const std::string& node = "a") {
    const auto key = "Idempotency-Key: " + std::to_string(++post_count_) + "\r\n";
    std::string response;
    (void)eventually([&] {
      response = cluster_.http_post(node, "/api/v1/services/kv/" + path, body, key);
      return !response.empty() && !response.starts_with("HTTP/1.1 50");
    });
    return response;
  }
  std::string command(const std::string& words) { return cluster_.command("a", words).output; }
  std::string all_output() {
    return cluster_.output("a") + cluster_.output("b") + cluster_.output("c");
  }

  /// Restarts the nodes that have crashed, as a process supervisor would, until `done` is true
  /// and at least `crashes_min` processes have ended.
  void supervise_until(const std::function<bool()>& done, unsigned crashes_min) {
    unsigned crashes = 0;
    EXPECT_TRUE(eventually(
        [&] {
          for (const auto& node : cluster_.nodes())
            if (const int code = cluster_.wait_for_exit(node, 0ms); code != -1000) {
              // On a slow machine, the node exits before it has printed its stack.
              EXPECT_THAT(code, testing::AnyOf(-SIGABRT, 128 + SIGABRT));
              ++crashes;
              cluster_.start(node);
            }
          // The peers act on a crash before the process has written its stack and ended.
          return done() && crashes >= crashes_min;
        },
        90s))
        << all_output();
  }

  process_cluster cluster_;
  unsigned post_count_ = 0;
};

TEST_F(EntityProcesses, ServeOnlyPublicRequestsAndStates) {
  EXPECT_THAT(get("sink/k"), HasSubstr(R"("exists":false)"));
  EXPECT_THAT(post("sink/k/Add", R"({"amount":2})"), HasSubstr(R"({"count":2})"));
  EXPECT_THAT(post("sink/k/Count", "", "b"), HasSubstr(R"({"count":2})"));
  EXPECT_THAT(get("sink/k", "c"), HasSubstr(R"("count":2)"));
  EXPECT_THAT(post("sink/k/Note", "{}"), HasSubstr("sink has no public request Note"));
  EXPECT_THAT(post("vault/k/Add", "{}"), HasSubstr(" 404 "));
  EXPECT_THAT(get("vault/k"), HasSubstr("the state of vault is private"));
  for (const auto* path :
       {"Invoke", "OutboxRequest", "mailer/k/Mail", "sink/k", "sink", "nothing/k/Add"})
    EXPECT_THAT(post(path, "{}"), HasSubstr(" 404 ")) << path;
  EXPECT_THAT(post("sink/k/Add", R"({"amuont":2})"), HasSubstr(" 400 "));
  EXPECT_THAT(post("sink/" + std::string(1025, 'k') + "/Add", "{}"),
              HasSubstr("the maximum is 1024"));
  EXPECT_THAT(post("source/k/Emit", R"({"to":"x","failAfterSending":true})"), HasSubstr(" 422 "));

  EXPECT_THAT(command(R"(call sink 'a/../b c' Add '{"amount":5}')"), HasSubstr(R"({"count":5})"));
  EXPECT_THAT(get("sink/-?key=a%2F..%2Fb%20c"), HasSubstr(R"("count":5)"));
  EXPECT_THAT(command("call kv sink 'a/../b c'"), HasSubstr(R"("count":5)"));
  EXPECT_THAT(command("call sunk k Add {}"), HasSubstr("has no entity type sunk"));
}

TEST_F(EntityProcesses, SplitThePathBeforeDecodingIt) {
  EXPECT_THAT(post("sink/x%2FAdd/Add", R"({"amount":3})"), HasSubstr(R"({"count":3})"));
  EXPECT_THAT(get("sink/x%2FAdd"), HasSubstr(R"("count":3)"));
  EXPECT_THAT(get("sink/x/Add"), HasSubstr("send the request Add with POST"));
  for (const auto* path : {"sink/x%2FAdd", "sink%2Fx/Add"})
    EXPECT_THAT(post(path, "{}"), HasSubstr(" 404 ")) << path;
  EXPECT_THAT(cluster_.http_get("a", "/api%2Fv1/status"), HasSubstr(" 404 "));
}

TEST_F(EntityProcesses, StreamStatesAndStaleness) {
  event_reader events{cluster_.admin_port("c"), "/api/v1/services/kv/sink/to"};
  EXPECT_TRUE(events.receives("data: null\n\n"));
  post("source/from/Emit", R"({"to":"to","count":3})");
  EXPECT_TRUE(events.receives(R"(data: {"count":3,)"));
  cluster_.kill_hard("a");
  cluster_.kill_hard("b");
  EXPECT_TRUE(events.receives("event: stale\n"));
  cluster_.start("a");
  post("sink/to/Add", R"({"amount":1})");
  EXPECT_TRUE(events.receives(R"(data: {"count":4,)"));
}

TEST_F(EntityProcesses, ListReplayAndDiscardDeadLetters) {
  post("source/from/Emit", R"({"to":"to","count":2,"asNote":true,"behavior":"reject"})");
  post("source/from/Mail", "{}");
  ASSERT_TRUE(eventually([&] {
    return command("status").find(
               "0 messages in the outbox (oldest 0 ms), 0 timers, 2 dead letters") !=
           std::string::npos;
  })) << command("status");
  EXPECT_THAT(get("source/from"), HasSubstr(R"("answered":1,"rejected":0)"));
  const auto listed = command("dead-letters");
  std::smatch id;
  ASSERT_TRUE(std::regex_search(
      listed, id,
      std::regex{
          R"((\d-[0-9a-f]{16}) +message +source\[from\] +sink\[to\] +Note +told to reject)"}))
      << listed;
  EXPECT_THAT(command("dead-letters --json"),
              HasSubstr(R"("body":{"number":1,"behavior":"reject"})"));
  EXPECT_THAT(command("dead-letters replay " + id[1].str()), HasSubstr("told to reject"));
  EXPECT_THAT(command("dead-letters discard " + id[1].str()), HasSubstr("discarded"));
  EXPECT_THAT(command("dead-letters discard " + id[1].str()), HasSubstr("has no dead letter"));
  post("sink/to/Repair", "");
  EXPECT_THAT(command("dead-letters replay --all"), HasSubstr("replayed"));
  EXPECT_THAT(get("sink/to"), HasSubstr(R"("count":1,)"));
  EXPECT_THAT(command("dead-letters"), HasSubstr("kv has 0 dead letters"));
}

// More dead letters fail again than one page holds.
TEST_F(EntityProcesses, TryEveryDeadLetterOnce) {
  post("source/from/Emit", R"({"to":"broken","count":120,"asNote":true,"behavior":"reject"})");
  post("source/from/Emit", R"({"to":"to","count":130,"asNote":true,"behavior":"reject"})");
  ASSERT_TRUE(eventually(
      [&] { return command("dead-letters").find("has 250 dead letters") != std::string::npos; }));
  std::smatch cursor;
  const auto first_page = command("dead-letters");
  ASSERT_TRUE(std::regex_search(first_page, cursor, std::regex{"--cursor ([0-9a-f]+)"}));
  EXPECT_THAT(command("dead-letters " + cursor[0].str()), testing::Not(HasSubstr(cursor[1].str())));
  post("sink/to/Repair", "");
  EXPECT_THAT(command("dead-letters replay --all"), HasSubstr("kv: 130 replayed, 120 failed"));
  EXPECT_THAT(command("dead-letters discard --all"), HasSubstr("kv: 120 discarded, 0 failed"));
}

TEST_F(EntityProcesses, ReportABugInAHandlerWithStatus500) {
  post("sink/to/Add", "");  // Waits for a leader.
  const auto response = cluster_.http_post("a", "/api/v1/services/kv/source/from/Emit",
                                           R"({"count":0,"behavior":"bug"})");
  EXPECT_THAT(response, testing::AllOf(HasSubstr(" 500 "), HasSubstr(R"("reason":"internalError")"),
                                       testing::Not(HasSubstr("secret"))));
  EXPECT_TRUE(eventually([&] {
    return cluster_.http_get("a", "/metrics")
                   .find(R"(outcome="error",service="kv",type="source.Emit"} 1)") !=
               std::string::npos &&
           all_output().find("secret index") != std::string::npos;
  }));
}

TEST_F(EntityProcesses, ReplayAnEffectThatFailsAgainOnlyOnce) {
  post("source/from/Arm", R"({"behavior":"reject"})");
  post("source/from/Emit", R"({"asPostcard":true})");
  const auto list = [&] { return cluster_.http_get("a", "/api/v1/dead-letters/kv"); };
  const auto has_both = [&] { return list().find(R"("total":2)") != std::string::npos; };
  ASSERT_TRUE(eventually(has_both));
  std::smatch id;
  const auto listed = list();
  ASSERT_TRUE(std::regex_search(listed, id, std::regex{R"re("id":"([^"]*)","kind":"effect")re"}));
  EXPECT_THAT(command("dead-letters replay --all"), HasSubstr(id[1].str() + ": replayed"));
  ASSERT_TRUE(eventually(has_both));
  EXPECT_THAT(list(), HasSubstr(id[0].str()));
}

// How many nodes crash before the first reports arrive depends on the machine's speed. The
// simulation checks the exact number.
TEST_F(EntityProcesses, ParkMessagesAndEffectsThatAbort) {
  unsigned expected = 0;
  for (const auto& [request, body] : {std::pair{"Emit", R"({"to":"to","behavior":"crash"})"},
                                      {"Mail", R"({"behavior":"crash"})"}}) {
    const auto path = std::string{"/api/v1/services/kv/source/from/"} + request;
    const auto wanted = R"("total":)" + std::to_string(++expected);
    supervise_until(
        [&, json = body] {
          (void)cluster_.http_post("a", path, json, "Idempotency-Key: " + path + "\r\n");
          end_pauses();
          return cluster_.http_get("a", "/api/v1/dead-letters/kv").find(wanted) !=
                 std::string::npos;
        },
        /*crashes_min=*/2);
  }
  EXPECT_THAT(all_output(), HasSubstr("the handler crashed its node twice"));
  EXPECT_THAT(all_output(), HasSubstr("crashing in the handler: Item to sink of kv"));
  EXPECT_THAT(command("dead-letters replay --all"), HasSubstr("skipped, because it has crashed"));
  ASSERT_TRUE(cluster_.wait_until_ready());
  end_pauses();
  post("source/from/Emit", R"({"to":"to"})");
  EXPECT_TRUE(
      eventually([&] { return get("sink/to").find(R"("count":1,)") != std::string::npos; }));
}

struct StallingProcesses : EntityProcesses {
  StallingProcesses()
      : EntityProcesses("[timing]\nrequest_timeout_ms = 1500\nstall_timeout_ms = 2000\n") {}
};

TEST_F(StallingProcesses, ParkAMessageWhoseHandlerNeverReturns) {
  supervise_until(
      [&] {
        (void)cluster_.http_post("a", "/api/v1/services/kv/source/from/Emit",
                                 R"({"to":"to","behavior":"hang"})", "Idempotency-Key: k\r\n");
        end_pauses();
        return cluster_.http_get("a", "/api/v1/dead-letters/kv").find(R"("total":1)") !=
               std::string::npos;
      },
      /*crashes_min=*/2);
  EXPECT_THAT(all_output(), HasSubstr("the handler Item to sink of kv has not returned"));
  EXPECT_THAT(post("sink/to/Add", R"({"amount":1})"), HasSubstr(R"({"count":1})"));
}

TEST_F(EntityProcesses, ParkAPeriodicTaskThatAbortsUntilItIsResumed) {
  const auto is_parked = [&](const std::string& node) {
    return cluster_.http_get(node, "/api/v1/status").find("periodic task of kv") !=
           std::string::npos;
  };
  supervise_until(
      [&] {
        (void)cluster_.http_post("a", "/api/v1/services/kv/Ping", R"({"number":1})");
        return std::ranges::all_of(cluster_.nodes(), is_parked);
      },
      /*crashes_min=*/1);
  EXPECT_THAT(all_output(), HasSubstr("(SIGABRT), and is parked as a whole"));
  EXPECT_THAT(post("Ping", R"({"number":0})"), HasSubstr(" 200 "));
  EXPECT_TRUE(eventually([&] {
    (void)command("dead-letters resume");
    return std::ranges::none_of(cluster_.nodes(), is_parked);
  }));
  // The files still have the crashes, but must also have their end.
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  for (const auto& node : cluster_.nodes()) cluster_.start(node);
  const auto serves = [&](const std::string& node) {
    return cluster_.http_get(node, "/readyz").find(" 200 ") != std::string::npos;
  };
  EXPECT_TRUE(eventually([&] {
    return std::ranges::all_of(cluster_.nodes(), serves) &&
           std::ranges::none_of(cluster_.nodes(), is_parked);
  }));
}

}  // namespace
}  // namespace understudy::test

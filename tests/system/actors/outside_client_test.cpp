// Tests understudy::client against real processes of tally_program, and against scripted servers
// for the responses that a real node does not give on demand.
#include <understudy/client.hpp>

#include "messages/text.hpp"
#include "runtime/client/responses.hpp"
#include "runtime/core/transport/capnp_body.hpp"
#include "runtime/live/net/http/http_client.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/secure_cluster.hpp"
#include "tests/system/actors/tally.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <kj/encoding.h>

#include <atomic>
#include <csignal>
#include <future>
#include <thread>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;

const client_options patient{.timeout = 60s, .attempt_timeout = 1s};
const ref<tally::counter> visits{"visits"};

auto amount(std::int64_t value, std::uint16_t delay_ms = 0) {
  return [value, delay_ms](tally::Add::Builder add) {
    add.setAmount(value);
    add.setDelayMillis(delay_ms);
  };
}

/// Returns the reply's value, or -1 after a test failure.
std::int64_t value_of(const call_result<tally::Count>& result) {
  EXPECT_TRUE(result.wait().done()) << result.error_message();
  return result.done() ? result.reply().getValue() : -1;
}

template <class Reply>
std::string rejection_of(const call_result<Reply>& result) {
  EXPECT_TRUE(result.wait().rejected()) << result.error_message();
  return result.error_message();
}

struct started_cluster : process_cluster {
  explicit started_cluster(std::vector<std::string> names = {"a", "b", "c"},
                           std::string service = "")
      : process_cluster(std::move(names), "", std::move(service), "lan") {
    start_all();
    if (!wait_until_ready()) throw std::runtime_error{"not ready: " + output("a")};
  }
  /// Returns a client that tries the node `first` first.
  client client_of(const std::string& first) const {
    std::vector<std::string> addresses{"127.0.0.1:" + std::to_string(admin_port(first))};
    for (const auto& each : nodes())
      if (each != first) addresses.push_back("127.0.0.1:" + std::to_string(admin_port(each)));
    return client::from_addresses(addresses, patient);
  }
  /// Returns the number of successful requests `type` to a counter that have entered at `node`.
  int calls_at(const std::string& node, const std::string& type) const {
    auto page = http_call({"127.0.0.1", admin_port(node)}, {"GET", "/metrics", ""}, 60s);
    const auto series = R"(outcome="done",service="kv",type="counter.)" + type + "\"} ";
    return std::stoi(page->body.substr(page->body.find(series) + series.size()));
  }
};

/// Collects what the client's thread reports.
struct reports {
  std::function<void(const std::string&)> sink() {
    return [this](const std::string& line) {
      const std::lock_guard lock{mutex};
      text += line + "\n";
    };
  }
  auto watcher() {
    return [add = sink()](const update<tally::Count>& now) {
      add((now.is_stale() ? "stale " : "fresh ") +
          (now.exists() ? std::to_string(now.state().getValue()) : "absent"));
    };
  }
  testing::AssertionResult receive(const std::string& part) {
    const auto snapshot = [this] {
      const std::lock_guard lock{mutex};
      return text;
    };
    if (eventually([&] { return snapshot().find(part) != std::string::npos; }))
      return testing::AssertionSuccess();
    return testing::AssertionFailure() << snapshot();
  }

  std::mutex mutex;
  std::string text;
};

/// Answers one request per connection with the next of `responses`, then closes the connection. An
/// empty response closes the connection without an answer. The body of an Add ends with a zero
/// word.
class scripted_server {
 public:
  explicit scripted_server(std::vector<std::string> responses) {
    sockaddr_in at{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    socklen_t size = sizeof at;
    auto* generic = reinterpret_cast<sockaddr*>(&at);
    if (::bind(listener_.get(), generic, size) != 0 || ::listen(listener_.get(), 8) != 0 ||
        ::getsockname(listener_.get(), generic, &size) != 0)
      throw std::runtime_error{"cannot listen"};
    address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
    thread_ = std::thread([this, script = std::move(responses)] {
      for (const auto& response : script) {
        const owned_socket peer{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)};
        if (peer.get() < 0) break;
        auto& request = received_.emplace_back();
        for (std::string part; !(part = receive_raw(peer)).empty();)
          if ((request += part)
                  .ends_with(request.starts_with("GET") ? "\r\n\r\n" : std::string(8, '\0')))
            break;
        send_raw(peer, response);
      }
    });
  }
  ~scripted_server() { requests(); }

  /// Stops the server and returns the requests.
  std::vector<std::string> requests() {
    ::shutdown(listener_.get(), SHUT_RDWR);
    if (thread_.joinable()) thread_.join();
    return received_;
  }

  std::string address;

 private:
  owned_socket listener_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::vector<std::string> received_;
  std::thread thread_;
};

std::string json_response(int status, const std::string& body) {
  return serialize_http(http_response{status, body});
}

http_response count_response(std::int64_t value, http_headers headers = {}) {
  capnp::MallocMessageBuilder arena;
  arena.initRoot<tally::Count>().setValue(value);
  return {200, to_bytes(arena), capnp_content_type, std::move(headers)};
}

std::string directory_response(const std::string& replication) {
  return json_response(200, R"({"services":[{"name":"kv","requests":["Add"],"replication":")" +
                                replication + "\"}]}");
}

call_result<tally::Count> add_at(const scripted_server& server,
                                 const submit_options& options = {}) {
  return client::from_addresses({server.address}, {.timeout = 60s})
      .call<tally::Add, tally::Count>(service_ref{"kv"}, amount(1), options)
      .wait();
}

class OutsideClient : public testing::Test {
  const scoped_variable program_ = run_program(TALLY_PROGRAM);
};

TEST_F(OutsideClient, CallsReadsAndRejects) {
  const started_cluster cluster{{"a"}};
  client outside{cluster.config_file(), patient};
  EXPECT_FALSE(outside.read(visits).wait().exists());
  constexpr std::int64_t beyond_double = (std::int64_t{1} << 62) + 1;
  const auto added =
      outside.call<tally::Add>(visits, amount(beyond_double), {.idempotency_key = 7});
  EXPECT_EQ(value_of(added), beyond_double);
  EXPECT_EQ(
      value_of(outside.call<tally::Add>(visits, amount(beyond_double), {.idempotency_key = 7})),
      beyond_double);
  EXPECT_FALSE(added.index().is_none());
  const auto local = outside.read(
      visits, {.reads = {.mode = read_policy::kind::local, .min_index = added.index()}});
  EXPECT_EQ(value_of(local), beyond_double);
  EXPECT_EQ(value_of(outside.call<tally::Get>(visits)), beyond_double);
  const auto echoed = outside.call<tally::Echo, tally::Echo>(
      service_ref{"kv"}, [](auto echo) { echo.setName("\"1234567890123456789\\"); });
  EXPECT_STREQ(echoed.wait().reply().getName().cStr(), "\"1234567890123456789\\");

  EXPECT_EQ(outside.call<tally::Add>(visits, amount(-1)).wait().reason(), message::Reason::FAILED);
  rejection_of(outside.call<tally::Add>(visits, amount(1), {.read_only = true}));
  EXPECT_THAT(rejection_of(outside.call<tally::Reset>(visits)),
              HasSubstr("no public request Reset"));
  EXPECT_THAT(rejection_of(outside.read(ref<tally::safe>{"x"})), HasSubstr("is private"));
  struct unlisted : tally::counter {};
  EXPECT_THAT(rejection_of(outside.read(ref<unlisted>{"x"})),
              HasSubstr("unlisted is not an entity"));
  EXPECT_THAT(rejection_of(outside.read(ref<tally::counter>{""})), HasSubstr("must not be empty"));
  EXPECT_THAT(
      rejection_of(outside.call<tally::Echo>(visits, [](auto echo) { echo.initName(1u << 20); })),
      HasSubstr("the limit is"));
  EXPECT_TRUE(outside.call<tally::Reset>(ref<tally::safe>{"x"}).wait().done());

  for (const std::string& key :
       std::vector<std::string>{"a/b", "/", ".", "..", "-", "a b+c", "%2F", "?x=#&", "a\r\nb",
                                "Zo\xc3\xab", "a/+ &=%"}) {
    const auto result = outside.call<tally::Echo>(ref<tally::counter>{key}).wait();
    ASSERT_TRUE(result.done()) << key << ": " << result.error_message();
    const auto bytes = result.reply().getBytes().asChars();
    EXPECT_EQ(std::string(bytes.begin(), bytes.size()), key);
    EXPECT_EQ(value_of(outside.call<tally::Add>(ref<tally::counter>{key}, amount(1))), 1) << key;
  }
}

TEST_F(OutsideClient, ExecutesEachCallOnceAndKeepsWatchingWhenTheLeaderIsKilled) {
  started_cluster cluster;
  const auto leader = cluster.wait_for_leader();
  reports seen;
  auto outside = cluster.client_of(leader);
  outside.watch(visits, seen.watcher());
  ASSERT_TRUE(seen.receive("fresh absent"));
  std::mutex mutex;
  std::vector<call_result<tally::Count>> calls;
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i)
    threads.emplace_back([&] {
      for (int n = 0; n < 500; ++n) {
        const auto started = outside.call<tally::Add>(visits, amount(1));
        const std::lock_guard lock{mutex};
        calls.push_back(started);
      }
    });
  for (auto& each : threads) each.join();
  calls[500].wait();
  cluster.kill_hard(leader);

  std::set<std::int64_t> replies;
  for (const auto& each : calls) replies.insert(value_of(each));
  EXPECT_EQ(replies.size(), 2000u);
  EXPECT_EQ(value_of(outside.read(visits)), 2000);
  EXPECT_TRUE(seen.receive("stale"));
  EXPECT_TRUE(seen.receive("fresh 2000"));
}

TEST_F(OutsideClient, LearnsTheOtherNodesFromItsOnlySeed) {
  started_cluster cluster;
  auto caller =
      client::from_addresses({"127.0.0.1:" + std::to_string(cluster.admin_port("a"))}, patient);
  EXPECT_EQ(value_of(caller.call<tally::Add>(visits, amount(1))), 1);
  cluster.kill_hard("a");
  EXPECT_EQ(value_of(caller.call<tally::Add>(visits, amount(1))), 2);
}

TEST_F(OutsideClient, LeavesAStoppedNodeWhoseLateRequestHasNoEffect) {
  const started_cluster cluster;
  const auto leader = cluster.wait_for_leader();
  auto outside = cluster.client_of(leader);
  ASSERT_EQ(value_of(outside.call<tally::Add>(visits, amount(1))), 1);
  cluster.signal(leader, SIGSTOP);
  // One of three concurrent calls goes to the stopped node.
  std::vector<call_result<tally::Count>> calls;
  for (int i = 0; i < 3; ++i) calls.push_back(outside.call<tally::Add>(visits, amount(1)));
  std::set<std::int64_t> replies;
  for (const auto& each : calls) replies.insert(value_of(each));
  EXPECT_THAT(replies, testing::ElementsAre(2, 3, 4));
  cluster.signal(leader, SIGCONT);
  EXPECT_EQ(value_of(cluster.client_of(leader).call<tally::Add>(visits, amount(1))), 5);
}

TEST_F(OutsideClient, SpreadsItsCallsButKeepsLocalReadsAtOneNode) {
  started_cluster cluster;
  auto outside = cluster.client_of("b");
  std::int64_t total = 0;
  const auto add = [&] {
    EXPECT_EQ(value_of(outside.call<tally::Add>(visits, amount(1))), ++total);
  };
  const auto counts = [&](const std::string& type) {
    return std::vector{cluster.calls_at("a", type), cluster.calls_at("b", type),
                       cluster.calls_at("c", type)};
  };
  ASSERT_TRUE(eventually([&] { return add(), std::ranges::min(counts("Add")) > 0; }));
  const auto before = counts("Add");
  for (int i = 0; i < 30; ++i) {
    add();
    EXPECT_TRUE(outside.read(visits, {.reads = {.mode = read_policy::kind::local}}).wait().done());
  }
  EXPECT_TRUE(eventually([&] {
    return counts("Add") == std::vector{before[0] + 10, before[1] + 10, before[2] + 10} &&
           counts("read") == std::vector{0, 30, 0};
  })) << testing::PrintToString(std::vector{before, counts("Add"), counts("read")});
}

TEST_F(OutsideClient, StaysAtOneNodeWithSeveralWriters) {
  const started_cluster cluster{{"a", "b", "c"}, "replication = \"leader-leader\"\n"};
  auto outside = cluster.client_of("b");
  for (int i = 1; i <= 30; ++i) EXPECT_EQ(value_of(outside.call<tally::Add>(visits, amount(1))), i);
  EXPECT_TRUE(eventually([&] { return cluster.calls_at("b", "Add") == 30; }));
}

/// A node that serves any number of calls, and counts them.
struct counting_node {
  counting_node() {
    server->serve([this](const http_request& request, const http_reply& reply) {
      if (request.path == "/readyz") return reply.send({is_ready ? 200 : 503, "{}"});
      if (request.method == "GET")
        return reply.send({200, R"({"services":[{"name":"kv","requests":["Add"],)"
                                R"("replication":"leader-follower","any_node":true}]})"});
      ++calls;
      const auto* reason = next_rejection.exchange(nullptr);
      reply.send(reason ? http_failure(503, "rejected", reason, "") : count_response(0));
    });
  }
  std::string address() const { return "127.0.0.1:" + std::to_string(server->port()); }

  std::atomic<bool> is_ready{true};
  std::atomic<const char*> next_rejection{nullptr};
  std::atomic<int> calls{0};
  std::unique_ptr<http_server> server = std::move(*http_server::bind({"127.0.0.1", 0}));
};

/// A client that has begun to spread its calls over the nodes a and c. Node b is not ready.
struct SpreadingClient : testing::Test {
  SpreadingClient() {
    b.is_ready = false;
    EXPECT_TRUE(eventually([this] { return add(1), c.calls > 0; }));
    a.calls = c.calls = 0;
  }
  void add(int count, const submit_options& options = {}) {
    for (int i = 0; i < count; ++i)
      value_of(outside.call<tally::Add, tally::Count>(service_ref{"kv"}, amount(1), options));
  }
  std::vector<int> calls() const { return {a.calls, b.calls, c.calls}; }

  const submit_options at_home{.acknowledge = acknowledgement::async};
  counting_node a, b, c;
  client outside =
      client::from_addresses({a.address(), b.address(), c.address()}, {.timeout = 60s});
};

TEST_F(SpreadingClient, SendsNoCallToANodeThatIsNotReady) {
  add(10);
  EXPECT_THAT(calls(), testing::ElementsAre(5, 0, 5));
  a.is_ready = false;
  a.next_rejection = "stopping";
  add(10);
  add(10, at_home);
  EXPECT_THAT(calls(), testing::ElementsAre(6, 0, 25));
}

TEST_F(SpreadingClient, KeepsSpreadingAndKeepsItsHomeUnderOverload) {
  a.next_rejection = c.next_rejection = "overloaded";
  add(10);
  EXPECT_THAT(calls(), testing::ElementsAre(6, 0, 6));
  add(10, at_home);
  EXPECT_THAT(calls(), testing::ElementsAre(16, 0, 6));
}

TEST_F(OutsideClient, NeverResendsAWriteWithLeaderLeader) {
  started_cluster cluster{{"a", "b", "c"}, "replication = \"leader-leader\"\n"};
  auto outside = cluster.client_of("a");
  const auto slow = outside.call<tally::Add>(ref<tally::counter>{"slow"}, amount(1, 60'000));
  ASSERT_TRUE(
      eventually([&] { return cluster.output("a").find("adding to slow") != std::string::npos; }));
  cluster.kill_hard("a");
  EXPECT_EQ(slow.wait().outcome(), outcome_kind::unknown);

  const auto next = cluster.client_of("a").call<tally::Add>(visits, amount(1)).wait();
  EXPECT_EQ(value_of(next), 1);
  EXPECT_EQ(value_of(cluster.client_of("c").read(visits,
                                                 {.reads = {.min_vector = next.session_token()}})),
            1);
  EXPECT_THAT(cluster.output("b") + cluster.output("c"), HasSubstr("adding to visits"));
  EXPECT_THAT(cluster.output("b") + cluster.output("c"), Not(HasSubstr("adding to slow")));
}

TEST_F(OutsideClient, LogsInOverTls) {
  const secure_cluster cluster{{"a"}};
  reports errors;
  client shop{cluster.config_file(),
              {.timeout = 60s, .secret = cluster.secrets.at("shop"), .on_error = errors.sink()}};
  const ref<tally::counter> hats{"shop:hats"};
  for (int i = 1; i <= 3; ++i) EXPECT_EQ(value_of(shop.call<tally::Add>(hats, amount(1))), i);
  EXPECT_THAT(rejection_of(shop.read(visits)), HasSubstr("check the rights of shop"));
  shop.watch(visits, [](tally::Count::Reader) {});
  EXPECT_TRUE(errors.receive("cannot watch counter"));
  shop.watch(hats, errors.watcher());
  EXPECT_TRUE(errors.receive("fresh 3"));

  client intruder{cluster.config_file(), {.timeout = 60s, .secret = "wrong-secret"}};
  EXPECT_THAT(rejection_of(intruder.read(hats)),
              testing::AllOf(Not(HasSubstr("wrong-secret")), Not(HasSubstr("timed out"))));
  EXPECT_THROW((client{cluster.config_file(), {.secret = "a\r\nb"}}), std::invalid_argument);
}

TEST_F(OutsideClient, ActsForEndUsersOnlyWithThePermission) {
  const secure_cluster cluster{{"a"}};
  client web{cluster.config_file(),
             {.timeout = 60s, .secret = cluster.users("add web --role write --impersonate")}};
  client writer{cluster.config_file(), {.timeout = 60s, .secret = cluster.secrets.at("writer")}};
  const auto add = [](client& from, const std::string& name) {
    return from.call<tally::Add>(
        visits, amount(1), {.idempotency_key = 7, .on_behalf_of = principal{name, {"a", "b"}}});
  };
  EXPECT_EQ(value_of(add(web, "Žofie")), 1);
  EXPECT_EQ(value_of(add(web, "bob")), 2);
  EXPECT_EQ(value_of(add(web, "Žofie")), 1);
  EXPECT_THAT(rejection_of(add(web, "a\r\nb")), HasSubstr("the caller's name"));
  EXPECT_THAT(rejection_of(add(writer, "bob")), HasSubstr("a user with --impersonate"));
}

// The calls that wait outnumber the 64 running calls, and the call that ends the wait comes last.
TEST_F(OutsideClient, MakesOtherCallsWhileItWaitsForLateReplies) {
  const scoped_variable with_gate{"UNDERSTUDY_TEST_GATE", "1"};
  const started_cluster cluster;
  auto outside = cluster.client_of("b");
  const ref<tally::gate> gate{"g"};
  std::vector<call_result<tally::Count>> waiting;
  for (int i = 0; i < 100; ++i) waiting.push_back(outside.call<tally::Get>(gate));
  for (std::int64_t released = 0; released < 100 && !HasFailure();)
    released += value_of(outside.call<tally::Reset>(gate));
  for (const auto& each : waiting) EXPECT_EQ(value_of(each), 7);
}

TEST_F(OutsideClient, RejectsCallsWhileAllNodesAreDown) {
  const process_cluster cluster;
  reports seen;
  client outside{cluster.config_file(), {.timeout = 300ms}};
  EXPECT_THAT(rejection_of(outside.call<tally::Add>(visits, amount(1))), HasSubstr(" 300 ms"));
  outside.watch(visits, seen.watcher());
  EXPECT_TRUE(seen.receive("stale absent"));
}

TEST_F(OutsideClient, SurvivesCallbacksThatWaitOrDestroyTheClient) {
  process_cluster cluster{{"a"}};
  reports errors;
  auto outside = std::make_unique<client>(cluster.config_file(),
                                          client_options{.timeout = 1h, .on_error = errors.sink()});
  const auto pending = outside->call<tally::Add>(visits, amount(1));
  outside->watch(visits, [pending](const update<tally::Count>&) { pending.wait(); });
  EXPECT_TRUE(errors.receive("a callback threw an exception: wait() would block"));
  const auto started = std::make_shared<std::promise<void>>();
  outside->watch(visits, [&outside, started](const update<tally::Count>&) {
    started->get_future().wait();
    outside.reset();
  });
  started->set_value();
  EXPECT_THAT(rejection_of(pending), HasSubstr("the client has stopped"));
}

TEST_F(OutsideClient, RejectsACallThatHasSpentMostOfItsTimeoutInTheQueue) {
  const process_cluster cluster;
  std::promise<void> is_blocked;
  std::promise<void> may_continue;
  client outside{cluster.config_file(), {.timeout = 400ms, .attempt_timeout = 200ms}};
  outside.watch(visits, [&](const update<tally::Count>&) {
    is_blocked.set_value();
    may_continue.get_future().wait();
  });
  is_blocked.get_future().wait();
  const auto queued = outside.call<tally::Add>(visits, amount(1));
  EXPECT_FALSE(eventually([&] { return queued.completed(); }, 250ms));
  may_continue.set_value();
  EXPECT_THAT(rejection_of(queued), HasSubstr("in the client's queue"));
}

TEST_F(OutsideClient, CancelWaitsForTheRunningCallbackAndFreesTheWatchSlot) {
  const process_cluster cluster;
  std::promise<void> has_started;
  std::atomic<bool> has_cancelled{false};
  client outside{cluster.config_file()};
  const auto watch = outside.watch(visits, [&](const update<tally::Count>&) {
    has_started.set_value();
    EXPECT_FALSE(eventually([&] { return has_cancelled.load(); }, 100ms));
  });
  has_started.get_future().wait();
  watch.cancel();
  has_cancelled = true;
  for (int i = 0; i < 300; ++i) outside.watch(visits, [](const update<tally::Count>&) {}).cancel();
}

TEST_F(OutsideClient, BoundsItsQueueAndCompletesAllCallsInTheDestructor) {
  const process_cluster cluster;
  std::vector<call_result<tally::Echo>> calls;
  {
    client outside{cluster.config_file(), {.timeout = 1h}};
    const std::string text(1'000'000, 'x');
    while (calls.size() < 200 && (calls.empty() || !calls.back().completed()))
      calls.push_back(outside.call<tally::Echo>(visits, [&](auto echo) { echo.setName(text); }));
    EXPECT_THAT(calls.back().error_message(), HasSubstr("queue is full"));
  }
  for (const auto& each : calls) EXPECT_TRUE(each.rejected());
}

TEST_F(OutsideClient, RetriesUnderOneKeyAndDistrustsARejectionAfterDoubt) {
  const auto refusal =
      json_response(422, R"({"outcome":"rejected","reason":"failed","text":"no"})");
  scripted_server server{{directory_response("leader-follower"), "", refusal}};
  const auto result = add_at(server);
  EXPECT_EQ(result.outcome(), outcome_kind::unknown);
  EXPECT_NE(result.reason(), message::Reason::FAILED);
  const auto requests = server.requests();
  ASSERT_EQ(requests.size(), 3u);
  EXPECT_THAT(requests[1], HasSubstr("Idempotency-Key"));
  auto retry = requests[2];
  const auto age = retry.find("Understudy-Retry-Age: ");
  ASSERT_NE(age, retry.npos);
  EXPECT_EQ(requests[1], retry.erase(age, retry.find('\n', age) + 1 - age));
}

TEST_F(OutsideClient, ResendsAWriteWithoutDeduplicationOnlyAfterARejection) {
  const auto busy = json_response(503, R"({"outcome":"rejected","reason":"overloaded","text":""})");
  const auto reply = serialize_http(count_response(5));
  for (const auto* replication : {"a newer pattern", "leaderless"})
    for (const auto& doubt :
         {std::string{}, reply.substr(0, reply.size() - 3), json_response(502, "Bad Gateway")}) {
      scripted_server server{{directory_response(replication), busy, doubt, reply}};
      EXPECT_EQ(add_at(server).outcome(), outcome_kind::unknown);
      EXPECT_EQ(server.requests().size(), 3u);
    }
}

TEST_F(OutsideClient, SendsCapnProtoAndChecksTheReply) {
  auto reply = count_response(5);
  reply.body[8] = 40;  // The root now points beyond the message.
  scripted_server server{{directory_response("leader-follower"), serialize_http(reply)}};
  const auto result = add_at(server);
  EXPECT_EQ(result.outcome(), outcome_kind::unknown);
  EXPECT_THAT(result.error_message(), HasSubstr("the reply is not a valid Count"));
  EXPECT_THAT(
      server.requests().back(),
      testing::AllOf(HasSubstr("Content-Type: application/x-capnp"), Not(HasSubstr("json"))));
}

TEST_F(OutsideClient, RefusesTheOptionsThatAPatternCannotKeep) {
  const auto error = [](const char* replication, const submit_options& options) {
    scripted_server server{{directory_response(replication), serialize_http(count_response(0))}};
    return add_at(server, options).error_message();
  };
  for (const auto* replication : {"leader-leader", "leaderless"})
    EXPECT_THAT(error(replication, {.reads = {read_policy::kind::linearizable}}),
                HasSubstr("linearizable needs"));
  EXPECT_THAT(error("leaderless", {.reads = {read_policy::kind::local}, .read_only = true}),
              HasSubstr("omit one of them"));
}

TEST_F(OutsideClient, MapsOptionsToParametersAndHeadersToTheOutcome) {
  const http_headers headers{{"Understudy-Index", "12"}, {"Understudy-Age-Ms", "30"}};
  scripted_server server{
      {directory_response("leader-follower"), serialize_http(count_response(0, headers))}};
  const auto result = add_at(server, {.reads = {.mode = read_policy::kind::bounded,
                                                .staleness = 50ms,
                                                .min_index = log_index{9}}});
  EXPECT_EQ(result.index(), log_index{12});
  EXPECT_EQ(result.age(), 30ms);
  EXPECT_THAT(server.requests().back(), HasSubstr("/kv/Add?after=9&reads=50ms "));
}

TEST_F(OutsideClient, MovesAWatchAwayFromANodeThatReportsStale) {
  const auto directory = json_response(
      200,
      std::string{
          R"({"services":[{"name":"kv","entities":[{"name":"c","public_state":true,"class":")"} +
          typeid(tally::counter).name() + "\"}]}]}");
  const auto stream = [](const std::string& events) {
    return serialize_http(http_response{200, events, "text/event-stream"});
  };
  const auto event = [](std::int64_t value) {
    return "data: " + std::string{kj::encodeBase64(data_of(count_response(value).body)).cStr()} +
           "\n\n";
  };
  scripted_server first{{directory, stream(event(1) + "event: stale\ndata: {}\n\n" + event(2))}};
  scripted_server second{{stream(event(3))}};
  reports seen;
  auto outside = client::from_addresses({first.address, second.address}, {.timeout = 1h});
  outside.watch(visits, seen.watcher());
  EXPECT_TRUE(seen.receive("fresh 1\nstale 1\nfresh 3\n"));
}

TEST_F(OutsideClient, RejectsACallAfterFork) {
  // Nothing listens at this port, so the first call stays open.
  std::unique_ptr<client> opened{new auto(client::from_addresses({"127.0.0.1:1"}, patient))};
  const auto earlier = opened->read(visits);
  const auto use_in_child = [&] {
    const auto later = opened->call<tally::Add>(visits).wait();
    std::fprintf(stderr, "%s\n", later.error_message().c_str());
    const bool is_right = later.rejected() && earlier.wait().unknown();
    opened.reset();
    std::_Exit(is_right ? 0 : 1);
  };
  EXPECT_EXIT(use_in_child(), testing::ExitedWithCode(0), "before fork.*open a new client");
}

TEST_F(OutsideClient, ParsesEventsThatArriveByteByByte) {
  outside::event_parser parser;
  std::string parsed;
  for (const char& each : std::string_view{
           "retry: 5\n\n:\n\ndata: 1\r\ndata:2\r\n\r\nevent: stale\ndata: {}\n\ndata: cut\n"}) {
    const auto events = parser.parse({&each, 1});
    for (const auto& event : *events) parsed += event.name + "=" + event.data + ";";
  }
  EXPECT_EQ(parsed, "=1\n2;stale={};");
  EXPECT_FALSE(parser.parse(std::string(outside::response_bytes_max + 1, 'x')));
}

}  // namespace
}  // namespace understudy::test

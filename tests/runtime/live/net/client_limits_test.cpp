// Tests that the connections of one HTTP client cannot harm other clients: the shares of the users,
// and the budgets for unsent responses and for unfinished heads. The limits
// are the same with one socket thread and with four.
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/http/http_connection_table.hpp"
#include "runtime/live/net/http/http_server.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/connection_limits.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "tests/runtime/live/net/raw_http.hpp"
#include "tests/support/temporary_directory.hpp"

#include <gmock/gmock.h>

#include <condition_variable>
#include <fstream>
#include <list>
#include <mutex>

namespace understudy {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::StartsWith;

struct unused_clock final : clock {
  time_point now() const override { return {}; }
  std::int64_t wall_ms() const override { return 0; }
  void after(duration, caf::actor, task) override {}
};

/// Gives 4 MiB for buffers, and 1.6 MiB for unfinished heads.
struct small_memory final : memory_probe {
  memory_sample sample() override { return {.limit = 32u << 20}; }
};

/// Keeps the first eviction that the server logs.
class eviction_log final : public log_sink {
 public:
  void write(severity, std::string_view event, std::initializer_list<log_field> fields) override {
    const std::lock_guard lock{mutex_};
    if (event != "http_client_evicted" || !text_.empty()) return;
    for (const auto& each : fields) text_ += each.value + ";";
    changed_.notify_all();
  }
  std::string wait() {
    std::unique_lock lock{mutex_};
    changed_.wait_for(lock, long_timeout, [this] { return !text_.empty(); });
    return text_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::string text_;
};

struct HttpClientLimits : testing::TestWithParam<unsigned> {
  static std::string secret_of(const std::string& name) { return name + std::string(32, '-'); }

  void SetUp() override {
    user_table table;
    for (user each : {user{"ann", user_role::operate}, user{"peek", user_role::read},
                      user{"shop", user_role::write}}) {
      each.secret_hashes = {hash_secret(secret_of(each.name))};
      ASSERT_TRUE(table.add(each));
    }
    const auto node = std::make_shared<node_context>();
    node->ports.log = log;
    node->access.users = std::make_shared<user_directory>(std::make_shared<unused_clock>(), log,
                                                          std::make_shared<metrics>());
    node->access.users->replace(table);
    node->memory = memory;
    set_process_descriptor_budget({.http_connections = 96, .http_handshakes = 96});
    constexpr std::chrono::hours never{1};
    server->serve(std::bind_front(&HttpClientLimits::handle, this), {never, never, never, never},
                  node, GetParam());
  }
  void TearDown() override { set_process_descriptor_budget(usual_descriptors); }

  void handle(const http_request& request, const http_reply& reply) {
    if (request.path == "/large") return reply.send({200, std::string(16u << 20, 'x') + "}"});
    if (request.path == "/page") return reply.send({.body = "", .shared_body = page});
    if (request.path != "/stream") return reply.send({200, "{" + request.client.user + "}"});
    const std::lock_guard lock{mutex};
    if (reply.start_stream({200, "{}", "text/event-stream"}, nullptr)) streams.push_back(reply);
  }

  /// Sends a request on a new connection, which stays open.
  const raw_http& send(const std::string& name, const std::string& path) {
    const auto& client = clients.emplace_back(server->port());
    // The refusal of a stream lacks the ending that get() waits for, so let the server close.
    const auto* connection = path == "/stream" ? "close" : "keep-alive";
    client.send("GET " + path + " HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " +
                secret_of(name) + "\r\nConnection: " + connection + "\r\n\r\n");
    return client;
  }
  std::string get(const std::string& name, const std::string& path = "/") {
    return send(name, path).read_until(path == "/stream" ? "{}\r\n" : "}");
  }
  /// Opens connections until one is refused. Returns their number and the refusal.
  std::pair<int, std::string> get_until_refused(const std::string& name, const std::string& path) {
    for (int count = 0; count < 200; ++count)
      if (auto response = get(name, path); !response.starts_with("HTTP/1.1 200"))
        return {count, response};
    return {};
  }

  const descriptor_budget usual_descriptors = process_descriptor_budget();
  test::temporary_directory directory;
  std::shared_ptr<eviction_log> log = std::make_shared<eviction_log>();
  std::shared_ptr<memory_limit> memory =
      std::make_shared<memory_limit>("a", std::make_shared<small_memory>());
  std::shared_ptr<const std::string> page =
      std::make_shared<const std::string>(std::string(16u << 20, 'x') + "}");
  std::mutex mutex;
  std::vector<http_reply> streams;
  std::unique_ptr<http_server> server = std::move(*http_server::bind({"127.0.0.1", 0}));
  std::list<raw_http> clients;
};

INSTANTIATE_TEST_SUITE_P(Threads, HttpClientLimits, testing::Values(1u, 4u),
                         testing::PrintToStringParamName());

TEST_P(HttpClientLimits, OneUserCannotTakeAllConnections) {
  const auto [count, refusal] = get_until_refused("peek", "/");
  EXPECT_EQ(count, 68);
  EXPECT_THAT(refusal, AllOf(StartsWith("HTTP/1.1 503"),
                             HasSubstr("user peek is 68 of this node's 96 HTTP connections")));
  EXPECT_THAT(get("shop"), StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(get("ann"), StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(get("peek", "/readyz"), HasSubstr("{peek}")) << "a probe needs no share";
}

TEST_P(HttpClientLimits, OneUserCannotTakeAllWatches) {
  EXPECT_THAT(get_until_refused("peek", "/stream").second,
              HasSubstr("user peek is 51 of this node's 72 watches"));
  EXPECT_THAT(get("peek"), StartsWith("HTTP/1.1 200")) << "watches leave room for calls";
  EXPECT_THAT(get("shop", "/stream"), StartsWith("HTTP/1.1 200"));
}

TEST_P(HttpClientLimits, EachUserKeepsAFewConnectionsWhileOthersHoldTheAccount) {
  memory_claim others{memory->account(), memory_use::replication};
  others.set(others.limit());
  EXPECT_THAT(get_until_refused("peek", "/").second, HasSubstr("while memory is scarce"));
  EXPECT_THAT(get("ann"), StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(get("peek", "/readyz"), StartsWith("HTTP/1.1 200"));
  others.set(0);
  EXPECT_THAT(get("peek"), StartsWith("HTTP/1.1 200"));
}

TEST_P(HttpClientLimits, IdleConnectionsLeaveHalfOfThePool) {
  memory_claim others{memory->account(), memory_use::replication};
  others.set(others.limit() - (256u << 10));
  EXPECT_THAT(get_until_refused("peek", "/").second, HasSubstr("while memory is scarce"));
  EXPECT_GE(memory->account()->left_for(memory_use::replies), 128u << 10);
}

TEST_P(HttpClientLimits, AProbeIgnoresAWrongSecret) {
  EXPECT_THAT(get("eve", "/readyz"), AllOf(StartsWith("HTTP/1.1 200"), HasSubstr("{}")));
}

TEST_P(HttpClientLimits, ClosesUnreadResponsesBeyondTheBudget) {
  EXPECT_TRUE(get("shop", "/large").ends_with("}")) << "one response may exceed the budget";
  for (int i = 0; i < 2; ++i) send("peek", "/large");
  EXPECT_THAT(log->wait(), StartsWith("peek;the unsent responses exceed 4 MiB"));
  EXPECT_THAT(get("shop"), StartsWith("HTTP/1.1 200"));
}

TEST_P(HttpClientLimits, SlowReadersShareOnePage) {
  for (int i = 0; i < 4; ++i) send("peek", "/page");
  for (const auto& each : clients) EXPECT_TRUE(each.read_until("}").ends_with(*page));
}

TEST_P(HttpClientLimits, UnfinishedUploadsOfOneUserMakeRoomForAnotherUser) {
  const auto post = [&](const std::string& name, std::size_t sent, std::size_t missing) -> auto& {
    const auto& client = clients.emplace_back(server->port());
    client.send("POST /api/v1/services/s/R HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer " +
                secret_of(name) + "\r\nContent-Length: " + std::to_string(sent + missing) +
                "\r\n\r\n" + std::string(sent, ' '));
    return client;
  };
  // Each upload leaves as much of the 2 MiB free as it takes, until 16 KiB are left.
  for (std::size_t bytes = 1000u << 10; bytes > 8u << 10; bytes /= 2) post("peek", bytes, 1);
  ASSERT_THAT(get("shop"), StartsWith("HTTP/1.1 200"));
  for (int i = 0; i < 20; ++i)
    ASSERT_THAT(post("shop", 200u << 10, 0).read_until("}"), StartsWith("HTTP/1.1 200"));
}

TEST_P(HttpClientLimits, ClosesSlowStreamsBeyondTheBudget) {
  for (const auto* name : {"shop", "peek", "peek"}) (void)get(name, "/stream");
  const std::lock_guard lock{mutex};
  for (const std::size_t i : {1u, 2u}) (void)streams[i].write(std::string(16u << 20, 'x'));
  EXPECT_THAT(log->wait(), StartsWith("peek;the unsent responses exceed 4 MiB"));
  EXPECT_EQ(streams[0].write("next"), http_stream_state::open);
  EXPECT_EQ(clients.front().read_until("next\r\n"), "4\r\nnext\r\n");
}

TEST_P(HttpClientLimits, ClosesTheLargestUnfinishedHeadsBeyondTheBudget) {
  const auto& established = send("shop", "/");
  (void)established.read_until("}");
  for (int i = 0; i < 30; ++i)
    clients.emplace_back(server->port())
        .send("GET / HTTP/1.1\r\nHost: localhost\r\nX: " + std::string(16'000, 'x'));
  EXPECT_THAT(log->wait(), HasSubstr("the unfinished requests exceed 1 MiB"));
  EXPECT_THAT(get("ann"), StartsWith("HTTP/1.1 200"));
  established.send("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n");
  EXPECT_THAT(established.read_until("}"), StartsWith("HTTP/1.1 200"));
}

TEST_P(HttpClientLimits, CountsALargeHeadUntilItsBodyHasArrived) {
  for (int i = 0; i < 30; ++i)
    clients.emplace_back(server->port())
        .send("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\nAuthorization: Bearer " +
              secret_of("shop") + "\r\nX: " + std::string(16'000, 'x') + "\r\n\r\n{");
  EXPECT_THAT(log->wait(), HasSubstr("the unfinished requests exceed 1 MiB"));
}

TEST(ConnectionTable, GivesANewUserThePlaceOfASlowUpload) {
  const auto usual = process_descriptor_budget();
  set_process_descriptor_budget({.http_connections = 16});
  http_connection_table table{nullptr, /*grace=*/{}};
  set_process_descriptor_budget(usual);

  int closed = 0;
  std::vector<http_connection_table::handle> connections;
  const auto upload_as = [&](const std::string& name) {
    const auto added = connections.emplace_back(table.add([&closed] { ++closed; }, false));
    (void)table.admit_body(added, {"POST", "/", "{"}, std::chrono::hours{1});
    return !table.claim_share(added, {name}, user_role::write);
  };
  for (int user = 0; user < 15; ++user) ASSERT_TRUE(upload_as(std::to_string(user)));
  EXPECT_EQ(closed, 0);
  EXPECT_TRUE(upload_as("ann"));
  EXPECT_EQ(closed, 1);
  EXPECT_FALSE(upload_as("ann")) << "a user who has a place takes no further one";
  for (const auto each : connections) table.remove(each);
}

TEST(ConnectionTable, ClosesNoConnectionOfOthersForAnInventedEndUser) {
  const auto usual = process_descriptor_budget();
  set_process_descriptor_budget({.http_connections = 64});
  http_connection_table table{nullptr, /*grace=*/{}};
  set_process_descriptor_budget(usual);

  bool is_closed = false;
  std::vector connections{table.add([&is_closed] { is_closed = true; }, false)};
  ASSERT_FALSE(table.claim_share(connections[0], {"ann"}, user_role::write));
  int refused = 0;
  for (int i = 0; i < 60; ++i) {
    const auto added = connections.emplace_back(table.add([] {}, false));
    if (table.claim_share(added, {"backend", std::to_string(i)}, user_role::write)) ++refused;
  }
  EXPECT_EQ(refused, 0) << "the backend's own idle connections make room";
  EXPECT_FALSE(is_closed);
  for (const auto each : connections) table.remove(each);
}

TEST(UserShares, ReserveSlotsForOperatorsAndReuseFreedSlots) {
  user_shares shares{64, "connections"};
  std::vector<user_shares::ticket> held;
  for (int i = 0; i < 20; ++i)
    while (auto ticket = shares.acquire({std::to_string(i)}, user_role::write))
      held.push_back(*ticket);
  EXPECT_EQ(held.size(), 60u);
  EXPECT_TRUE(shares.acquire({"ann"}, user_role::operate));
  EXPECT_FALSE(shares.acquire({"late"}, user_role::write));
  held.pop_back();
  EXPECT_TRUE(shares.acquire({"late"}, user_role::write));
}

TEST(ConnectionMemory, TheVictimsBelongToTheUserWhoHoldsTheMost) {
  const memory_holder holders[] = {{"shop", 30}, {"peek", 19}, {"peek", 22}, {"peek", 20}};
  EXPECT_THAT(select_largest_holders(holders, 80), testing::ElementsAre(2));
  EXPECT_THAT(select_largest_holders(holders, 40), testing::ElementsAre(2, 3, 0));
}

}  // namespace
}  // namespace understudy

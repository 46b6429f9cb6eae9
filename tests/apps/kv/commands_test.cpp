// Tests kv commands in process with a manual clock: expiry, scans and size limits.
// redis_differential_test compares the replies that do not depend on time with a real Redis server.
#include "messages/text.hpp"
#include "runtime/core/calls/request_budget.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gtest/gtest.h>

#include <set>

namespace kv::test {
namespace {

TEST(Expiry, AnExpiredKeyIsImmediatelyAbsent) {
  in_process_kv server;
  EXPECT_EQ(server.command({"SET", "k", "v", "PX", "100"}), "+OK\r\n");
  EXPECT_EQ(server.command({"PTTL", "k"}), ":100\r\n");
  server.view.now += 99;
  EXPECT_EQ(server.command({"GET", "k"}), "$1\r\nv\r\n");
  server.view.now += 1;
  EXPECT_EQ(server.command({"GET", "k"}), "$-1\r\n");
  EXPECT_EQ(server.command({"EXISTS", "k"}), ":0\r\n");
  EXPECT_EQ(server.command({"TTL", "k"}), ":-2\r\n");
  EXPECT_EQ(server.command({"KEYS", "*"}), "*0\r\n");
  EXPECT_EQ(server.command({"RANDOMKEY"}), "$-1\r\n");
  EXPECT_EQ(server.command({"SET", "k", "w", "NX"}), "+OK\r\n");
  EXPECT_EQ(server.command({"TTL", "k"}), ":-1\r\n");
}

TEST(Expiry, TimesToLiveAreRoundedToTheNearestSecond) {
  in_process_kv server;
  server.command({"SET", "k", "v", "PX", "2500"});
  EXPECT_EQ(server.command({"TTL", "k"}), ":3\r\n");
  server.view.now += 1;
  EXPECT_EQ(server.command({"TTL", "k"}), ":2\r\n");
}

TEST(Expiry, InPlaceUpdatesKeepTheTtl) {
  in_process_kv server;
  server.command({"SET", "n", "1", "EX", "10"});
  server.command({"INCR", "n"});
  server.command({"APPEND", "n", "5"});
  server.command({"INCRBYFLOAT", "n", "0.5"});
  server.command({"SETRANGE", "n", "0", "9"});
  EXPECT_EQ(server.command({"GET", "n"}), "$4\r\n95.5\r\n");
  EXPECT_EQ(server.command({"PTTL", "n"}), ":10000\r\n");
  server.command({"SET", "n", "x", "KEEPTTL"});
  EXPECT_EQ(server.command({"PTTL", "n"}), ":10000\r\n");
  server.command({"SET", "n", "x"});
  EXPECT_EQ(server.command({"PTTL", "n"}), ":-1\r\n");
}

TEST(Expiry, AnExpiredCounterRestartsFromZero) {
  in_process_kv server;
  server.command({"SET", "n", "41", "PX", "5"});
  server.view.now += 5;
  EXPECT_EQ(server.command({"INCR", "n"}), ":1\r\n");
  EXPECT_EQ(server.command({"TTL", "n"}), ":-1\r\n");
}

TEST(Expiry, RenameAndCopyKeepTheTtl) {
  in_process_kv server;
  server.command({"SET", "a", "v", "PX", "500"});
  EXPECT_EQ(server.command({"RENAME", "a", "b"}), "+OK\r\n");
  EXPECT_EQ(server.command({"PTTL", "b"}), ":500\r\n");
  EXPECT_EQ(server.command({"COPY", "b", "c"}), ":1\r\n");
  EXPECT_EQ(server.command({"PTTL", "c"}), ":500\r\n");
}

TEST(Expiry, PeriodicTaskRemovesOnlyExpiredKeys) {
  in_process_kv server;
  for (int i = 0; i < 5000; ++i) {
    server.command({"SET", "short" + std::to_string(i), "v", "PX", "10"});
    server.command({"SET", "long" + std::to_string(i), "v", "EX", "1000"});
    server.command({"SET", "ever" + std::to_string(i), "v"});
  }
  server.view.now += 10;
  for (int i = 0; i < 64; ++i) server.periodic_task();
  EXPECT_EQ(server.view.size(), 10'000u);
  EXPECT_EQ(server.command({"DBSIZE"}), ":10000\r\n");
}

TEST(Expiry, PeriodicTaskRemovesKeysInBoundedChunks) {
  in_process_kv server;
  for (int i = 0; i < 20'000; ++i) server.command({"SET", std::to_string(i), "v", "PX", "10"});
  for (int i = 0; i < 1000; ++i) server.command({"SET", "ever" + std::to_string(i), "v"});
  EXPECT_FALSE(server.periodic_task());
  server.view.now += 10;
  int pieces = 0;
  for (bool more = true; more && pieces < 1000; ++pieces) {
    const auto [size, walked] = std::pair{server.view.size(), server.view.visited};
    more = server.periodic_task();
    EXPECT_LE(size - server.view.size(), 300u);
    EXPECT_LE(server.view.visited - walked, understudy::scan_budget::default_steps + 100);
  }
  EXPECT_GT(pieces, 50);
  EXPECT_LT(server.view.size(), 3000u) << "few are left for later";
}

TEST(Expiry, PeriodicTaskWritesNothingWhileNoKeyExpires) {
  in_process_kv server;
  for (int i = 0; i < 1000; ++i) server.command({"SET", "k" + std::to_string(i), "v"});
  const auto before = server.view.writes;
  for (int i = 0; i < 200; ++i) server.periodic_task();
  EXPECT_EQ(server.view.writes, before);
  // The task has backed off while idle, but must still detect keys that expire later.
  for (int i = 0; i < 1000; ++i) server.command({"PEXPIRE", "k" + std::to_string(i), "1"});
  server.view.now += 1;
  for (int i = 0; i < 200; ++i) server.periodic_task();
  EXPECT_EQ(server.view.size(), 0u);
}

// Runs SCAN to completion and returns all keys found. Calls `during` after each SCAN command.
template <class During>
std::set<std::string> scan_all(in_process_kv& server, std::vector<std::string> options,
                               During during) {
  std::set<std::string> found;
  std::string cursor = "0";
  do {
    std::vector<std::string> command{"SCAN", cursor};
    command.insert(command.end(), options.begin(), options.end());
    const auto reply = server.command(command);
    std::vector<std::string> bulks;
    for (std::size_t at = reply.find('$'); at != std::string::npos;) {
      const auto line = reply.find("\r\n", at);
      const auto size = std::stoul(reply.substr(at + 1, line - at - 1));
      bulks.push_back(reply.substr(line + 2, size));
      at = reply.find('$', line + 2 + size);
    }
    cursor = bulks.at(0);
    found.insert(bulks.begin() + 1, bulks.end());
    during();
  } while (cursor != "0");
  return found;
}

TEST(Scan, ReturnsEveryKeyThatExistsThroughoutTheScan) {
  in_process_kv server;
  std::set<std::string> keys;
  for (int i = 0; i < 3000; ++i) {
    keys.insert("key" + std::to_string(i));
    server.command({"SET", "key" + std::to_string(i), "v"});
  }
  int n = 0;
  const auto found = scan_all(server, {"COUNT", "100", "MATCH", "key*"}, [&] {
    server.command({"SET", "new" + std::to_string(n), "v"});
    server.command({"DEL", "new" + std::to_string(n - 1)});
    ++n;
  });
  EXPECT_EQ(found, keys);
  EXPECT_GT(n, 10);
}

// A leader serves no other request during a scan, so the work per request must be bounded.
TEST(Scan, VisitsABoundedNumberOfKeysPerRequest) {
  in_process_kv server;
  for (int i = 0; i < 40'000; ++i) server.command({"SET", std::to_string(i), "v", "PX", "10"});
  constexpr std::uint64_t most = understudy::scan_budget::default_steps + 100;
  const auto looks_at = [&](const std::vector<std::string>& command) {
    const auto before = server.view.visited;
    server.command(command);
    return server.view.visited - before;
  };
  EXPECT_LE(looks_at({"SCAN", "0", "COUNT", "1000000"}), most);
  EXPECT_LE(looks_at({"SCAN", "0", "MATCH", "none", "COUNT", "1000000"}), most);
  server.view.now += 10;
  EXPECT_LE(looks_at({"SCAN", "0"}), most);
  // Here KEYS and RANDOMKEY run as single requests, because no frontend splits them into SCANs.
  EXPECT_LE(looks_at({"KEYS", "*"}), 4 * most);
  EXPECT_LE(looks_at({"RANDOMKEY"}), 4 * most);
  const auto refused = "-ERR too many keys to scan in one request: use SCAN\r\n";
  EXPECT_EQ(server.command({"KEYS", "*"}), refused);
  EXPECT_EQ(server.command({"RANDOMKEY"}), refused);
}

TEST(Scan, FiltersByPatternAndType) {
  in_process_kv server;
  for (int i = 0; i < 100; ++i) server.command({"SET", "k" + std::to_string(i), "v"});
  auto nothing = [] {};
  EXPECT_EQ(scan_all(server, {"MATCH", "k1?"}, nothing).size(), 10u);
  EXPECT_EQ(scan_all(server, {"TYPE", "string"}, nothing).size(), 100u);
  EXPECT_EQ(scan_all(server, {"TYPE", "hash"}, nothing).size(), 0u);
}

TEST(RandomKey, ReturnsVaryingKeys) {
  in_process_kv server;
  for (int i = 0; i < 50; ++i) server.command({"SET", "k" + std::to_string(i), "v"});
  std::set<std::string> seen;
  for (int i = 0; i < 200; ++i) seen.insert(server.command({"RANDOMKEY"}));
  EXPECT_GT(seen.size(), 20u);
}

TEST(Limits, AValueCannotGrowBeyondTheSizeLimit) {
  in_process_kv server;
  const std::string large(limits::value_bytes, 'v');
  EXPECT_EQ(server.command({"SET", "k", large}), "+OK\r\n");
  const std::string too_long = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n";
  EXPECT_EQ(server.command({"APPEND", "k", "x"}), too_long);
  EXPECT_EQ(server.command({"SETRANGE", "k", std::to_string(large.size()), "x"}), too_long);
  EXPECT_EQ(server.command({"SETRANGE", "n", "9223372036854775807", "x"}), too_long);
  EXPECT_EQ(server.command({"STRLEN", "k"}), ":16777216\r\n");
}

TEST(Limits, AReplyThatWouldNotFitAFrameIsAnError) {
  in_process_kv server;
  server.command({"SET", "k", std::string(limits::value_bytes, 'v')});
  EXPECT_TRUE(server.command({"MGET", "k", "k", "k"}).starts_with("-ERR the reply would exceed"));
  EXPECT_EQ(server.command({"MGET", "k", "k"}).size(), 2 * (limits::value_bytes + 13) + 4);
}

TEST(Limits, APatternHasALimitedLength) {
  in_process_kv server;
  server.command({"SET", "k", "v"});
  const auto pattern = "*[" + std::string(400'000, 'x') + "]";
  const std::string error = "-ERR a pattern is limited to 1024 bytes\r\n";
  EXPECT_EQ(server.command({"KEYS", pattern}), error);
  EXPECT_EQ(server.command({"SCAN", "0", "MATCH", pattern}), error);
  EXPECT_EQ(server.command({"CONFIG", "GET", pattern}), error);
}

TEST(Limits, ScanEndsItsChunkEarlyIfMatchingIsExpensive) {
  in_process_kv server;
  for (int i = 0; i < 300; ++i)
    server.command({"SET", std::string(20, 'a') + std::to_string(i), ""});
  const auto reply =
      server.command({"SCAN", "0", "COUNT", "4096", "MATCH", "*[" + std::string(1000, 'x') + "]"});
  EXPECT_TRUE(reply.starts_with("*2\r\n$") && !reply.starts_with("*2\r\n$1\r\n0")) << reply;
}

TEST(Limits, ATransactionHasFewCommandsOnAllKeys) {
  in_process_kv server;
  server.command({"MULTI"});
  for (unsigned i = 0; i <= limits::scans_per_transaction; ++i) server.command({"DBSIZE"});
  EXPECT_TRUE(server.command({"EXEC"}).starts_with("-ERR a transaction is limited to 16"));
}

TEST(Limits, ATransactionFailsOnceItsRepliesExceedTheLimit) {
  in_process_kv server;
  server.command({"SET", "k", std::string(1u << 20, 'v')});
  server.command({"MULTI"});
  for (int i = 0; i < 600; ++i) server.command({"GET", "k"});
  EXPECT_THROW(server.command({"EXEC"}), understudy::rejected);
}

TEST(Limits, AReadOnlyTransactionWithAWriteExecutesNoCommand) {
  in_process_kv server;
  server.command({"SET", "k", "v"});
  server.command({"MULTI"});
  server.command({"GET", "k"});
  server.command({"SETNX", "k", "changes nothing"});
  const understudy::request_budget budget{understudy::request_limits{.read_only = true}};
  EXPECT_THROW(server.command({"EXEC"}), understudy::rejected);
}

TEST(Service, ReadsChangeNothing) {
  in_process_kv server;
  server.command({"SET", "k", "v", "EX", "10"});
  const auto before = server.view.writes;
  for (const std::vector<std::string>& read : {std::vector<std::string>{"GET", "k"},
                                               {"TTL", "k"},
                                               {"MGET", "k", "x"},
                                               {"KEYS", "*"},
                                               {"SCAN", "0"},
                                               {"EXISTS", "k"},
                                               {"DBSIZE"},
                                               {"RANDOMKEY"},
                                               {"GETEX", "k"}})
    server.command(read);
  EXPECT_EQ(server.view.writes, before);
}

TEST(Service, BlamesACrashOnOneCommandAndItsKey) {
  const auto service = make_service();
  const auto classify = [&](const std::vector<std::string>& arguments) {
    capnp::MallocMessageBuilder request;
    auto into = request.initRoot<Command>().initArguments(static_cast<unsigned>(arguments.size()));
    for (unsigned i = 0; i < arguments.size(); ++i)
      into.set(i, {reinterpret_cast<const capnp::byte*>(arguments[i].data()), arguments[i].size()});
    const auto found = service.find(capnp::typeId<Command>())
                           ->class_of(request.getRoot<capnp::AnyPointer>().asReader());
    return std::string{found.handler != nullptr ? found.handler : "none"} + "/" +
           std::string{found.key};
  };
  EXPECT_EQ(classify({"INCR", "n"}), "incr of kv/n");
  EXPECT_EQ(classify({"get", "n"}), "get of kv/n");
  EXPECT_EQ(classify({"DBSIZE"}), "dbsize of kv/");
  EXPECT_EQ(classify({"GET"}), "get of kv/");
  EXPECT_EQ(classify({}), "none/");
}

TEST(Service, FindsEachCommandByItsNameInAnyCase) {
  for (const auto& spec : commands()) {
    std::string name{spec.name};
    EXPECT_EQ(find_command(name), &spec);
    name[0] = static_cast<char>(name[0] - 'a' + 'A');
    EXPECT_EQ(find_command(name), &spec);
    EXPECT_EQ(find_command(name + '\0'), nullptr);
  }
  EXPECT_EQ(find_command(""), nullptr);
}

TEST(Service, ClaimsAnOnlyKeyOnlyIfTheCommandDeclaresJustThatKey) {
  const auto service = make_service();
  const auto& type = *service.find(capnp::typeId<Command>());
  int claims = 0;
  for (const auto& spec : commands()) {
    capnp::MallocMessageBuilder request;
    const auto count = spec.arity > 0 ? spec.arity : 2 - spec.arity;
    auto into = request.initRoot<Command>().initArguments(static_cast<unsigned>(count));
    into.set(0, understudy::data_of(spec.name));
    for (unsigned i = 1; i < into.size(); ++i) into.set(i, understudy::data_of(std::to_string(i)));

    const auto body = request.getRoot<capnp::AnyPointer>().asReader();
    const auto found = type.class_of(body);
    if (!found.is_only_key) continue;
    ++claims;
    EXPECT_EQ(type.keys_of(body).keys, std::vector{std::string{found.key}}) << spec.name;
  }
  EXPECT_GT(claims, 20);
}

TEST(Service, RejectsFrontendCommandsAndInvalidCommands) {
  auto service = make_service();
  map_view view;
  for (const std::vector<std::string>& arguments :
       {std::vector<std::string>{}, {"PING"}, {"GET"}, {"NOPE", "x"}}) {
    capnp::MallocMessageBuilder request;
    auto into = request.initRoot<Command>().initArguments(static_cast<unsigned>(arguments.size()));
    for (unsigned i = 0; i < arguments.size(); ++i)
      into.set(i, {reinterpret_cast<const capnp::byte*>(arguments[i].data()), arguments[i].size()});
    capnp::MallocMessageBuilder reply;
    service.find(capnp::typeId<Command>())
        ->run(view, request.getRoot<capnp::AnyPointer>().asReader(), reply);
    EXPECT_TRUE(reply.getRoot<Reply>().isError());
  }
}

}  // namespace
}  // namespace kv::test

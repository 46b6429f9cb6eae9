// Tests the routing of kv commands to partitions, and the merging of replies for commands that span
// all partitions. The partitions run in process.
#include "apps/kv/commands/routing.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gtest/gtest.h>

#include <deque>
#include <set>

namespace kv::test {
namespace {

constexpr std::uint32_t partitions = 4;

understudy::request_route route(const std::vector<std::string>& command) {
  const std::vector<std::string_view> views{command.begin(), command.end()};
  return route_of(views, partitions);
}

/// Returns a key that is in the same partition as `other` if `same` is true, and in a different
/// partition otherwise.
std::string key_like(const std::string& other, bool same) {
  for (int i = 0;; ++i) {
    auto key = "key-" + std::to_string(i);
    const bool is =
        understudy::partition_of(key, partitions) == understudy::partition_of(other, partitions);
    if (is == same && key != other) return key;
  }
}

TEST(CommandRouting, RoutesByTheKeysOfTheCommand) {
  EXPECT_EQ(route({"SET", "a", "v"}).partition, understudy::partition_of("a", partitions));
  EXPECT_EQ(route({"get", "b"}).partition, understudy::partition_of("b", partitions));
  EXPECT_EQ(route({"MSET", "a", "1", key_like("a", true), "2"}).partition,
            understudy::partition_of("a", partitions));
  for (const auto* name : {"MGET", "DEL", "EXISTS", "RENAME", "COPY"}) {
    EXPECT_NE(route({name, "a", key_like("a", false)}).error, "") << name;
    EXPECT_EQ(route({name, "a", key_like("a", true)}).error, "") << name;
  }
  EXPECT_NE(route({"MSET", "a", "1", key_like("a", false), "2"}).error, "");
  EXPECT_EQ(route({"MSET", "a", key_like("a", false), "b"}).error, "")
      << "any partition can reject a malformed command";
  EXPECT_EQ(route({"NOSUCH", "a"}).error, "");
}

TEST(CommandRouting, RoutesByHashTag) {
  EXPECT_EQ(hash_tag("{user}:1"), "user");
  EXPECT_EQ(hash_tag("a{user}b{c}"), "user");
  EXPECT_EQ(hash_tag("{}user"), "{}user");
  EXPECT_EQ(hash_tag("a{user"), "a{user");
  EXPECT_EQ(hash_tag("user}{x"), "user}{x");
  EXPECT_EQ(route({"MGET", "{x}1", "{x}2", "{x}3", "x"}).error, "");
}

/// Runs all partitions of the kv service in process and routes commands as the frontend does.
class partitioned_kv {
 public:
  partitioned_kv() {
    for (std::uint32_t i = 0; i < partitions; ++i)
      parts_.emplace_back().view.part = {i, partitions};
  }
  in_process_kv& part(std::uint32_t i) { return parts_[i]; }
  in_process_kv& partition_for(const std::vector<std::string>& command) {
    return parts_[route(command).partition];
  }
  /// Executes `command` on every partition and returns the merged reply as RESP.
  std::string execute_on_all(const std::vector<std::string>& command) {
    std::vector<std::string> replies;
    for (auto& each : parts_) replies.push_back(each.execute_command(command));
    const auto merged = route(command).merge_replies({replies.begin(), replies.end()});
    capnp::FlatArrayMessageReader reader{understudy::as_words(merged)};
    std::string out;
    resp_writer{out, false}.write_reply(reader.getRoot<Reply>());
    return out;
  }

 private:
  std::deque<in_process_kv> parts_;
};

TEST(AllPartitions, MergeRepliesOfDbsizeKeysRandomkeyAndFlushall) {
  partitioned_kv kv;
  EXPECT_EQ(kv.execute_on_all({"RANDOMKEY"}), "$-1\r\n");
  for (int i = 0; i < 40; ++i) {
    const std::vector<std::string> set{"SET", "k" + std::to_string(i), "v"};
    EXPECT_EQ(kv.partition_for(set).command(set), "+OK\r\n");
  }
  EXPECT_EQ(kv.execute_on_all({"DBSIZE"}), ":40\r\n");
  EXPECT_TRUE(kv.execute_on_all({"KEYS", "*"}).starts_with("*40\r\n"));
  EXPECT_EQ(kv.execute_on_all({"KEYS", "k7"}), "*1\r\n$2\r\nk7\r\n");
  EXPECT_TRUE(kv.execute_on_all({"RANDOMKEY"}).find("k") != std::string::npos);
  EXPECT_TRUE(kv.execute_on_all({"FLUSHALL", "NOW"}).starts_with("-ERR syntax"));
  EXPECT_EQ(kv.execute_on_all({"FLUSHALL"}), "+OK\r\n");
  EXPECT_EQ(kv.execute_on_all({"DBSIZE"}), ":0\r\n");
}

TEST(AllPartitions, AreScannedOneAfterAnother) {
  partitioned_kv kv;
  std::set<std::string> expected, found;
  for (int i = 0; i < 200; ++i) {
    const std::vector<std::string> set{"SET", "k" + std::to_string(i), "v"};
    kv.partition_for(set).command(set);
    expected.insert(set[1]);
  }
  std::string cursor = "0";
  int calls = 0;
  do {
    const std::vector<std::string> scan{"SCAN", cursor, "COUNT", "50"};
    const auto reply = kv.partition_for(scan).execute_command(scan);
    capnp::FlatArrayMessageReader reader{understudy::as_words(reply)};
    const auto parts = reader.getRoot<Reply>().getArray();
    cursor.assign(parts[0].getBulk().asChars().begin(), parts[0].getBulk().size());
    for (auto key : parts[1].getArray())
      EXPECT_TRUE(found.emplace(key.getBulk().asChars().begin(), key.getBulk().size()).second);
  } while (cursor != "0" && ++calls < 100);
  EXPECT_EQ(found, expected);
  EXPECT_GE(calls, 3);
  // A cursor beyond the last partition ends the scan. A non-numeric cursor is an error.
  EXPECT_EQ(kv.partition_for({"SCAN", "99999999"}).command({"SCAN", "99999999"}),
            "*2\r\n$1\r\n0\r\n*0\r\n");
  EXPECT_EQ(kv.partition_for({"SCAN", "x"}).command({"SCAN", "x"}), "-ERR invalid cursor\r\n");
}

TEST(AllPartitions, ExpireKeysIndependently) {
  const auto service = make_service();
  std::deque<in_process_kv> parts;
  for (std::uint32_t i = 0; i < partitions; ++i) {
    parts.emplace_back(service).view.part = {i, partitions};
    for (int k = 0; k < 500; ++k)
      parts[i].command({"SET", std::to_string(i) + "-" + std::to_string(k), "v", "PX", "10"});
    parts[i].view.now += 10;
  }
  for (int ticks = 0; ticks < 64; ++ticks)
    for (auto& each : parts) each.periodic_task();
  for (auto& each : parts) EXPECT_EQ(each.view.size(), 0u);
}

}  // namespace
}  // namespace kv::test

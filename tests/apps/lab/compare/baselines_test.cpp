// Unit tests of the lab's adapters for Redis and etcd: which replies mean done, rejected or
// unknown, and which write ids a reply reports for the record. Also tests the leader tracker.
#include "apps/lab/compare/real/baselines/baselines.hpp"
#include "apps/lab/compare/real/baselines/resp.hpp"
#include "apps/lab/compare/real/leader_tracker.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::compare {
namespace {

using reply_kind = node_reply::kind;

const combination& named(const std::string& name) {
  return std::ranges::find(baselines(), name,
                           [](const baseline& each) { return each.combo.replication_label.name; })
      ->combo;
}

node_reply decode_redis(const std::string& bytes, const char* which = "Redis") {
  return make_redis("redis-server", named(which), true)->decode_reply(bytes);
}
node_reply decode_etcd(const std::string& status, const std::string& body) {
  return make_etcd("etcd", named("etcd"), true)
      ->decode_reply("HTTP/1.0 " + status + "\r\n\r\n" + body);
}

const std::string queued_transaction = "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n";
const std::string as_master =
    "*4\r\n*3\r\n$6\r\nmaster\r\n:7\r\n*0\r\n*2\r\n$1\r\n5\r\n$2\r\n10\r\n+OK\r\n:3\r\n";

TEST(Resp, ParsesOnlyCompleteReplies) {
  const auto replies =
      parse_resp("+OK\r\n$-1\r\n*2\r\n:1\r\n$4\r\na\r\nb\r\n-ERR no\r\n*2\r\n:1\r\n");
  ASSERT_EQ(replies.size(), 4u);
  EXPECT_EQ(replies[0].text, "OK");
  EXPECT_EQ(replies[1].type, resp_reply::kind::nil);
  ASSERT_EQ(replies[2].items.size(), 2u);
  EXPECT_EQ(replies[2].items[1].text, "a\r\nb");
  EXPECT_TRUE(replies[3].is_error());
  EXPECT_EQ(resp_command({"GET", "a b"}), "*2\r\n$3\r\nGET\r\n$3\r\na b\r\n");
}

TEST(Redis, ReportsPreviousWriteIds) {
  const auto seen = decode_redis(queued_transaction + as_master + "+OK\r\n");
  EXPECT_EQ(seen.code, reply_kind::done);
  EXPECT_TRUE(seen.write_ids.contains(5) && seen.write_ids.contains(10));
  EXPECT_FALSE(seen.write_ids.contains(3));
}

TEST(Redis, ReportsRejectedForRepliesOfAReplica) {
  EXPECT_EQ(
      decode_redis("+OK\r\n+QUEUED\r\n-READONLY You can't write against a read only replica.\r\n"
                   "-EXECABORT Transaction discarded because of previous errors.\r\n+OK\r\n")
          .code,
      reply_kind::rejected);
  EXPECT_EQ(decode_redis(queued_transaction + "*2\r\n*1\r\n$5\r\nslave\r\n*0\r\n+OK\r\n").code,
            reply_kind::rejected)
      << "a replica may have stale records";
}

TEST(Redis, ReportsUnknownForAnIncompleteReply) {
  EXPECT_EQ(decode_redis("").code, reply_kind::unknown);
  EXPECT_EQ(decode_redis(queued_transaction).code, reply_kind::unknown);
}

TEST(Redis, WithWaitReportsDoneOnlyAfterAReplicaAcknowledges) {
  const auto* waits = "Redis, WAIT 1";
  EXPECT_EQ(decode_redis(queued_transaction + as_master + ":1\r\n+OK\r\n", waits).code,
            reply_kind::done);
  EXPECT_EQ(decode_redis(queued_transaction + as_master + ":0\r\n+OK\r\n", waits).code,
            reply_kind::unknown);
  EXPECT_EQ(decode_redis(queued_transaction + as_master, waits).code, reply_kind::unknown);
}

// "bWFyay82Mi80" is the Base64 encoding of "mark/62/4".
TEST(Etcd, ReportsPreviousWriteIdsAndDuplicates) {
  const auto seen = decode_etcd(
      "200 OK",
      R"({"header":{"revision":"9"},"succeeded":true,"responses":[{"response_range":{"kvs":[)"
      R"({"key":"bWFyay82Mi80","create_revision":"5","mod_revision":"7","version":"2"}],"count":"1"}},)"
      R"({"response_put":{"header":{"revision":"9"}}}]})");
  EXPECT_EQ(seen.code, reply_kind::done);
  EXPECT_TRUE(seen.write_ids.contains(4));
  EXPECT_EQ(seen.write_ids.duplicate_count(), 1u);
}

TEST(Etcd, ReportsUnknownForATimeout) {
  EXPECT_EQ(
      decode_etcd("503 Service Unavailable", R"({"error":"etcdserver: request timed out"})").code,
      reply_kind::unknown);
}

TEST(Baselines, ReportRejectedWhenTheConnectionIsRefused) {
  const tcp_client::tcp_response refused = failure{errc::unreachable, "Connection refused"};
  for (const auto& each : baselines())
    EXPECT_EQ(each.make(each.program, each.combo, true)->decode_reply(refused).code,
              reply_kind::rejected);
}

TEST(LeaderTracker, FollowsTheHighestEpoch) {
  leader_tracker known{3};
  EXPECT_FALSE(known.all_reported());
  known.update(0, {"leader", 0, 1});
  known.update(1, {"leader", 1, 2});
  known.update(2, {"follower", std::nullopt, 0});
  EXPECT_TRUE(known.all_reported());
  EXPECT_EQ(known.latest_leader(), 1u);
  EXPECT_EQ(known.leader_known_to(0), 0u)
      << "clients of a partitioned node use that node's view of the leader";
  EXPECT_EQ(known.leader_known_to(2), 1u);
  known.mark_unreachable(0);
  EXPECT_EQ(known.leader_known_to(0), 1u);
}

}  // namespace
}  // namespace understudy::compare

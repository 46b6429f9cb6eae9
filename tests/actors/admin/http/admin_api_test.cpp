// Tests a node's HTTP admin API against a fake replica: status, health and readiness probes,
// metrics and leadership transfers.
#include <understudy/version.hpp>

#include "tests/actors/admin/http/admin_fixture.hpp"

namespace understudy::test {
namespace {

TEST_F(AdminApi, ReturnsStatusInTheDocumentedFormat) {
  auto response = get("/api/v1/status");
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.content_type, "application/json");
  auto body = response.body;
  auto uptime = body.find(",\"uptime_ms\":");
  ASSERT_NE(uptime, std::string::npos) << body;
  EXPECT_EQ(
      body.substr(0, uptime),
      "{\"node\":\"a\",\"cluster\":\"demo\",\"nodes\":["
      "{\"name\":\"a\",\"state\":\"alive\",\"last_contact_ms\":0,\"clock_offset_ms\":0},"
      "{\"name\":\"b\",\"state\":\"unknown\",\"last_contact_ms\":-1,\"clock_offset_ms\":0}],"
      "\"services\":[{\"name\":\"things\",\"role\":\"leader\",\"epoch\":3,\"leader\":\"a\","
      "\"commit_index\":9,\"applied_index\":9,\"last_index\":10,\"records\":0,"
      "\"replicas\":[{\"node\":\"b\",\"match_index\":8,\"lag_entries\":2,\"snapshot_percent\":0,"
      "\"in_sync\":false,\"lag_ms\":0,\"recovering\":false}],\"log_bytes\":0,\"log_first_index\":0,"
      "\"snapshot_index\":0,"
      "\"lost_writes\":0,\"lost_writes_unacknowledged\":0,\"lost_writes_dropped\":0,"
      "\"members\":[],\"members_committed\":false,\"sync_interval_ms\":0,\"partition\":0,"
      "\"partitions\":1,\"leader_partitions\":0,\"leaderless_partitions\":0,\"disk_full\":false,"
      "\"peer_disks_full\":false,\"caught_up\":true,\"stored_partitions\":1,\"last_epoch\":0,"
      "\"incomplete\":false,\"electing\":false,\"cannot_commit\":false,\"quorum_lost\":false,"
      "\"idempotency_bytes\":0,\"idempotency_oldest_ms\":0,\"outdated\":false,"
      "\"idempotency_evicted_age_ms\":0,"
      "\"condition\":{\"service\":\"serves\",\"vote\":\"current\",\"cause\":\"none\","
      "\"read_quorum\":0,\"write_quorum\":0}}],"
      "\"version\":\"" +
          std::string{version_string} + "\"");
}

TEST_F(AdminApi, ReportsUnknownRoleForAnUnresponsiveReplica) {
  script->ignores_status_requests = true;
  auto response = get("/api/v1/status");
  EXPECT_EQ(response.status, 200);
  EXPECT_THAT(response.body, HasSubstr("\"role\":\"unknown\",\"epoch\":0,\"leader\":\"\""));
  EXPECT_THAT(response.body, HasSubstr("\"replicas\":[]"));
}

TEST_F(AdminApi, IsReadyWhenALeaderIsKnownAndTheReplicaServes) {
  EXPECT_EQ(get("/readyz").status, 200);
  script->leader = "";
  EXPECT_EQ(get("/readyz").status, 503);
  EXPECT_EQ(get("/readyz").body, "{\"error\":\"things: no leader is known\"}");
}

// A node with a full disk still serves reads. If a full disk failed the readiness probe, a load
// balancer could remove all nodes at once.
TEST_F(AdminApi, WarnsOfAFullDiskAndStaysReady) {
  script->disk_full = true;
  EXPECT_EQ(get("/readyz").status, 200);
  EXPECT_EQ(get("/readyz").body, R"({"status":"ready","warning":"disk full: things"})");
}

TEST_F(AdminApi, ReportsWhichNodeAServiceWaitsFor) {
  script->leader = "";
  script->status_reason = "waits for c";
  EXPECT_EQ(get("/readyz").status, 503);
  EXPECT_EQ(get("/readyz").body, R"({"error":"things: waits for c"})");
}

TEST_F(AdminApi, IsHealthyWhileTheAdminActorResponds) {
  EXPECT_EQ(get("/healthz").status, 200);
  caf::anon_send_exit(actors.back(), caf::exit_reason::kill);
  while (node->registry->find(understudy::admin_key())) std::this_thread::yield();
  EXPECT_EQ(get("/healthz").status, 503);
  EXPECT_EQ(get("/api/v1/status").status, 503);

  // A shutdown ends the admin actor before the replicas.
  node->departure->stopping_since_ms = 1;
  EXPECT_EQ(get("/healthz").status, 200);
  EXPECT_EQ(get("/readyz").body, R"({"error":"the node is stopping"})");
}

TEST_F(AdminApi, ServesMetricsAndTheStatusPage) {
  node->metrics->make_counter("understudy_test_total", "A test").add();
  EXPECT_THAT(get("/metrics").body, HasSubstr("understudy_test_total 1"));
  EXPECT_THAT(get("/").body, HasSubstr("<!doctype html>"));
  EXPECT_EQ(get("/").body.find("https://"), std::string::npos);
}

TEST_F(AdminApi, TransfersLeadership) {
  const auto lead = [&](const std::string& service, const std::string& body) {
    node->observed->leaders.update({replica_key("things"), node_id_of("b"), {3}});
    return AdminApi::send_request({"POST", leaders + service, body});
  };
  script->transfer_rejection = "b is unreachable";
  auto rejected = lead("things", R"({"node":"a"})");
  EXPECT_EQ(rejected.status, 409);
  EXPECT_EQ(rejected.body,
            R"({"outcome":"rejected","reason":"rejected","text":"b is unreachable"})");
  script->transfer_rejection.clear();
  auto done = lead("things", R"({"node":"a"})");
  EXPECT_EQ(done.status, 200);
  EXPECT_EQ(done.body, R"({"outcome":"done","text":"a leads things in epoch 4, after b"})");
  script->successor_leads = false;
  auto late = lead("things", R"({"node":"a"})");
  EXPECT_EQ(late.status, 504);
  EXPECT_THAT(late.body, HasSubstr("a did not take over: b leads things"));
  auto unknown_node = lead("things", R"({"node":"x"})");
  EXPECT_EQ(unknown_node.status, 400);
  EXPECT_THAT(unknown_node.body, HasSubstr("there is no node x"));
  EXPECT_EQ(lead("things", R"({"nod":"a"})").status, 400);
  EXPECT_EQ(lead("others", R"({"node":"a"})").status, 404);
}

}  // namespace
}  // namespace understudy::test

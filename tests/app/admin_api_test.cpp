// What a node tells of itself over HTTP, and what its operators ask of it.
#include "tests/app/admin_fixture.hpp"

namespace understudy::test {
namespace {

TEST_F(AdminApi, TellsTheStatusAsTheDesignHasIt) {
  auto response = get("/api/v1/status");
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.content_type, "application/json");
  auto body = response.body;
  auto uptime = body.find(",\"uptime_ms\":");
  ASSERT_NE(uptime, std::string::npos) << body;
  EXPECT_EQ(
      body.substr(0, uptime),
      "{\"node\":\"a\",\"cluster\":\"demo\",\"nodes\":["
      "{\"name\":\"a\",\"state\":\"alive\",\"last_heard_ms\":0,\"clock_ahead_ms\":0},"
      "{\"name\":\"b\",\"state\":\"unknown\",\"last_heard_ms\":-1,\"clock_ahead_ms\":0}],"
      "\"services\":[{\"name\":\"things\",\"role\":\"leader\",\"epoch\":3,\"leader\":\"a\","
      "\"commit_index\":9,\"applied_index\":9,\"last_index\":10,\"records\":0,"
      "\"replicas\":[{\"node\":\"b\",\"match_index\":8,\"lag_entries\":2,\"snapshot_percent\":0,"
      "\"in_sync\":false,\"lag_ms\":0,\"recovering\":false}],\"log_bytes\":0,\"log_first_index\":0,"
      "\"snapshot_index\":0,"
      "\"losses\":0,\"losses_unacknowledged\":0,\"losses_dropped\":0,"
      "\"members\":[],\"members_committed\":false,\"sync_interval_ms\":0,\"partition\":0,"
      "\"partitions\":1,\"led\":0,\"leaderless\":0,\"disk_full\":false,\"others_full\":false}],"
      "\"version\":\"" +
          std::string{understudy::version()} + "\"");
}

TEST_F(AdminApi, LeavesOutASeatThatIsSilent) {
  says->silent = true;
  auto response = get("/api/v1/status");
  EXPECT_EQ(response.status, 200);
  EXPECT_THAT(response.body, HasSubstr("\"role\":\"unknown\",\"epoch\":0,\"leader\":\"\""));
  EXPECT_THAT(response.body, HasSubstr("\"replicas\":[]"));
}

TEST_F(AdminApi, IsReadyWhenALeaderIsKnownAndTheReplicaServes) {
  EXPECT_EQ(get("/readyz").status, 200);
  says->leader = "";
  EXPECT_EQ(get("/readyz").status, 503);
  EXPECT_EQ(get("/readyz").body, "{\"error\":\"things: no leader is known\"}");
  says->leader = "a";
  says->role = "candidate";
  EXPECT_EQ(get("/readyz").body, "{\"error\":\"things: this replica is candidate\"}");
}

// Reads go on: were it not ready, a balancer would take away all nodes at once.
TEST_F(AdminApi, SaysThatADiskIsFullAndStaysReady) {
  says->disk_full = true;
  EXPECT_EQ(get("/readyz").status, 200);
  EXPECT_EQ(get("/readyz").body, R"({"status":"ready","warning":"disk full: things"})");
}

TEST_F(AdminApi, SaysForWhomAServiceWaits) {
  says->leader = "";
  says->why = "waits for c";
  EXPECT_EQ(get("/readyz").status, 503);
  EXPECT_EQ(get("/readyz").body, R"({"error":"things: waits for c"})");
}

TEST_F(AdminApi, IsHealthyWhileTheLoopTurns) {
  EXPECT_EQ(get("/healthz").status, 200);
  caf::anon_send_exit(actors.back(), caf::exit_reason::kill);
  while (node->registry->find(understudy::admin_key())) std::this_thread::yield();
  EXPECT_EQ(get("/healthz").status, 503);
  EXPECT_EQ(get("/api/v1/status").status, 503);
}

TEST_F(AdminApi, ServesMetricsAndThePage) {
  node->metrics->make_counter("understudy_test_total", "A test").add();
  EXPECT_THAT(get("/metrics").body, HasSubstr("understudy_test_total 1"));
  EXPECT_THAT(get("/").body, HasSubstr("<!doctype html>"));
  EXPECT_EQ(get("/").body.find("https://"), std::string::npos);
}

TEST_F(AdminApi, AsksTheLeaderToHandOver) {
  const auto lead = [&](const std::string& service, const std::string& body) {
    return AdminApi::ask({"POST", leaders + service, body});
  };
  says->transfer_refused = "b is not heard";
  auto refused = lead("things", R"({"node":"a"})");
  EXPECT_EQ(refused.status, 409);
  EXPECT_EQ(refused.body, R"({"outcome":"rejected","reason":"refused","text":"b is not heard"})");
  says->transfer_refused.clear();
  auto done = lead("things", R"({"node":"a"})");
  EXPECT_EQ(done.status, 200);
  EXPECT_EQ(done.body, R"({"outcome":"done","text":"a leads things in epoch 4, after a"})");
  says->successor_leads = false;
  auto late = lead("things", R"({"node":"a"})");
  EXPECT_EQ(late.status, 504);
  EXPECT_THAT(late.body, HasSubstr("a did not take over: b leads things"));
  auto nobody = lead("things", R"({"node":"x"})");
  EXPECT_EQ(nobody.status, 400);
  EXPECT_THAT(nobody.body, HasSubstr("there is no node x"));
  EXPECT_EQ(lead("things", R"({"nod":"a"})").status, 400);
  EXPECT_EQ(lead("others", R"({"node":"a"})").status, 404);
}

TEST_F(AdminApi, LetsAMemberLeadThatTheConfigurationDoesNotName) {
  const auto lead = [&] { return AdminApi::ask({"POST", leaders + "things", R"({"node":"d"})"}); };
  EXPECT_EQ(lead().status, 400) << "no member has that name";
  says->added = "d";
  auto done = lead();
  EXPECT_EQ(done.status, 200);
  EXPECT_EQ(done.body, R"({"outcome":"done","text":"d leads things in epoch 4, after a"})");
  says->successor_leads = false;
  EXPECT_THAT(lead().body, HasSubstr("d did not take over: b leads things"));
}

TEST_F(AdminApi, ChangesMembers) {
  const std::string add = R"({"action":"add","node":"d","address":"127.0.0.1:7104"})";
  says->change = understudy::message::ConfChangeReply::Outcome::DONE;
  auto response = post("things/members", add);
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.body, R"({"outcome":"done","text":"d at 127.0.0.1:7104"})");
  says->change = understudy::message::ConfChangeReply::Outcome::REJECTED;
  EXPECT_EQ(post("things/members", R"({"action":"promote","node":"d"})").status, 409);
  EXPECT_EQ(post("things/members", R"({"action":"promote"})").status, 400);
  EXPECT_EQ(post("things/members", R"({"action":"add","node":"d","address":"nowhere"})").status,
            400);
  EXPECT_EQ(post("nothing/members", add).status, 404);
}

// Asked again until the timeout: every answer says that it is not done, so that is certain.
TEST_F(AdminApi, TellsAChangeThatIsNotDoneInTimeFromOneThatMayBe) {
  says->change = understudy::message::ConfChangeReply::Outcome::RETRY_LATER;
  auto response = post("things/members", R"({"action":"remove","node":"b"})");
  EXPECT_EQ(response.status, 409) << response.body;
  EXPECT_THAT(response.body, HasSubstr("not done in time"));
}

}  // namespace
}  // namespace understudy::test

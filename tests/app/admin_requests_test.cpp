// Requests to services over HTTP: how they are executed, and what is refused.
#include "actors/node/admin/admin_client.hpp"
#include "tests/app/admin_fixture.hpp"

namespace understudy::test {
namespace {

TEST_F(AdminApi, ExecutesARequestGivenAsJson) {
  auto response = post("things/Everything", R"({"text":"hello"})");
  EXPECT_EQ(response.status, 200) << response.body;
  EXPECT_THAT(response.body, HasSubstr("\"text\":\"hello\""));
  EXPECT_THAT(response.body, HasSubstr("\"signed\":-1"));
}

TEST_F(AdminApi, ExecutesARequestInTheModeThatItAsksFor) {
  const auto ask = [&](const std::string& mode) {
    return AdminApi::ask({"POST",
                          "/api/v1/services/things/Everything",
                          R"({"text":"hello"})",
                          {{"acknowledge", mode}}});
  };
  EXPECT_EQ(ask("async").status, 200);
  EXPECT_EQ(says->asked, understudy::message::Acknowledge::ASYNC);
  EXPECT_EQ(ask("all").status, 200);
  EXPECT_EQ(says->asked, understudy::message::Acknowledge::ALL);
  EXPECT_EQ(ask("some").body, "{\"error\":\"acknowledge: async, quorum or all\"}");
  EXPECT_EQ(post("things/Everything", R"({"text":"hello"})").status, 200);
  EXPECT_EQ(says->asked, understudy::message::Acknowledge::SERVICE);
}

TEST_F(AdminApi, ExecutesAReadOfTheAgeThatItAsksFor) {
  const auto ask = [&](std::multimap<std::string, std::string> query) {
    return AdminApi::ask({"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", query});
  };
  const auto bounded = ask({{"reads", "50ms"}, {"after", "41"}});
  EXPECT_EQ(bounded.status, 200);
  EXPECT_EQ(says->reads, understudy::message::ReadMode::BOUNDED);
  EXPECT_EQ(says->stale_us, 50'000u);
  EXPECT_EQ(says->after, 41u);
  EXPECT_EQ(bounded.headers.at("Understudy-Index"), "42");
  EXPECT_EQ(bounded.headers.at("Understudy-Age-Ms"), "2") << "rounded up";
  EXPECT_FALSE(ask({{"reads", "local"}}).headers.contains("Understudy-Age-Ms"));
  EXPECT_EQ(says->reads, understudy::message::ReadMode::LOCAL);
  EXPECT_EQ(ask({{"reads", "linearizable"}}).status, 200);
  EXPECT_EQ(says->reads, understudy::message::ReadMode::LEADER);
  EXPECT_THAT(ask({{"reads", "soon"}}).body,
              HasSubstr("reads: linearizable, quorum, all, local, or"));
  EXPECT_THAT(ask({{"reads", "1s"}, {"after", "x"}}).body,
              HasSubstr("after: the Understudy-Index"));
}

// A write would be answered with a weaker promise than its client believes.
TEST_F(AdminApi, RefusesParametersThatItDoesNotKnow) {
  const auto ask = [&](std::multimap<std::string, std::string> query, const char* path) {
    return AdminApi::ask({"POST", path, R"({"text":"x"})", std::move(query)});
  };
  const char* request = "/api/v1/services/things/Everything";
  const auto misspelt = ask({{"acknowlege", "all"}}, request);
  EXPECT_EQ(misspelt.status, 400);
  EXPECT_THAT(misspelt.body, HasSubstr("acknowlege: there is no such parameter here; there are "
                                       "acknowledge, reads, after"));
  EXPECT_THAT(ask({{"acknowledge", "all"}, {"acknowledge", "async"}}, request).body,
              HasSubstr("acknowledge: is given twice"));
  EXPECT_EQ(ask({{"partitions", "1"}}, "/api/v1/services/things/members").status, 400);
  EXPECT_EQ(ask({{"partitions", "1"}}, "/api/v1/leaders/things").status, 400);
  EXPECT_EQ(AdminApi::ask({"GET", "/api/v1/status", "", {{"partition", "1"}}}).status, 400);
  EXPECT_EQ(AdminApi::ask({"GET", "/healthz", "", {{"probe", "1"}}}).status, 200);
  EXPECT_EQ(says->heard, 0u);
}

TEST_F(AdminApi, HasNoMembersAndNoOptionsOfWhatNoLeaderReplicates) {
  const understudy::admin_api plain{node, {things()}};
  serve(plain);
  EXPECT_EQ(post("things/members", R"({"action":"remove","node":"b"})").status, 409);
  EXPECT_EQ(
      ask({"POST", "/api/v1/services/things/Everything", "{}", {{"acknowledge", "async"}}}).status,
      400);
  server.reset();
}

// A replica that changes its role knows no members for a moment. Its clients did nothing wrong.
TEST_F(AdminApi, TakesOptionsWhileTheLeaderChanges) {
  says->role = "candidate";
  says->leader = "";
  for (const auto* option : {"acknowledge", "reads", "after"}) {
    const std::string value = option == std::string{"after"} ? "1"
                              : option[0] == 'r'             ? "1s"
                                                             : "all";
    EXPECT_EQ(
        ask({"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", {{option, value}}})
            .status,
        200)
        << option;
  }
}

TEST_F(AdminApi, RefusesRequestsThatAreMeantForAnotherNode) {
  const auto meant = [&](const std::string& whom) {
    return ask({"POST",
                "/api/v1/services/things/Everything",
                R"({"text":"x"})",
                {},
                {{"Understudy-To", whom}}});
  };
  EXPECT_EQ(meant("demo/a").status, 200);
  EXPECT_EQ(meant("demo/b").status, 421);
  EXPECT_EQ(meant("staging/a").body, R"({"error":"this is node a of cluster demo"})");
}

// A probe that restarts nodes must not hang behind requests that wait for a majority.
TEST_F(AdminApi, IsHealthyWhateverElseWaits) {
  says->mute = true;
  std::vector<std::thread> clients;
  for (int i = 0; i < 40; ++i)
    clients.emplace_back(
        [this] { EXPECT_EQ(post("things/Everything", R"({"text":"x"})").status, 504); });
  while (says->heard < 40) std::this_thread::yield();
  EXPECT_EQ(get("/healthz").status, 200);
  EXPECT_EQ(get("/api/v1/status").status, 200);
  for (auto& each : clients) each.join();
}

TEST_F(AdminApi, TellsRejectedFromUnknown) {
  says->outcome = understudy::message::Outcome::REJECTED;
  auto rejected = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(rejected.status, 503);
  EXPECT_EQ(rejected.body,
            "{\"outcome\":\"rejected\",\"reason\":\"diskFull\",\"text\":\"no space left\"}");
  says->reason = understudy::message::Reason::FAILED;
  EXPECT_EQ(post("things/Everything", R"({"text":"x"})").status, 422) << "by the service itself";
  says->outcome = understudy::message::Outcome::UNKNOWN;
  auto unknown = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(unknown.status, 504);
  EXPECT_THAT(unknown.body, HasSubstr("\"outcome\":\"unknown\""));
}

// Nothing was changed, so there is nothing to be in doubt about.
TEST_F(AdminApi, MayBeAskedAgainForAReadThatTimedOut) {
  says->mute = true;
  const auto late = [&](std::multimap<std::string, std::string> query) {
    return ask({"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", query});
  };
  for (const auto* reads : {"linearizable", "1s", "local"}) {
    const auto answer = late({{"reads", reads}});
    EXPECT_EQ(answer.status, 503) << reads;
    EXPECT_THAT(answer.body,
                HasSubstr(R"("outcome":"rejected","reason":"timedOut","text":"no answer)"));
    EXPECT_THAT(answer.body, HasSubstr("it only reads: send it again"));
  }
  EXPECT_EQ(late({}).status, 504) << "of others nobody knows";
}

TEST_F(AdminApi, RejectsWhenTheNodeDoesNotServe) {
  caf::anon_send_exit(actors[1], caf::exit_reason::kill);
  while (node->registry->find(understudy::gateway_key("things"))) std::this_thread::yield();
  auto response = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(response.status, 503);
  EXPECT_THAT(response.body, HasSubstr("\"outcome\":\"rejected\",\"reason\":\"stopping\""));
}

TEST_F(AdminApi, RefusesWhatItDoesNotKnow) {
  EXPECT_EQ(get("/x").status, 404);
  EXPECT_EQ(get("/api/v1/services/things/Everything").status, 405);
  EXPECT_EQ(AdminApi::ask({"POST", "/healthz", ""}).status, 404);
  EXPECT_EQ(post("things", "{}").status, 404);
  EXPECT_EQ(post("others/Everything", "{}").body, "{\"error\":\"there is no service others\"}");
  EXPECT_EQ(post("things/Nothing", "{}").body,
            "{\"error\":\"service things has no request Nothing\"}");
}

TEST_F(AdminApi, RefusesBadJson) {
  for (auto body : {"", "{", "[1]", R"({"nothing":1})", R"({"signed":"x"})"})
    EXPECT_EQ(post("things/Everything", body).status, 400) << body;
}

// What a beginner types, or a script with a misspelt name.
TEST_F(AdminApi, NamesTheFieldThatIsMissingOrUnknown) {
  EXPECT_THAT(post("things/Everything", "{}").body,
              HasSubstr("text is missing: it says what the request is about. Everything has"));
  EXPECT_EQ(post("things/Everything", R"({"signed":1})").status, 400);
  EXPECT_EQ(post("things/Everything", R"({"text":""})").status, 200) << "if it is meant";
  EXPECT_THAT(post("things/Everything", R"({"txt":"x"})").body,
              HasSubstr("Everything has no field txt: it has signed, unsigned, small, text,"));
  EXPECT_THAT(post("things/Everything", R"({"text":"x","inner":{"renamed":1}})").body,
              HasSubstr("Inner has no field renamed: it has other_name"));
}

// "OK" from a web server that has the node's port by now is no answer to a SET.
TEST(NodeCall, TakesNoOtherProgramForANode) {
  auto bound = http_server::bind({"127.0.0.1", 0});
  ASSERT_TRUE(bound) << bound.error().text;
  auto& server = **bound;
  server.serve([](const http_request&, const http_reply& reply) {
    reply.send({200, "<html>it works</html>", "text/html"});
  });
  cluster_config cluster;
  cluster.name = "demo";
  node_config node;
  node.name = "a";
  node.admin = {"127.0.0.1", server.port()};
  const auto answer = call_node(cluster, node, {"POST", "/x", "{}"}, std::chrono::seconds{30});
  ASSERT_FALSE(answer);
  EXPECT_THAT(answer.error().text, HasSubstr("another program answers at 127.0.0.1:"));
}

}  // namespace
}  // namespace understudy::test

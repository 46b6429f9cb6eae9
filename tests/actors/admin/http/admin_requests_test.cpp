// Tests service requests through the HTTP admin API against a fake replica: JSON bodies,
// acknowledgement and read options, status codes, and rejection of invalid requests.
#include "actors/node/program.hpp"
#include "actors/service_api/responses.hpp"
#include "apps/cli/admin_client.hpp"
#include "tests/actors/admin/http/admin_fixture.hpp"
#include "tests/runtime/live/net/raw_http.hpp"

#include <deque>
#include <future>

namespace understudy::test {
namespace {

TEST_F(AdminApi, ExecutesARequestGivenAsJson) {
  auto response = post("things/Everything", R"({"text":"hello"})");
  EXPECT_EQ(response.status, 200) << response.body;
  EXPECT_THAT(response.body, HasSubstr("\"text\":\"hello\""));
  EXPECT_THAT(response.body, HasSubstr("\"signed\":-1"));
}

TEST_F(AdminApi, ServesAPageOnlyAtItsPathAndOnlyForGet) {
  const std::string bytes{"\x89PNG\0\xff", 6};
  understudy::admin_api with_page{node, {things()}};
  with_page.add_page("/shop/logo.png", {200, bytes, "image/png"});
  serve(with_page);
  EXPECT_THAT(get("/shop/logo.png").body, HasSubstr("only at the address `http`"));
  server_address.port = server->port(http_port::application);
  EXPECT_EQ(get("/shop/logo.png").body, bytes);
  EXPECT_EQ(get("/shop/logo.png").headers["Content-Security-Policy"], "frame-ancestors 'none'");
  EXPECT_EQ(get("/shop").status, 404);
  EXPECT_EQ(send_request({"POST", "/shop/logo.png", "{}"}).status, 405);
  server.reset();
}

TEST(Pages, NeedAPlainPathOutsideTheBuiltInApi) {
  const auto validate = [](const std::string& path, const std::string& type = "text/html") {
    validate_pages({.name = "shop", .pages = {{path, {type, "hello"}}}});
  };
  for (const auto* path : {"/", "/shop", "/shop/logo-2.png", "/apiary", "/shop/metrics"})
    EXPECT_NO_THROW(validate(path)) << path;
  for (const auto* path : {"", "shop", "/shop/", "//shop", "/shop/../metrics", "/a b", "/a?b",
                           "/api", "/api/v2/shop", "/healthz", "/readyz", "/metrics"})
    EXPECT_THROW(validate(path), std::invalid_argument) << path;
  for (const auto* type : {"", "text/html\r\nSet-Cookie: a"})
    EXPECT_THROW(validate("/shop", type), std::invalid_argument) << type;
}

TEST_F(AdminApi, TreatsAnInternalRequestAsUnknown) {
  ASSERT_NE(things().find("Inner"), nullptr);
  const auto response = post("things/Inner", "{}");
  EXPECT_EQ(response.status, 404);
  EXPECT_EQ(response.body, R"({"error":"service things has no request Inner"})");
}

TEST_F(AdminApi, PassesOnTheRequestedAcknowledgementMode) {
  const auto send = [&](const std::string& mode) {
    return AdminApi::send_request({"POST",
                                   "/api/v1/services/things/Everything",
                                   R"({"text":"hello"})",
                                   {{"acknowledge", mode}}});
  };
  EXPECT_EQ(send("async").status, 200);
  EXPECT_EQ(script->last_acknowledge, understudy::message::Acknowledge::ASYNC);
  EXPECT_EQ(send("all").status, 200);
  EXPECT_EQ(script->last_acknowledge, understudy::message::Acknowledge::ALL);
  EXPECT_EQ(send("some").body, "{\"error\":\"acknowledge: must be async, quorum or all\"}");
  EXPECT_EQ(post("things/Everything", R"({"text":"hello"})").status, 200);
  EXPECT_EQ(script->last_acknowledge, understudy::message::Acknowledge::SERVICE);
}

TEST_F(AdminApi, PassesOnTheRequestedReadMode) {
  const auto send = [&](http_query query) {
    return AdminApi::send_request(
        {"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", query});
  };
  const auto bounded = send({{"reads", "50ms"}, {"after", "41"}});
  EXPECT_EQ(bounded.status, 200);
  EXPECT_EQ(script->reads, understudy::message::ReadMode::BOUNDED);
  EXPECT_EQ(script->stale_us, 50'000u);
  EXPECT_EQ(script->after, 41u);
  EXPECT_EQ(bounded.headers.at("Understudy-Index"), "42");
  EXPECT_EQ(bounded.headers.at("Understudy-Age-Ms"), "2") << "rounded up";
  EXPECT_FALSE(send({{"reads", "local"}}).headers.contains("Understudy-Age-Ms"));
  EXPECT_EQ(script->reads, understudy::message::ReadMode::LOCAL);
  EXPECT_EQ(send({{"reads", "linearizable"}}).status, 200);
  EXPECT_EQ(script->reads, understudy::message::ReadMode::LEADER);
  EXPECT_THAT(send({{"reads", "soon"}}).body,
              HasSubstr("reads: must be default, linearizable, quorum, all, local, or"));
  EXPECT_THAT(send({{"reads", "1s"}, {"after", "x"}}).body,
              HasSubstr("after: must be the Understudy-Index"));
}

// If a misspelled parameter were ignored, a write could get a weaker durability guarantee than the
// client requested.
TEST_F(AdminApi, RejectsUnknownAndDuplicateParameters) {
  const auto send = [&](http_query query, const char* path) {
    return AdminApi::send_request({"POST", path, R"({"text":"x"})", std::move(query)});
  };
  const char* request = "/api/v1/services/things/Everything";
  const auto misspelt = send({{"acknowlege", "all"}}, request);
  EXPECT_EQ(misspelt.status, 400);
  EXPECT_THAT(misspelt.body, HasSubstr("acknowlege: unknown parameter; valid parameters are "
                                       "acknowledge, reads, after"));
  EXPECT_THAT(send({{"acknowledge", "all"}, {"acknowledge", "async"}}, request).body,
              HasSubstr("acknowledge: duplicate parameter"));
  EXPECT_EQ(send({{"partitions", "1"}}, "/api/v1/leaders/things").status, 400);
  EXPECT_EQ(AdminApi::send_request({"GET", "/api/v1/status", "", {{"partition", "1"}}}).status,
            400);
  EXPECT_EQ(AdminApi::send_request({"GET", "/healthz", "", {{"probe", "1"}}}).status, 200);
  EXPECT_EQ(script->requests_received, 0u);
}

TEST_F(AdminApi, RejectsReplicationOptionsForAnUnreplicatedService) {
  const understudy::admin_api plain{node, {things()}};
  serve(plain);
  EXPECT_EQ(
      send_request({"POST", "/api/v1/services/things/Everything", "{}", {{"acknowledge", "async"}}})
          .status,
      400);
  const http_headers traced{
      {"traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}};
  const auto response =
      send_request({"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", {}, traced});
  EXPECT_EQ(response.status, 200) << response.body;
  server.reset();
}

// A replica briefly reports no members during a role change. Valid request options must still be
// accepted.
TEST_F(AdminApi, AcceptsOptionsDuringALeaderChange) {
  script->role = message::Role::CANDIDATE;
  script->leader = "";
  for (const auto* option : {"acknowledge", "reads", "after"}) {
    const std::string value = option == std::string{"after"} ? "1"
                              : option[0] == 'r'             ? "1s"
                                                             : "all";
    EXPECT_EQ(
        send_request(
            {"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", {{option, value}}})
            .status,
        200)
        << option;
  }
}

TEST_F(AdminApi, RejectsRequestsAddressedToAnotherNode) {
  const auto send_to = [&](const std::string& target) {
    return send_request({"POST",
                         "/api/v1/services/things/Everything",
                         R"({"text":"x"})",
                         {},
                         {{"Understudy-Node", target}}});
  };
  EXPECT_EQ(send_to("demo/a").status, 200);
  EXPECT_EQ(send_to("demo/b").status, 421);
  EXPECT_EQ(send_to("staging/a").body, R"({"error":"this is node a of cluster demo"})");
}

// A failed liveness probe restarts the node, so the probe must not queue behind requests that wait
// for a quorum.
TEST_F(AdminApi, RespondsToHealthProbesWhileRequestsArePending) {
  script->drops_requests = true;
  std::vector<std::thread> clients;
  for (int i = 0; i < 40; ++i)
    clients.emplace_back(
        [this] { EXPECT_EQ(post("things/Everything", R"({"text":"x"})").status, 504); });
  while (script->requests_received < 40) std::this_thread::yield();
  EXPECT_EQ(get("/healthz").status, 200);
  EXPECT_EQ(get("/api/v1/status").status, 200);
  for (auto& each : clients) each.join();
}

// The handler of the first request blocks the socket thread until all other requests have arrived.
TEST_F(AdminApi, SubmitsConcurrentRequestsInOneBatch) {
  std::promise<void> entered;
  std::promise<void> arrived;
  auto batching = std::move(*http_server::bind({"127.0.0.1", 0}));
  batching->serve([&](http_request request, const http_reply& reply) {
    if (request.path != "/block") return api.handle(std::move(request), reply);
    entered.set_value();
    arrived.get_future().wait();
  });
  std::deque<raw_http> clients;
  for (int i = 0; i < 9; ++i) {
    clients.emplace_back(batching->port())
        .send("GET /metrics HTTP/1.1\r\nHost: x\r\nUnderstudy-Node: x\r\n\r\n");
    (void)clients.back().read_until("}");
  }
  clients.back().send("GET /block HTTP/1.1\r\nHost: localhost\r\n\r\n");
  entered.get_future().wait();
  for (std::size_t i = 0; i < 8; ++i)
    clients[i].send(
        "POST /api/v1/services/things/Everything HTTP/1.1\r\nHost: localhost\r\nContent-Length: "
        "12\r\n\r\n{\"text\":\"" +
        std::to_string(i) + "\"}");
  arrived.set_value();
  for (std::size_t i = 0; i < 8; ++i)
    EXPECT_THAT(clients[i].read_last_responses(),
                HasSubstr("\"text\":\"" + std::to_string(i) + "\""));
  EXPECT_EQ(script->largest_batch, 8u);
}

struct PatientAdminApi : AdminApi {
  PatientAdminApi() : AdminApi(std::chrono::minutes{1}) {}
};

TEST_F(PatientAdminApi, ExecutesARequestThatIsTooLargeForABatch) {
  const std::string text(20'000, 'x');
  EXPECT_THAT(post("things/Everything", "{\"text\":\"" + text + "\"}").body, HasSubstr(text));
}

TEST_F(AdminApi, DistinguishesRejectedFromUnknownOutcomes) {
  script->outcome = understudy::message::Outcome::REJECTED;
  auto rejected = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(rejected.status, 503);
  EXPECT_EQ(rejected.body, R"({"outcome":"rejected","reason":"diskFull","text":"no space left"})");
  script->reason = understudy::message::Reason::FAILED;
  EXPECT_EQ(post("things/Everything", R"({"text":"x"})").status, 422)
      << "rejected by the service's handler";
  script->outcome = understudy::message::Outcome::UNKNOWN;
  auto unknown = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(unknown.status, 504);
  EXPECT_THAT(unknown.body, HasSubstr("\"outcome\":\"unknown\""));
}

// A read has no side effects, so a read that timed out is rejected and safe to retry.
TEST_F(AdminApi, ReportsATimedOutReadAsRetryable) {
  script->drops_requests = true;
  const auto late = [&](http_query query) {
    return send_request({"POST", "/api/v1/services/things/Everything", R"({"text":"x"})", query});
  };
  for (const auto* reads : {"linearizable", "1s", "local"}) {
    const auto answer = late({{"reads", reads}});
    EXPECT_EQ(answer.status, 503) << reads;
    EXPECT_THAT(answer.body,
                HasSubstr(R"("outcome":"rejected","reason":"timedOut","text":"request timed out)"));
    EXPECT_THAT(answer.body, HasSubstr("the request is read-only and safe to retry"));
  }
  EXPECT_EQ(late({}).status, 504) << "a request that may write has an unknown outcome";
}

TEST_F(AdminApi, RejectsWhenTheNodeDoesNotServe) {
  caf::anon_send_exit(actors[1], caf::exit_reason::kill);
  while (node->registry->find(understudy::gateway_key("things"))) std::this_thread::yield();
  auto response = post("things/Everything", R"({"text":"x"})");
  EXPECT_EQ(response.status, 503);
  EXPECT_THAT(response.body, HasSubstr("\"outcome\":\"rejected\",\"reason\":\"stopping\""));
}

TEST_F(AdminApi, RejectsUnknownPathsMethodsServicesAndRequestTypes) {
  EXPECT_EQ(get("/x").status, 404);
  EXPECT_EQ(get("/api/v1/services/things/Everything").status, 405);
  EXPECT_EQ(AdminApi::send_request({"POST", "/healthz", ""}).status, 405);
  EXPECT_EQ(post("things", "{}").status, 404);
  EXPECT_EQ(post("others/Everything", "{}").body, "{\"error\":\"there is no service others\"}");
  EXPECT_EQ(post("things/Nothing", "{}").body,
            "{\"error\":\"service things has no request Nothing\"}");
}

TEST_F(AdminApi, RejectsInvalidJson) {
  for (auto body : {"", "{", "[1]", R"({"nothing":1})", R"({"signed":"x"})"})
    EXPECT_EQ(post("things/Everything", body).status, 400) << body;
}

// Missing and misspelled fields are common mistakes, so the error message must name the field.
TEST_F(AdminApi, NamesTheFieldThatIsMissingOrUnknown) {
  EXPECT_THAT(post("things/Everything", "{}").body,
              HasSubstr("text is missing: the field identifies the record that the request "
                        "accesses. Everything has"));
  EXPECT_EQ(post("things/Everything", R"({"signed":1})").status, 400);
  EXPECT_EQ(post("things/Everything", R"({"text":""})").status, 200)
      << "an explicitly empty key is valid";
  EXPECT_THAT(post("things/Everything", R"({"txt":"x"})").body,
              HasSubstr("Everything has no field txt: it has signed, unsigned, small, text,"));
  EXPECT_THAT(post("things/Everything", R"({"text":"x","inner":{"renamed":1}})").body,
              HasSubstr("Inner has no field renamed: it has other_name"));
}

// An unrelated web server may have taken the node's port. That server's "200 OK" must not count as
// the acknowledgement of a write.
TEST(NodeCall, RejectsAResponseFromAnUnrelatedHttpServer) {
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
  EXPECT_THAT(answer.error().text, HasSubstr("another program responds at 127.0.0.1:"));
}

TEST(EntityTag, IsAQuotedDecimalNumber) {
  EXPECT_EQ(format_etag(42), "\"42\"");
  EXPECT_EQ(parse_etag("\"42\""), 42u);
  for (const char* invalid : {"", "42", "\"\"", "\"4x\"", "W/\"42\"", "\"-1\"", "\"42"})
    EXPECT_EQ(parse_etag(invalid), std::nullopt) << invalid;
}

}  // namespace
}  // namespace understudy::test

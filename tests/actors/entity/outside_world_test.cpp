// Tests, in a simulated cluster, who calls an entity and whom an effect calls.
#include <understudy/entity.hpp>
#include <understudy/testing.hpp>

#include "runtime/core/config/variables.hpp"

#include <gmock/gmock.h>

#include "tests/actors/entity/courier.capnp.h"

namespace outside_world {
namespace {

namespace us = understudy;
using namespace courier;
using namespace std::chrono_literals;

struct webhook : us::effect {
  using messages = us::list<Lookup>;
  static constexpr bool in_order = false;
  void on(Lookup::Reader in, Pong::Builder reply) {
    reply.setNode(http().post("https://example.com/hook", in.getKey()).body);
  }
};

struct front_desk : us::entity<Source> {
  using requests = us::list<Ping, Lookup>;
  using messages = us::list<us::answer<Lookup, Pong>>;
  static constexpr bool public_state = true;

  void on(Ping::Reader, Pong::Builder reply) {
    edit().setRings(read().getRings() + 1);
    if (!caller().is_in("guests")) throw us::forbidden{"only for guests"};
    reply.setNode(caller().name);
  }
  void on(Lookup::Reader in) { send<Lookup>(us::ref<webhook>{}).setKey(in.getKey()); }
  void on(us::answer<Lookup, Pong> hook) { edit().setLastError(hook.reply().getNode()); }
};

us::service hotel() {
  us::service service{"hotel"};
  service.add<front_desk>("desk").add<webhook>("webhook");
  return service;
}

const us::ref<front_desk> desk{"main"};

TEST(OnBehalfOf, NamesTheCallerAndSeparatesIdempotencyKeys) {
  us::simulated_cluster cluster{{}, hotel};
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("b");
  const auto ping = [&](us::principal caller) {
    return client.call<Ping>(desk, {}, {.idempotency_key = 7, .on_behalf_of = caller}).wait();
  };
  for (const auto* name : {"ann", "bob", "ann"})
    EXPECT_STREQ(ping({name, {"guests"}}).reply().getNode().cStr(), name);
  const auto refused = ping({"eve"});
  EXPECT_TRUE(refused.rejected() && refused.reason() == us::message::Reason::FORBIDDEN);
  EXPECT_EQ(refused.error_message(), "only for guests");
  EXPECT_EQ(client.call<Ping>(desk).wait().reason(), us::message::Reason::FORBIDDEN);
  EXPECT_EQ(client.read(desk).wait().reply().getRings(), 2u);
  EXPECT_THAT(ping({"", {"guests"}}).error_message(), testing::HasSubstr("the caller's name"));
  const auto record_level =
      client.call<Ping, Pong>(us::service_ref{"hotel"}, {}, {.on_behalf_of = us::principal{"ann"}});
  EXPECT_THAT(record_level.wait().error_message(), testing::HasSubstr("omit on_behalf_of"));
}

TEST(SimulatedHttp, RetriesAnEffectUnderTheSameIdempotencyKey) {
  std::vector<std::string> keys;
  const auto answer = [&](const us::http::request& request) -> us::http::response {
    keys.push_back(request.headers.at("Idempotency-Key"));
    if (keys.size() == 1) throw std::runtime_error{"connection reset"};
    return {keys.size() == 2 ? 503 : 200, "got " + request.body};
  };
  us::simulated_cluster cluster{{.answer_http = answer}, hotel};
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  ASSERT_TRUE(client.call<Lookup>(desk, [](auto in) { in.setKey("tea"); }).wait().done());
  cluster.advance(5s);
  EXPECT_STREQ(client.read(desk).wait().reply().getLastError().cStr(), "got tea");
  ASSERT_GE(keys.size(), 3u);
  EXPECT_THAT(keys, testing::Each(testing::AllOf(keys[0], testing::StartsWith("hotel"))));
}

TEST(SimulatedHttp, ConcealsASecretThatAFailureQuotes) {
  setenv("US_HOOK_TOKEN", "token-of-the-hook", /*overwrite=*/1);
  const auto token = *us::expand_secret("${US_HOOK_TOKEN}");
  const auto answer = [&](const auto&) { return us::http::response{502, "no route to " + token}; };
  const auto record = std::make_shared<us::run_record>();
  {
    us::simulated_cluster cluster{{.record = record, .answer_http = answer}, hotel};
    ASSERT_TRUE(cluster.wait_for_leader());
    ASSERT_TRUE(cluster.client_at("a").call<Lookup>(desk).wait().done());
    cluster.advance(5s);
  }
  EXPECT_THAT(record->timeline, testing::HasSubstr("no route to ${US_HOOK_TOKEN}"));
  EXPECT_THAT(record->timeline, testing::Not(testing::HasSubstr(token)));
}

TEST(SimulatedHttp, FailsWithoutAFunctionThatAnswers) {
  const auto record = std::make_shared<us::run_record>();
  {
    us::simulated_cluster cluster{{.record = record}, hotel};
    ASSERT_TRUE(cluster.wait_for_leader());
    ASSERT_TRUE(cluster.client_at("a").call<Lookup>(desk).wait().done());
    cluster.advance(5s);
  }
  EXPECT_THAT(record->timeline, testing::HasSubstr("set cluster_options::answer_http"));
}

}  // namespace
}  // namespace outside_world

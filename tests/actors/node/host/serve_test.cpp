// Tests embedded_node::serve(). One suite of HTTP cases runs against both the node's port and
// serve(). The other tests cover what only serve() has.
#include <understudy/client.hpp>
#include <understudy/embedded.hpp>

#include "messages/text.hpp"
#include "runtime/core/transport/message.hpp"
#include "tests/actors/entity/flows.hpp"
#include "tests/runtime/live/net/raw_http.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/temporary_directory.hpp"
#include "tests/support/waiting.hpp"

#include <gmock/gmock.h>
#include <kj/encoding.h>

#include <future>

#include "tests/runtime/core/json/json_test.capnp.h"

namespace flows::serving {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::Not;
using us::test::eventually;
using headers = std::multimap<std::string, std::string>;
using user = std::optional<us::principal>;

std::atomic<bool> is_till_stalled{false};

/// Adds up the values of Items.
struct till : us::entity<Item> {
  using requests = us::list<Item, Page, Stop, Work, Fill, Start, json_test::Everything>;
  using messages = us::list<Reset>;
  static constexpr bool public_state = true;

  void on(Item::Reader item, Item::Builder out) {
    if (item.getValue() == 13) throw us::rejected{"13 is unlucky", "unlucky"};
    edit().setValue(read().getValue() + item.getValue());
    out.setValue(read().getValue());
  }
  void on(Page::Reader, Notes::Builder out) const {
    if (key() == "vault") throw us::forbidden{"the vault is closed", "closed"};
    out.setText(key() + " for " + caller().name + " in " + std::to_string(caller().groups.size()));
  }
  void on(Stop::Reader, us::responder<Notes> client) { client.reject("not now", "later"); }
  void on(Work::Reader) { throw std::runtime_error{"a secret"}; }
  void on(Fill::Reader fill) {
    edit().setValue(read().getValue() + 1);
    std::ranges::fill(edit().initPadding(fill.getCount()), 'x');
  }
  void on(Start::Reader) {
    is_till_stalled = true;
    eventually([] { return !is_till_stalled; }, 300s);
  }
  void on(json_test::Everything::Reader) const {}
  void on(Reset::Reader) { edit().setValue(0); }
};

us::service till_service() {
  auto service = flows_service().add<till>("till");
  service.on<Tick, Item>([](Tick::Reader) { return std::string{"ticks"}; },
                         [](us::record<Item>&, Tick::Reader, Item::Builder) {});
  return service;
}

/// One node with its directory.
class served_node {
 public:
  /// `cluster_keys` and `tables` are lines of the configuration.
  explicit served_node(bool has_port, const std::string& cluster_keys = "",
                       const std::string& tables = "") {
    const auto address = [this](std::size_t i) { return "127.0.0.1:" + std::to_string(ports_[i]); };
    auto text = "[cluster]\nname = 'test'\nhttp_origins = ['https://friend']\n" + cluster_keys +
                "\n[service.flows]\nreplication = 'leader-follower'\n" + tables +
                "\n[[node]]\nname = 'a'\nmemory_max = '128MiB'\ndata = '" + directory_.path() +
                "/a'\naddress = '" + address(0) + "'\n";
    if (has_port) text += "admin = '" + address(1) + "'\n";
    node_.emplace(
        till_service,
        us::embedded_node_options{
            .config_text = text, .name = "a", .on_log = [this](auto, const std::string& line) {
              if (line.starts_with("http_client_evicted")) has_evicted = true;
            }});
    if (const auto ready = node_->wait_until_ready(60s); !ready)
      throw std::runtime_error{ready.error().text};
  }

  us::embedded_node* operator->() { return &*node_; }
  void destroy() { node_.reset(); }
  std::uint16_t port() const { return ports_[1]; }

  std::atomic<bool> has_evicted{false};

 private:
  const us::test::temporary_directory directory_;
  const std::vector<std::uint16_t> ports_ = us::free_ports(2);
  std::optional<us::embedded_node> node_;
};

constexpr const char* patient = "[timing]\nrequest_timeout_ms = 60000";
const headers event_stream{{"Accept", "text/event-stream"}};
const headers capnp_body{{"Content-Type", "application/x-capnp"}};
const headers capnp_reply{{"Accept", "application/x-capnp"}};

std::string item_message(std::uint64_t value) {
  capnp::MallocMessageBuilder arena;
  arena.initRoot<Item>().setValue(value);
  return us::to_bytes(arena);
}
std::string base64_of(const std::string& bytes) {
  return kj::encodeBase64(us::data_of(bytes)).cStr();
}

us::served_request get(const std::string& path, headers added = {}) {
  return {"GET", "/api/v1/services/flows/" + path, std::move(added)};
}
us::served_request post(const std::string& path, std::string body = "{}", headers added = {}) {
  return {"POST", "/api/v1/services/flows/" + path, std::move(added), std::move(body)};
}
std::string summary_of(const us::served_response& response) {
  return std::to_string(response.status) + " " + response.body;
}

/// Reads the stream until it has shown `text`, or has ended. Returns what was read.
std::string read_until(const std::function<std::string()>& read, const std::string& text) {
  std::string all;
  for (std::string more; all.find(text) == all.npos && !(more = read()).empty();) all += more;
  return all;
}
std::string read_until(const us::served_exchange& stream, const std::string& text) {
  return read_until([&] { return stream.read_events(); }, text);
}

enum class way { port, serve };

class HttpCases : public testing::TestWithParam<way> {
 public:
  static void SetUpTestSuite() { node = std::make_unique<served_node>(true, "", patient); }
  static void TearDownTestSuite() { node.reset(); }

 protected:
  static us::served_response send_by(way chosen, us::served_request request, const user& as = {}) {
    if (chosen == way::serve) return (*node)->serve(std::move(request), as).wait();
    auto response = us::read_response(send_to_port(request, as)->read_until_closed()).value();
    for (const auto* framing : {"Connection", "Content-Length", "Content-Type"})
      response.headers.erase(framing);
    return {response.status,
            response.content_type,
            {response.headers.begin(), response.headers.end()},
            response.body};
  }
  static us::served_response send(us::served_request request, const user& as = {}) {
    return send_by(GetParam(), std::move(request), as);
  }
  /// Returns a function that reads the next bytes of the stream, or "" at its end.
  static std::function<std::string()> open_stream(const us::served_request& request) {
    if (GetParam() == way::serve)
      return [stream = (*node)->serve(request)] { return stream.read_events(); };
    return [socket = send_to_port(request, {})] { return socket->read_until("\n"); };
  }
  static way other_way() { return GetParam() == way::port ? way::serve : way::port; }
  /// Returns a key that no other test uses.
  static std::string own(const std::string& key) {
    return key + (GetParam() == way::port ? "-port" : "-serve");
  }

  static inline std::unique_ptr<served_node> node;

 private:
  static std::shared_ptr<us::raw_http> send_to_port(const us::served_request& request,
                                                    const user& as) {
    auto text = request.method + " " + request.target + " HTTP/1.0\r\n";
    for (const auto& [name, value] : request.headers) text += name + ": " + value + "\r\n";
    if (as) text += "Understudy-Caller: " + as->name + "\r\n";
    if (as && !as->groups.empty()) text += "Understudy-Groups: " + as->groups.at(0) + "\r\n";
    auto socket = std::make_shared<us::raw_http>(node->port());
    socket->send(text + "Content-Length: " + std::to_string(request.body.size()) + "\r\n\r\n" +
                 request.body);
    return socket;
  }
};

TEST_P(HttpCases, HaveTheSameStatusBodyAndHeaders) {
  struct http_case {
    us::served_request request;
    int status;
    const char* text;
    user as = {};
  };
  const std::vector<http_case> cases{
      {get("till/k/Page"), 200, R"("text":"k for  in 0")"},
      {get("till/k/Page"), 200, "k for ann in 1", us::principal{"ann", {"staff"}}},
      {get("till/a%2FPage/Page"), 200, "a/Page for"},
      {get("till/a%252Fb/Page"), 200, "a%2Fb for"},
      {get("till/-/Page?key=..&reads=local"), 200, ".. for"},
      {get("till/absent"), 404, R"("exists":false)"},
      {get("agent/k"), 404, "is private"},
      {post("till/k/Reset"), 404, "has no public request Reset"},
      {post("nothing/k/Item"), 404, "has no entity type nothing"},
      {post("till/k/Item", R"({"value":13})"), 422, R"("text":"13 is unlucky","code":"unlucky")"},
      {post("till/k/Stop"), 422, R"("code":"later")"},
      {get("till/vault/Page"), 403, R"("code":"closed")"},
      {get("till/vault/Page", event_stream), 403, R"("code":"closed")"},
      {post("till/k/Work"), 500, "internal error"},
      {post("till/k/Item", R"({"valu":1})"), 400, "valu"},
      {post("till/k/Item", "{"), 400, "error"},
      {post("till/k/Item", ""), 400, "the body is missing; send the fields of Item"},
      {post("till/k/Item", item_message(13), capnp_body), 422, "13 is unlucky"},
      {post("till/k/Item", "", capnp_body), 400, "one unpacked Cap'n Proto message"},
      {post("till/k/Item", R"({"value":4})", capnp_body), 400, "Cap'n Proto message"},
      {get("till/k/Page?request=%25", capnp_body), 400, "Cap'n Proto message"},
      {get("till/k/Page", capnp_body), 200, R"("text":"k for)"},
      {get("till/absent", capnp_reply), 404, R"("exists":false)"},
      {post("till/k/Item?dry_run=true"), 400, "unknown parameter"},
      {post("till/k/Item?reads=local"), 400, "notReadOnly"},
      {post("till/k/Item", "{}", {{"idempotency-key", ""}}), 400, "must not be empty"},
      {post("till/k/Item", "{}", {{"If-None-Match", "*"}}), 400, "If-None-Match"},
      {post("till/k/Item", "{}", {{"if-none-match", "\"7\""}}), 400, "If-None-Match"},
      {{"DELETE", get("desk/k/Ask?id=1").target, {{"If-None-Match", "*"}}}, 400, "If-None-Match"},
      {get("till/k/Page", {{"If-None-Match", "*"}}), 400, "If-None-Match"},
      {get("till/k/Page", {{"If-None-Match", "\"7\""}}), 200, "k for"},
      {get("till/k/Page", {{"If-Match", "\"7\""}}), 400, "only a write"},
      {post("till/k/Item", "{}", {{"If-Match", "*"}}), 400, "must be the ETag"},
      {get("till/k/Page", {{"If-Unmodified-Since", "Sat, 29 Oct 1994 19:43:31 GMT"}}), 200,
       "k for"},
      {get("till/k/Page", {{"If-Modified-Since", "Thu, 29 Oct 2099 19:43:31 GMT"}}), 200, "k for"},
      {get("till/k/Page", {{"If-Range", "\"7\""}, {"Range", "bytes=0-1"}}), 200, "k for"},
      {get("till/k/Item"), 400, "with POST"},
      {get("till/k/Page"), 400, "the caller's name", us::principal{"a,b"}},
      {get("till/k/../../../../status"), 400, "dot segment"},
      {get("till/%zz"), 400, "malformed"},
      {{"GET", get("till/k").target, {}, "text"}, 400, "takes no body"},
      {get("till/k?" + std::string(100, '&')), 431, "100 parameters"},
      {get("desk/k/Ask?id=nothing"), 404, "has no request with the id"},
      {{"PUT", get("till/k").target}, 405, "only GET, HEAD"},
      {post("till/k/Item", std::string((1u << 20) + 1, ' ')), 413, "1 MiB"},
      {post("till/k/Item", "{}", {{"Content-Encoding", "gzip"}}), 415, "compressed"},
      {get("till/k", {{"Cookie", std::string(17'000, 'x')}}), 431, "16 KiB"},
      {post("till/k/Item", "{}", {{"Origin", "https://foe"}, {"Host", "shop"}}), 403,
       "cross-origin"},
      {get("till/k/Page", {{"Origin", "https://shop"}, {"Host", "shop"}}), 200, "k for"},
      {get("till/k/Page", {{"Origin", "https://friend"}}), 200, "k for"},
      {{"OPTIONS", get("till/k").target, {{"Origin", "https://friend"}}}, 200, "{}"},
      {{"GET", "/api/v1/openapi.json"}, 200, "/api/v1/services/flows/till/{key}/Item"}};
  for (const auto& each : cases) {
    SCOPED_TRACE(each.request.method + " " + each.request.target);
    auto response = send(each.request, each.as);
    auto other = send_by(other_way(), each.request, each.as);
    EXPECT_EQ(response.status, each.status);
    EXPECT_THAT(response.body, HasSubstr(each.text));
    EXPECT_EQ(response.body, other.body);
    EXPECT_EQ(response.content_type, other.content_type);
    for (auto* compared : {&response.headers, &other.headers})  // Their values depend on the time.
      for (auto& [name, value] : *compared)
        if (name.starts_with("Understudy-")) value.clear();
    EXPECT_EQ(response.headers, other.headers);
  }
}

TEST_P(HttpCases, ConvertNumbersAndLargeMessages) {
  const auto path = "till/" + own("numbers");
  EXPECT_EQ(summary_of(send(post(path + "/Item", R"({"value":4})"))), R"(200 {"value":4})");
  const auto large =
      R"({"value":"9007199254740992","padding":")" + std::string(900'000, 'x') + "\"}";
  EXPECT_EQ(send(post(path + "/Item", large)).body, R"({"value":"9007199254740996"})");
  EXPECT_EQ(send(post(path + "/Fill", R"({"count":100000})")).status, 200);
  EXPECT_GT(send(get(path)).body.size(), 100'000u);
}

TEST_P(HttpCases, ChooseTheEncodingsOfRequestsRepliesAndEventsSeparately) {
  const auto path = "till/" + own("binary");
  const auto json_events = open_stream(get(path, event_stream));
  const auto capnp_events =
      open_stream(get(path, {{"Accept", "text/event-stream, Application/X-Capnp"}}));
  EXPECT_THAT(read_until(capnp_events, "data: null\n\n"), HasSubstr("data: null\n\n"));
  EXPECT_EQ(send(post(path + "/Item", item_message(4), capnp_body)).body, R"({"value":4})");
  const auto reply = send(post(path + "/Item", R"({"value":1})", capnp_reply));
  ASSERT_EQ(reply.content_type, "application/x-capnp");
  ASSERT_EQ(reply.body, item_message(5));
  EXPECT_EQ(send(get(path, capnp_reply)).body, item_message(5));
  EXPECT_EQ(send(get(path, {{"Accept", "application/x-capnp; q=0.0, */*"}})).body,
            R"({"value":5})");
  EXPECT_EQ(send(get(path, {{"Accept", "application/x-capnp; q=0.5"}})).body, item_message(5));
  const auto last = "data: " + base64_of(item_message(5)) + "\n\n";
  EXPECT_THAT(read_until(capnp_events, last), HasSubstr(last));
  EXPECT_THAT(read_until(json_events, "5}\n\n"), HasSubstr("data: {\"value\":5}\n\n"));
}

TEST_P(HttpCases, ExecuteOneIdempotencyKeyOnceAcrossAllWays) {
  auto outside =
      us::client::from_addresses({"127.0.0.1:" + std::to_string(node->port())}, {.timeout = 60s});
  for (const user& as : {user{}, user{us::principal{"ann"}}})
    for (const std::string text : {"order-17", "17"}) {
      const auto key = own("once" + text + (as ? as->name : ""));
      const auto transfer =
          post("till/" + key + "/Item", R"({"value":5})", {{"Idempotency-Key", text}});
      EXPECT_EQ(send(transfer, as).body, R"({"value":5})");
      EXPECT_EQ(send_by(other_way(), transfer, as).body, R"({"value":5})");
      const us::submit_options options{.idempotency_key = us::idempotency_key(text),
                                       .on_behalf_of = as};
      const auto add = [&](us::caller& through, std::uint64_t value) {
        return through
            .call<Item>(
                us::ref<till>{key}, [value](auto item) { item.setValue(value); }, options)
            .wait();
      };
      EXPECT_EQ(add(*node->operator->(), 5).reply().getValue(), 5u);
      EXPECT_EQ(add(outside, 5).reply().getValue(), 5u);
      EXPECT_EQ(add(*node->operator->(), 6).http_status(), 400);
      EXPECT_EQ(send({"POST", transfer.target, transfer.headers, "{}"}, as).status, 400);
      EXPECT_EQ(send(transfer, us::principal{"bob"}).body, R"({"value":10})");
    }
}

TEST_P(HttpCases, KeepTheKeysOfTheProgramFromVisitors) {
  const auto key = own("guessed");
  const std::string text = "payment-2027-000017";
  EXPECT_EQ(
      send(post("till/" + key + "/Item", R"({"value":1})", {{"Idempotency-Key", text}})).status,
      200);
  const auto fill = [](auto item) { item.setValue(5); };
  const auto added =
      (*node)
          ->call<Item>(us::ref<till>{key}, fill, {.idempotency_key = us::idempotency_key(text)})
          .wait();
  EXPECT_EQ(added.reply().getValue(), 6u);
}

TEST_P(HttpCases, DeliverALateReplyAtItsLocation) {
  const auto path = "desk/" + own("late");
  const us::principal ann{"ann"};
  const auto ask = post(path + "/Ask", "{}", {{"Prefer", "wait=0"}, {"Idempotency-Key", "k"}});
  const auto accepted = send(ask, ann);
  ASSERT_EQ(accepted.status, 202);
  const auto location = accepted.headers.at("Location");
  EXPECT_EQ(send_by(other_way(), ask, ann).headers.at("Location"), location);
  EXPECT_EQ(send({"GET", location, {{"Prefer", "wait=1"}}}, ann).status, 202);
  EXPECT_EQ(send({"GET", location}, us::principal{"bob"}).status, 404);
  std::jthread releaser{[&] { send(post(path + "/Release", R"({"text":"here"})")); }};
  EXPECT_THAT(send({"GET", location}, ann).body, HasSubstr(R"("text":"here")"));
  EXPECT_THAT(send(ask, ann).body, HasSubstr(R"("text":"here")"));
  EXPECT_THAT(send(post(path + "/Ask", R"({"delayMs":20})")).body, HasSubstr("due"));
}

TEST_P(HttpCases, CancelAnOpenRequestByDelete) {
  const auto location = send(post("desk/" + own("delete") + "/Ask", "{}", {{"Prefer", "wait=0"}}))
                            .headers.at("Location");
  EXPECT_THAT(summary_of(send({"DELETE", location})), HasSubstr(R"(200 {"outcome":"cancelled")"));
  EXPECT_EQ(send({"GET", location}).status, 410);
}

TEST_P(HttpCases, StreamTheStatesOfAnEntity) {
  const auto path = "till/" + own("watched");
  const auto read = open_stream(get(path, event_stream));
  EXPECT_THAT(read_until(read, "data: null\n\n"), HasSubstr("retry: 500\n\ndata: null\n\n"));
  send(post(path + "/Item", R"({"value":2})"));
  EXPECT_THAT(read_until(read, "}\n\n"), HasSubstr("data: {\"value\":2}\n\n"));
}

TEST_P(HttpCases, ResumeAStreamOfRowsAfterTheLastEvent) {
  const auto path = "shelf/" + own("rows");
  const auto rows = path + "/Page?request=%7B%22limit%22:10%7D";
  send(post(path + "/Fill", R"({"from":100,"count":1})"));
  const auto first = read_until(open_stream(get(rows, event_stream)), "}\n\n");
  ASSERT_THAT(first, HasSubstr(R"("value":100)"));
  const auto id = first.substr(first.find("\nid: ") + 5);
  send(post(path + "/Fill", R"({"from":101,"count":1})"));
  auto resumed = event_stream;
  resumed.emplace("Last-Event-ID", id.substr(0, id.find('\n')));
  EXPECT_THAT(read_until(open_stream(get(rows, resumed)), "}\n\n"),
              testing::AllOf(HasSubstr(R"("value":101)"), Not(HasSubstr(R"("value":100)"))));
}

INSTANTIATE_TEST_SUITE_P(Ways, HttpCases, testing::Values(way::port, way::serve),
                         [](const auto& each) {
                           return each.param == way::port ? "port" : "serve";
                         });

TEST(Serve, HasOnlyPublicPathsAndNeedsNeitherAPortNorALogin) {
  served_node node{false, "anonymous = 'read'", patient};
  EXPECT_EQ(node->serve(post("till/k/Item", "{}", {{"Authorization", "Bearer own"}}),
                        us::principal{"ann"})
                .wait()
                .status,
            200);
  for (const auto* path :
       {"/", "/metrics", "/readyz", "/api/v1/status", "/api/v1/services", "/api/v1/users",
        "/api/v1/entities/flows/till?key=k", "/api/v1/entities/flows/till/Reset?key=k",
        "/api/v1/services%2Fflows/till/k"})
    for (const auto* method : {"GET", "POST"})
      EXPECT_EQ(node->serve({method, path}).wait().status, 404) << method << ' ' << path;
  EXPECT_EQ(node->serve(get("till")).wait().status, 403);
  EXPECT_EQ(node->serve(post("Tick")).wait().status, 403);
  // A visitor cannot use up the key of a private message.
  node->serve(post("till/k/Item", "{}", {{"Idempotency-Key", "7"}})).wait();
  EXPECT_TRUE(
      node->call<Reset>(us::ref<till>{"k"}, [](auto) {}, {.idempotency_key = 7}).wait().done());
  for (const auto* name : {"understudy-caller", "Understudy-Groups"})
    EXPECT_EQ(node->serve(get("till/k/Page", {{name, "root"}})).wait().status, 403);
  EXPECT_EQ(node->serve(get("till/k HTTP/1.1\r\n\r\n/../k")).wait().status, 400);
  const auto head = node->serve({"HEAD", get("till/k").target, event_stream});
  EXPECT_EQ(summary_of(head.wait()), "200 ");
  EXPECT_EQ(head.read_events(), "");
}

TEST(Serve, RunsCallbacksWithoutAHandleAndEndsWhatIsCancelled) {
  served_node node{false, "", patient};
  std::promise<std::string> called;
  node->serve(post("till/k/Item", R"({"value":1})")).then([&](const auto& response) {
    EXPECT_THROW((void)node->serve(get("till/k")).wait(), std::logic_error);
    called.set_value(response.body);
  });
  EXPECT_EQ(called.get_future().get(), R"({"value":1})");

  const auto stream = node->serve(get("till/k", event_stream));
  EXPECT_TRUE(stream.wait().is_stream);
  read_until(stream, "}\n\n");
  std::promise<void> ended;
  const std::function<void(std::string)> read_on = [&](const std::string& events) {
    events.empty() ? ended.set_value() : stream.read_events(read_on);
  };
  stream.read_events(read_on);
  stream.cancel();
  ended.get_future().get();

  const auto waiting = node->serve(post("desk/k/Ask", "{}", {{"Prefer", "wait=300"}}));
  EXPECT_TRUE(eventually([&] { return node->read(us::ref<desk>{"k"}).wait().exists(); }));
  waiting.cancel();
  EXPECT_THAT(waiting.wait().status, testing::AnyOf(202, 504));
}

TEST(Serve, LimitsStreamsWithoutLockingOutCallsOrOtherUsers) {
  served_node node{false, "", patient};
  std::vector<us::served_exchange> streams;
  do streams.push_back(node->serve(get("till/k", event_stream)));
  while (streams.back().wait().is_stream && streams.size() < 2000);
  EXPECT_THAT(summary_of(streams.back().wait()), HasSubstr("200 retry: 1000\n\nevent: stale"));
  EXPECT_EQ(node->serve(post("desk/k/Ask", "{}", {{"Prefer", "wait=300"}})).wait().status, 202);
  EXPECT_EQ(node->serve(post("till/k/Item")).wait().status, 200);
  EXPECT_TRUE(node->serve(get("till/k", event_stream), us::principal{"ann"}).wait().is_stream);
  streams.clear();
  EXPECT_TRUE(node->serve(get("till/k", event_stream)).wait().is_stream);
}

TEST(Serve, EndsAWatchWhenItsLoginExpires) {
  served_node node{false, "", patient};
  // A slow machine needs a longer time to start the watch.
  for (auto lifetime = 250ms;; lifetime *= 2) {
    const us::principal ann{.name = "ann",
                            .expires_at = std::chrono::system_clock::now() + lifetime};
    const auto watch = node->serve(get("till/k", event_stream), ann);
    if (!watch.wait().is_stream) continue;
    while (!watch.read_events().empty())
      ASSERT_LT(std::chrono::system_clock::now(), *ann.expires_at + 60s);
    EXPECT_GE(std::chrono::system_clock::now() + 1ms, *ann.expires_at);
    return;
  }
}

TEST(Serve, HoldsEventsBackForASlowReaderAndEndsTheLargestStreams) {
  served_node node{false, "", patient};
  const auto slow = node->serve(get("till/k", event_stream));
  const auto fast = node->serve(get("till/k", event_stream));
  for (int i = 1; i <= 20; ++i) {
    node->serve(post("till/k/Fill", R"({"count":100000})")).wait();
    read_until(fast, "{\"value\":" + std::to_string(i) + ",");
  }
  const auto events = read_until(slow, "{\"value\":20,");
  EXPECT_THAT(events, HasSubstr("{\"value\":20,"));
  EXPECT_LT(events.size(), 1'000'000u);

  node->serve(post("till/k/Fill", R"({"count":900000})")).wait();
  std::vector<us::served_exchange> unread;  // 36 MB, while the limit is about 5 MiB.
  for (int i = 0; i < 40; ++i) unread.push_back(node->serve(get("till/k", event_stream)));
  EXPECT_TRUE(eventually([&] { return node.has_evicted.load(); }));
  std::size_t complete = 0;
  for (const auto& each : unread)
    complete += read_until(each, "}\n\n").ends_with("}\n\n") ? 1u : 0u;
  EXPECT_LT(complete, unread.size());
}

TEST(Serve, BoundsTheRequestsThatWaitForAStalledNode) {
  served_node node{true, "", patient};
  const auto stalling = node->serve(post("till/k/Start"));
  ASSERT_TRUE(eventually([] { return is_till_stalled.load(); }));
  std::vector<us::served_exchange> waiting;
  const auto serve_large = [&](const char* end) {
    return node->serve(post("till/k/Item", "{" + std::string(1'040'000, ' ') + end));
  };
  // The refusal of a malformed body shows that the body before it has been parsed and passed on.
  for (int i = 0; i < 8; ++i) {
    waiting.push_back(serve_large("}"));
    serve_large("]").wait();
    // The refused body counts toward the limit until the worker starts its next job.
    node->serve(post("till/k/Item", "{" + std::string(8'000, ' ') + "]")).wait();
  }
  EXPECT_THAT(summary_of(serve_large("}").wait()),
              testing::AllOf(HasSubstr("503"), HasSubstr("request bodies")));
  for (int i = 0; i < 600; ++i) waiting.push_back(node->serve(post("till/k/Item")));
  EXPECT_THAT(summary_of(waiting.back().wait()), HasSubstr("pending requests"));
  for (const auto& each : waiting) each.cancel();
  waiting.front().wait();
  // The node still holds the cancelled requests, except those that it had not passed on yet.
  const std::vector replacements{serve_large("}"), serve_large("}")};
  EXPECT_THAT(summary_of(serve_large("}").wait()), HasSubstr("503"));
  for (const auto& each : replacements) each.cancel();

  auto outside =
      us::client::from_addresses({"127.0.0.1:" + std::to_string(node.port())}, {.timeout = 300s});
  for (int i = 0; i < 1000; ++i) outside.call<Item>(us::ref<till>{"k"});
  EXPECT_THAT(outside.read(us::ref<till>{"k"}, {.timeout = 20ms}).wait().error_message(),
              HasSubstr("in the client's queue"));
  stalling.cancel();
  EXPECT_EQ(stalling.wait().status, 504);
  is_till_stalled = false;
}

TEST(Serve, CountsAWaitingBodyWithItsSizeAsAMessage) {
  served_node node{false, "", patient};
  const auto stalling = node->serve(post("till/k/Start"));
  ASSERT_TRUE(eventually([] { return is_till_stalled.load(); }));
  std::string body = R"({"children":[{})";
  for (int i = 0; i < 40'000; ++i) body += ",{}";
  const auto send = [&] { return node->serve(post("till/k/Everything", body + "]}")); };

  // Each message takes about three quarters of the limit.
  const std::vector waiting{send(), send()};
  EXPECT_THAT(summary_of(send().wait()), HasSubstr("have reached their limit as messages"));
  is_till_stalled = false;
  for (const auto& each : waiting) each.wait();
  EXPECT_EQ(send().wait().status, 200);
}

TEST(Serve, CountsAResponseUntilTheProgramTakesIt) {
  served_node node{false, "", patient};
  node->serve(post("till/k/Fill", R"({"count":900000})")).wait();
  std::vector<us::served_exchange> untaken;
  const auto probe = [&] { return node->serve(get("till/k/Page")).wait(); };
  // The probes separate the reads, because the leader rejects the tail of a batch of large replies.
  for (int i = 0; i < 8; ++i) {
    untaken.push_back(node->serve(get("till/k")));
    probe();
  }
  EXPECT_TRUE(eventually([&] { return probe().body.find("has not taken") != std::string::npos; }));
  for (const auto& each : untaken) each.wait();
  EXPECT_EQ(probe().status, 200);
}

TEST(Serve, AnswersEveryRequestWhileTheNodeStops) {
  served_node node{false, "", patient};
  const auto stream = node->serve(get("till/k", event_stream));
  const auto open = node->serve(post("desk/k/Ask", "{}", {{"Prefer", "wait=300"}}));
  std::atomic<unsigned> done = 0;
  std::vector<std::jthread> threads;
  for (int i = 0; i < 4; ++i)
    threads.emplace_back([&] {
      int status = 200;
      while ((status = node->serve(post("till/k/Item")).wait().status) == 200) ++done;
      EXPECT_THAT(status, testing::AnyOf(503, 504));
    });
  EXPECT_TRUE(eventually([&] { return done > 100; }));
  node->stop();
  threads.clear();
  EXPECT_EQ(node->serve(post("till/k/Item")).wait().status, 503);
  EXPECT_THAT(node->serve(get("till/k", event_stream)).wait().body, HasSubstr("event: stale"));
  node.destroy();
  read_until(stream, "the end of the stream");
  int status = 0;
  open.then([&](const auto& response) { status = response.status; });
  EXPECT_EQ(status, 202);
}

TEST(CallResults, HaveTheStatusAndTheCodeOfTheHttpApiAndTheirOwnTimeout) {
  served_node node{true, "", patient};
  auto outside =
      us::client::from_addresses({"127.0.0.1:" + std::to_string(node.port())}, {.timeout = 60s});
  const us::ref<till> shop{"k"};
  capnp::MallocMessageBuilder memory;
  auto unlucky = memory.initRoot<Item>();
  EXPECT_EQ(us::from_json(R"({"valu":13})", unlucky).error().code, us::errc::invalid_input);
  ASSERT_TRUE(us::from_json(R"({"value":13})", unlucky));
  EXPECT_EQ(us::to_json(unlucky.asReader()), R"({"value":13})");
  for (us::caller* each : std::initializer_list<us::caller*>{node.operator->(), &outside}) {
    const auto refused = each->call<Item>(shop, unlucky.asReader()).wait();
    EXPECT_EQ(refused.http_status(), 422);
    EXPECT_EQ(refused.error_code(), "unlucky");
    EXPECT_EQ(each->call<Page>(us::ref<till>{"vault"}).wait().http_status(), 403);
    EXPECT_EQ(each->call<Work>(shop).wait().http_status(), 500);
    EXPECT_EQ(each->read(shop).wait().http_status(), 404);
    EXPECT_EQ(each->read(us::ref<till>{""}).wait().http_status(), 400);
    EXPECT_EQ(each->read(shop, {.timeout = 1h}).wait().http_status(), 400);
    const auto started = std::chrono::steady_clock::now();
    EXPECT_FALSE(
        each->call<Ask>(us::ref<desk>{"k"}, [](auto) {}, {.timeout = 100ms}).wait().done());
    EXPECT_LT(std::chrono::steady_clock::now() - started, 50s);
    std::promise<std::string> code;
    each->watch<Page>(
        us::ref<till>{"vault"}, [](auto) {},
        [&](const us::update<Notes>& last) {
          if (last.has_ended()) code.set_value(last.error_code());
        });
    EXPECT_EQ(code.get_future().get(), "closed");
  }
}

}  // namespace
}  // namespace flows::serving

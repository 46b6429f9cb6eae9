// Tests traces and the durations of flows in simulated clusters. docs/reference/tracing.md has the
// promises.
#include <understudy/simulated_cluster.hpp>

#include "actors/entity/entity_host.hpp"
#include "apps/samples/orders/orders.hpp"
#include "runtime/client/service_directory.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "runtime/node/telemetry/tracer.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "tests/actors/admin/tracing/loops.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using order_shop::order;
using order_shop::product;
using testing::Contains;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

const std::string client_trace = "4bf92f3577b34da6a3ce929d0e0e4736";
const std::string client_span = "00f067aa0ba902b7";
const std::string sampled = "00-" + client_trace + "-" + client_span + "-01";

struct closed_door : effect {
  using messages = list<loops::Knock>;
  static constexpr bool in_order = false;
  void on(loops::Knock::Reader) { throw std::runtime_error{"closed"}; }
};

struct runner : entity<loops::Runs> {
  using requests = list<loops::Hop, loops::Ring, loops::Knock>;
  static constexpr bool tolerates_repeats = true;
  void on(loops::Hop::Reader hop) {
    edit().setCount(read().getCount() + 1);
    if (hop.getLeft() > 0) send<loops::Hop>(ref<runner>{key()}).setLeft(hop.getLeft() - 1);
  }
  void on(loops::Ring::Reader ring) {
    edit().setCount(read().getCount() + 1);
    if (ring.getLeft() > 0) timer<loops::Ring>(50ms).setLeft(ring.getLeft() - 1);
  }
  void on(loops::Knock::Reader) {
    send<loops::Knock>(ref<closed_door>{}, {.attempts = 100, .backoff = {1ms, 1ms}});
  }
};

/// A flow that starts itself again.
struct carousel : steps<carousel, loops::Rounds> {
  using requests = list<loops::Begin>;
  using messages = list<loops::Ring>;
  static auto plan() { return std::array{step{"turn", &carousel::turn}}; }
  void on(loops::Begin::Reader) { start_steps(); }
  void on(loops::Ring::Reader) {}
  void turn() { timer<loops::Ring>(10ms); }
  void finished(const ending&) {
    edit().setCount(read().getCount() + 1);
    if (read().getCount() < 100) start_steps();
  }
};

/// Sends 200 messages by a fan-out, or one by one.
struct crier : entity<loops::Crowd> {
  using tables = list<table<loops::Knock, "listeners">>;
  using requests = list<loops::Begin, loops::Knock>;
  void on(loops::Begin::Reader) {
    for (int i = 0; i < 200; ++i) rows<loops::Knock>().edit(std::to_string(i));
    send_each<loops::Hop, runner>(rows<loops::Knock>());
  }
  void on(loops::Knock::Reader) {
    for (int i = 0; i < 200; ++i) send<loops::Hop>(ref<runner>{std::to_string(i)});
  }
};

/// A flow whose step sets a timer five times.
struct poller : steps<poller, loops::Polls> {
  using requests = list<loops::Begin>;
  using messages = list<loops::Ring>;
  static auto plan() { return std::array{step{"poll", &poller::poll}}; }
  void on(loops::Begin::Reader) { start_steps(); }
  void poll() { timer<loops::Ring>(10ms).setLeft(4); }
  void on(loops::Ring::Reader ring) {
    if (ring.getLeft() > 0) timer<loops::Ring>(10ms).setLeft(ring.getLeft() - 1);
  }
};

struct setup {
  tracing_config tracing = {.sample = 0};
  bool has_hook = true;
  replication_pattern replication = replication_pattern::leader_follower;
};

/// Three nodes with the sample `orders`, the entities above, a bank and a collector.
class traced_cluster {
 public:
  explicit traced_cluster(setup chosen = {})
      : cluster_{{.replication = chosen.replication,
                  .configure = [chosen](auto& config) { config.tracing = chosen.tracing; },
                  .answer_http = [this](const auto& request) { return answer(request); }},
                 app_factory{[this, chosen] { return make_app(chosen); }}} {
    EXPECT_TRUE(cluster_.wait_for_leader());
    entry_ = cluster_.leader() == "a" ? "b" : "a";
    if (chosen.replication != replication_pattern::leader_follower) return;
    const auto fill = [](auto restock) {
      restock.setCount(1'000'000);
      restock.setPrice(1);
    };
    EXPECT_TRUE(client().call<order_shop::Restock>(ref<product>{"tea"}, fill).wait().done());
  }

  simulated_cluster* operator->() { return &cluster_; }
  /// Returns a client on a node that has not led at the start.
  simulated_client& client() { return cluster_.client_at(entry_); }
  sim::node& entry() { return cluster_.node(entry_); }

  /// A total above 1,000 waits for an approval, and the bank declines one above 100,000.
  auto place(const std::string& key, unsigned total, const submit_options& options) {
    const auto fill = [total](auto place) {
      place.setSku("tea");
      place.setCount(total);
      place.setTotal(total);
    };
    return client().call<order_shop::Place>(ref<order>{key}, fill, options);
  }
  void approve(const std::string& key) {
    const auto fill = [](auto decide) { decide.setApprove(true); };
    EXPECT_TRUE(client().call<order_shop::Decide>(ref<order>{key}, fill).wait().done());
  }
  template <class Request>
  void run(unsigned left, const std::string& traceparent = sampled) {
    const auto fill = [left](auto request) { request.setLeft(left); };
    EXPECT_TRUE(
        client().call<Request>(ref<runner>{"r"}, fill, {.traceparent = traceparent}).wait().done());
  }
  unsigned runs() { return client().read(ref<runner>{"r"}).wait().reply().getCount(); }

  /// Returns the path of each span from the client's span, in alphabetical order. Omits repeats.
  std::set<std::string> paths() const {
    std::set<std::string> all;
    for (const auto& each : spans) all.insert(path_of(each));
    return all;
  }
  std::vector<span> named(const std::string& name) const {
    std::vector<span> found;
    std::ranges::copy_if(spans, std::back_inserter(found), [&](auto& s) { return s.name == name; });
    return found;
  }
  /// Returns the sum of the samples of all running nodes whose line starts with `metric` and
  /// contains `label`.
  double metric(const std::string& metric, const std::string& label = {}) {
    double sum = 0;
    for (const auto& name : cluster_.nodes()) {
      std::istringstream text{cluster_.node(name).context()->metrics->text()};
      for (std::string line; std::getline(text, line);)
        if (line.starts_with(metric) && line.find(label) != line.npos)
          sum += std::stod(line.substr(line.rfind(' ')));
    }
    return sum;
  }

  std::vector<span> spans;
  std::vector<http::request> partner_calls;
  std::vector<nlohmann::json> exports;
  std::function<http::response()> collector = [] { return http::response{}; };
  int failing_charges = 0;
  bool hook_throws = false;
  bool has_stored_trace = false;  ///< True once a committed record contains `client_trace`.

 private:
  app make_app(const setup& chosen) {
    service shop{"shop"};
    shop.add<runner>("runner").add<closed_door>("door").last_write_wins<loops::Runs>();
    if (chosen.replication == replication_pattern::leader_follower)
      shop.add<carousel>("carousel")
          .add<crier>("crier")
          .add<poller>("poller")
          .add<order>("order")
          .add<product>("product")
          .add<order_shop::partners>("partners",
                                     std::string{"https://user:secret@bank.example:8443"});
    app made{.name = "shop",
             .services = {shop},
             .actors = {on_each_node<order_shop::screener>("screener")}};
    made.on_commit = [this, id = parse_traceparent(sampled)->context.encode().substr(0, 16)](
                         const commit_event& event) {
      for (const auto& each : event.changes)
        has_stored_trace |= each.value.value_or("").find(id) != std::string::npos;
    };
    if (chosen.has_hook)
      made.on_span = [this](const span& finished) {
        if (hook_throws) throw std::runtime_error{"the SDK has failed"};
        spans.push_back(finished);
      };
    return made;
  }

  http::response answer(const http::request& request) {
    if (request.url.ends_with("/v1/traces")) {
      exports.push_back(nlohmann::json::parse(request.body));
      return collector();
    }
    partner_calls.push_back(request);
    const bool is_charge = request.url.find("/charge") != std::string::npos;
    return {is_charge && failing_charges-- > 0 ? 503 : 200};
  }

  std::string path_of(const span& last) const {
    const auto name = last.name + (last.is_error ? " (error)" : "");
    if (last.trace_id != client_trace) return "another trace: " + name;
    if (last.parent_id == client_span) return name;
    const auto parent = std::ranges::find(spans, last.parent_id, &span::span_id);
    return (parent == spans.end() ? "no parent" : path_of(*parent)) + " > " + name;
  }

  simulated_cluster cluster_;
  std::string entry_;
};

std::string describe_attributes(const span& of) {
  std::string text;
  for (const auto& [name, value] : of.attributes)
    std::visit([&, &key = name](const auto& each) { text += fmt::format("{}={} ", key, each); },
               value);
  return text;
}

std::size_t count_traces(const std::vector<span>& spans) {
  std::set<std::string> ids;
  for (const auto& each : spans) ids.insert(each.trace_id);
  return ids.size();
}

// -- The header

TEST(Traceparent, IsReadAsTheStandardAsks) {
  const auto ids = client_trace + "-" + client_span;
  EXPECT_EQ(parse_traceparent(sampled)->context.traceparent(), sampled);
  for (const auto& valid :
       {sampled, "00-" + ids + "-03", "cc-" + ids + "-01", "cc-" + ids + "-01-x"})
    EXPECT_TRUE(parse_traceparent(valid).value().is_sampled) << valid;
  EXPECT_FALSE(parse_traceparent("00-" + ids + "-02").value().is_sampled);
  for (const auto& invalid : std::vector<std::string>{
           "", sampled.substr(1), sampled + "-", sampled + ", " + sampled, "ff-" + ids + "-01",
           "cc-" + ids + "-01.x", "00-" + ids + "-0g", "00_" + ids + "-01",
           "00-4BF92F3577B34DA6A3CE929D0E0E4736-" + client_span + "-01",
           "00-" + std::string(32, '0') + "-" + client_span + "-01",
           "00-" + client_trace + "-" + std::string(16, '0') + "-01"})
    EXPECT_FALSE(parse_traceparent(invalid)) << invalid;
}

TEST(Traceparent, TravelsInTheRequestsOfAnOutsideClient) {
  const auto directory = outside::service_directory::parse(
      R"({"services":[{"name":"echo","replication":"none","requests":["Ping"]}]})");
  const auto headers_for = [&](const std::string& traceparent) {
    outside::encoded_call call{.to = {nullptr, "echo"}, .options = {.traceparent = traceparent}};
    call.request_name = "Ping";
    return directory->route(call)->request.headers;
  };
  EXPECT_EQ(headers_for(sampled)["traceparent"], sampled);
  EXPECT_THAT(headers_for(sampled + "\r\nUnderstudy-Caller: root"),
              testing::ElementsAre(testing::Key("Accept"), testing::Key("Content-Type")));
}

TEST(TracingTable, RefusesInvalidValues) {
  const auto error_of = [](const std::string& line) {
    const auto parsed =
        parse_config("[cluster]\nname = 'x'\n[tracing]\n" + line +
                         "\n[[node]]\nname = 'a'\naddress = '127.0.0.1:1'\ndata = 'a'",
                     "x.toml", {});
    return parsed ? "" : parsed.error().text;
  };
  EXPECT_EQ(error_of("endpoint = 'http://127.0.0.1:4318/v1/traces'\nsample = 0.01"), "");
  for (const std::string url : {"", "collector:4318", "http://collector:4318", "http:///v1/traces"})
    EXPECT_THAT(error_of("endpoint = '" + url + "'"),
                HasSubstr("tracing.endpoint: must be the full URL"));
  EXPECT_THAT(error_of("endpoint = 'https://id:token@collector/v1/traces'"),
              HasSubstr("credentials"));
  EXPECT_THAT(error_of("sample = 2"), HasSubstr("tracing.sample"));
}

// -- Traces

TEST(Tracing, FollowsAnOrderAcrossTheCrashOfItsLeader) {
  traced_cluster cluster;
  cluster.failing_charges = 2;  // The simulator may repeat the first attempt.
  const auto placed = cluster.place("o1", 2000, {.traceparent = sampled});
  cluster->advance(1s);
  cluster->node(cluster->leader()).crash();
  cluster.approve("o1");
  cluster->advance(30s);

  const std::string open = "order.Place > order.Place open";
  const std::string charge = open + " > order step charge";
  auto paths = cluster.paths();
  paths.erase(charge + " > partners.Charge > POST (error)");  // If it repeats the second attempt.
  const std::string screening = open + " > order step approve > screener.Screen";
  EXPECT_THAT(paths, Contains(screening));
  std::erase_if(paths, [&](const auto& path) { return path.starts_with(screening); });
  EXPECT_THAT(paths,
              ElementsAre("order.Place", open, open + " > order step approve", charge,
                          charge + " > partners.Charge", charge + " > partners.Charge (error)",
                          charge + " > partners.Charge (error) > POST (error)",
                          charge + " > partners.Charge > POST", open + " > order step reserve",
                          open + " > order step reserve > product.Reserve",
                          open + " > order step ship", open + " > order step ship > partners.Ship",
                          open + " > order step ship > partners.Ship > POST"));
  const auto approval = cluster.named("order step approve");
  ASSERT_EQ(approval.size(), 1u);
  EXPECT_GT(approval[0].end_ns - approval[0].start_ns, 900'000'000);
  const auto posts = cluster.named("POST");
  ASSERT_EQ(posts.size(), cluster.partner_calls.size());
  for (std::size_t i = 0; i < posts.size(); ++i)
    EXPECT_EQ(cluster.partner_calls[i].headers["traceparent"],
              "00-" + client_trace + "-" + posts[i].span_id + "-01");
  EXPECT_THAT(
      describe_attributes(posts[0]),
      HasSubstr("http.response.status_code=503 server.address=bank.example server.port=8443"));
  EXPECT_TRUE(cluster.has_stored_trace);
}

TEST(Tracing, ShowsUndosAndNamesTheTraceInTheLogButCarriesNoPayload) {
  traced_cluster cluster;
  const auto placed = cluster.place("o1", 765'432, {.traceparent = sampled});
  cluster->advance(1s);
  cluster.approve("o1");
  ASSERT_TRUE(placed.wait().done());
  const std::string open = "order.Place > order.Place open (error) > ";
  EXPECT_THAT(cluster.paths(),
              Contains(open + "order step charge (error) > partners.Charge (error)"));
  EXPECT_THAT(cluster.paths(), Contains(open + "order undo reserve > product.Restock"));
  EXPECT_THAT(cluster->world().timeline().text(SIZE_MAX), HasSubstr("trace_id=" + client_trace));
  ASSERT_TRUE(cluster.place("o2", 987, {.traceparent = sampled}).wait().done());
  for (const auto& each : cluster.spans)
    for (const auto* payload : {"765432", "limit", "secret", "order=", "amount"})
      EXPECT_THAT(each.name + describe_attributes(each), Not(HasSubstr(payload)));
}

TEST(Tracing, ReportsNoWorkThatAFailoverUndoes) {
  traced_cluster cluster;
  cluster->advance(1s);  // The nodes are still starting.
  cluster.run<loops::Ring>(1);
  cluster->advance(40ms);

  // The old leader still fires the timer. The pause makes it overdue by every clock, because an
  // isolated leader that asks its partition too early never gets the reply.
  auto& old_leader = cluster->node(cluster->leader());
  cluster->network().isolate({cluster->leader()});
  old_leader.pause();
  cluster->advance(20ms);
  old_leader.resume();
  cluster->advance(5s);
  cluster->world().heal_all();
  cluster->advance(5s);
  EXPECT_EQ(cluster.metric("understudy_handled_total", "timer"), 2);
  EXPECT_EQ(cluster.named("runner.Ring timer").size(), 1u);
  cluster->advance(timing{}.stall_timeout);
  cluster.run<loops::Hop>(1);
  cluster->advance(1s);
  EXPECT_EQ(cluster.metric("understudy_spans_dropped_total", "no_commit"), 1);
}

TEST(Tracing, FollowsMessagesAndTimersWithSeveralWriters) {
  for (const auto pattern : {replication_pattern::leader_leader, replication_pattern::leaderless}) {
    traced_cluster cluster{{.replication = pattern}};
    cluster.run<loops::Hop>(1);
    cluster.run<loops::Ring>(1);
    cluster->advance(5s);
    EXPECT_THAT(cluster.paths(), ElementsAre("runner.Hop", "runner.Hop > runner.Hop", "runner.Ring",
                                             "runner.Ring > runner.Ring timer"));
  }
}

TEST(Tracing, LetsARetryHaveAnotherSpan) {
  traced_cluster cluster;
  for (const auto& parent : {sampled, std::string{}, sampled})
    EXPECT_TRUE(
        cluster.place("o1", 5, {.idempotency_key = 7, .traceparent = parent}).wait().done());
  EXPECT_EQ(cluster.named("order.Place").size(), 2u);
  EXPECT_EQ(cluster.named("order step charge").size(), 1u);
}

TEST(Tracing, GivesACallTheOutcomeThatItsClientGets) {
  traced_cluster cluster{{.tracing = {.sample = 1}}};
  EXPECT_EQ(cluster.client().resume<order_shop::Place>(ref<order>{"o1"}, "none").wait().outcome(),
            outcome_kind::unknown);
  EXPECT_THAT(describe_attributes(cluster.named("order.Place resume").at(0)),
              HasSubstr("understudy.outcome=unknown"));
}

TEST(Tracing, StoresAndSendsNothingIfOffOrNotSampled) {
  const auto unsampled = sampled.substr(0, 54) + "0";
  for (const bool is_on : {false, true}) {
    traced_cluster cluster{{.tracing = {.sample = 1}, .has_hook = is_on}};
    cluster.spans.clear();
    ASSERT_TRUE(cluster.place("o1", 5, {.traceparent = is_on ? unsampled : sampled}).wait().done());
    EXPECT_FALSE(cluster.has_stored_trace);
    EXPECT_THAT(cluster.spans, IsEmpty());
    ASSERT_THAT(cluster.partner_calls, Not(IsEmpty()));
    for (const auto& each : cluster.partner_calls)
      EXPECT_FALSE(each.headers.contains("traceparent"));
    EXPECT_EQ(cluster->world().timeline().text(SIZE_MAX).find("sample has no effect") ==
                  std::string::npos,
              is_on);
  }
}

TEST(Tracing, SamplesCallsWithoutAValidParent) {
  traced_cluster cluster{{.tracing = {.sample = 0.25}}};
  for (int i = 0; i < 400; ++i) cluster.run<loops::Hop>(0, i % 2 == 0 ? "" : sampled + "x");
  const auto roots = cluster.named("runner.Hop");
  EXPECT_NEAR(static_cast<double>(count_traces(roots)), 100, 35);
  for (const auto& each : roots) EXPECT_EQ(each.parent_id, "");
}

// -- Bounds

TEST(Tracing, LimitsTheTracesThatClientsForce) {
  traced_cluster cluster;
  const auto start = cluster->now();
  for (int i = 0; i < 500; ++i)
    (void)cluster.client().call<loops::Hop>(ref<runner>{"r"}, [](auto) {},
                                            {.traceparent = sampled});
  ASSERT_TRUE(cluster->advance_until([&] { return cluster->now() > start + 1s; }, 2s));
  EXPECT_EQ(cluster.runs(), 500u);
  EXPECT_NEAR(static_cast<double>(cluster.spans.size()), tracer::forced_per_second_max, 5);
  EXPECT_EQ(cluster.metric("understudy_spans_dropped_total", "sampling_limit"),
            500 - cluster.spans.size());
  cluster.spans.clear();
  cluster.run<loops::Hop>(0);
  EXPECT_EQ(cluster.spans.size(), 1u);
}

TEST(Tracing, EndsTheTraceOfAnEndlessChain) {
  traced_cluster cluster;
  cluster.run<loops::Hop>(100);
  cluster->advance(5s);
  EXPECT_EQ(cluster.runs(), 101u);
  ASSERT_EQ(cluster.spans.size(), trace_context::depth_max);
  EXPECT_THAT(describe_attributes(cluster.spans.back()), HasSubstr("understudy.truncated=depth"));
}

TEST(Tracing, EndsTheTraceOfAFlowThatLoopsAndOfAnEffectThatKeepsFailing) {
  traced_cluster cluster;
  cluster->allow_failure("closed");
  (void)cluster.client().call<loops::Begin>(ref<carousel>{"c"}, [](auto) {},
                                            {.traceparent = sampled});
  (void)cluster.client().call<loops::Knock>(ref<runner>{"r"}, [](auto) {},
                                            {.traceparent = sampled});
  cluster->advance(20s);
  EXPECT_EQ(cluster.metric("understudy_step_duration_seconds_count", "turn"), 100);
  EXPECT_EQ(cluster.metric("understudy_effect_attempt_duration_seconds_count", "door"), 100);
  std::set<std::string> turns;
  for (const auto& each : cluster.named("carousel step turn")) turns.insert(each.span_id);
  EXPECT_EQ(turns.size(), trace_context::depth_max - 1u);
  EXPECT_EQ(cluster.named("door.Knock").size(), trace_context::depth_max);
}

TEST(Tracing, FollowsOnlyTheFirstMessagesOfAWideSend) {
  traced_cluster cluster;
  const auto fill = [](auto) {};
  (void)cluster.client().call<loops::Begin>(ref<crier>{"c"}, fill, {.traceparent = sampled});
  (void)cluster.client().call<loops::Knock>(ref<crier>{"c"}, fill, {.traceparent = sampled});
  cluster->advance(5s);
  EXPECT_EQ(cluster.metric("understudy_handled_total", "Hop"), 400);
  EXPECT_EQ(cluster.named("runner.Hop").size(), 2u * trace_context::depth_max);
}

TEST(Tracing, KeepsTheRoundsOfAStepThatPolls) {
  traced_cluster cluster;
  (void)cluster.client().call<loops::Begin>(ref<poller>{"p"}, [](auto) {},
                                            {.traceparent = sampled});
  cluster->advance(2s);
  EXPECT_EQ(cluster.named("poller.Ring timer").size(), 5u);
  EXPECT_EQ(count_traces(cluster.spans), 1u);
}

TEST(Tracing, StartsALinkedTraceForEachRoundOfAPeriodicTimer) {
  for (const double sample : {0.0, 1.0}) {
    traced_cluster cluster{{.tracing = {.sample = sample}}};
    cluster.run<loops::Ring>(5);
    cluster->advance(2s);
    const auto rounds = cluster.named("runner.Ring timer");
    ASSERT_EQ(rounds.size(), sample == 0 ? 1u : 5u);
    EXPECT_EQ(count_traces(rounds), rounds.size());
    EXPECT_EQ(rounds[0].trace_id, client_trace);
    for (std::size_t i = 1; i < rounds.size(); ++i)
      EXPECT_EQ(rounds[i].parent_id + rounds[i].linked_trace_id + rounds[i].linked_span_id,
                rounds[i - 1].trace_id + rounds[i - 1].span_id);
  }
}

// -- The exporter

const setup with_collector{{"http://collector:4318/v1/traces", 0}};

TEST(SpanExporter, PostsEachSpanOnceAlsoBeforeAShutdown) {
  traced_cluster cluster{with_collector};
  cluster->allow_failure("the SDK has failed");
  cluster.hook_throws = true;  // The program's hook does not disturb the exporter.
  cluster.run<loops::Hop>(0);
  EXPECT_EQ(cluster.metric("understudy_spans_dropped_total", "hook_failed"), 1);
  cluster.entry().request_stop();
  cluster->advance(5s);
  ASSERT_EQ(cluster.exports.size(), 1u);
  auto& posted = cluster.exports[0]["resourceSpans"][0]["scopeSpans"][0]["spans"];
  ASSERT_EQ(posted.size(), 1u);
  EXPECT_EQ(posted[0]["traceId"], client_trace);
  EXPECT_EQ(posted[0]["parentSpanId"], client_span);
  EXPECT_EQ(posted[0]["kind"], 2);
}

TEST(SpanExporter, CountsWhatTheCollectorDoesNotTake) {
  traced_cluster cluster{with_collector};
  double lost = 0;
  for (const auto& respond : std::vector<std::function<http::response()>>{
           []() -> http::response { throw std::runtime_error{"connection refused"}; },
           [] { return http::response{503}; },
           [] {
             return http::response{200, R"({"partialSuccess":{"rejectedSpans":"1"}})"};
           }}) {
    cluster.collector = respond;
    cluster.run<loops::Hop>(0);
    cluster->advance(2s);
    EXPECT_EQ(cluster.metric("understudy_spans_dropped_total", "export_failed"), ++lost);
  }
  EXPECT_THAT(cluster->world().timeline().text(SIZE_MAX),
              HasSubstr("connection refused; check tracing"));
}

TEST(SpanExporter, DropsTheSpansThatDoNotFitIntoItsMemory) {
  traced_cluster cluster{with_collector};
  const span large{client_trace, client_span, "", std::string(1 << 20, 'x')};
  cluster.entry().call([&] {
    for (int i = 0; i < 20; ++i) cluster.entry().context()->entity_host->tracer()->report(large);
  });
  cluster->advance(2s);
  const auto dropped = cluster.metric("understudy_spans_dropped_total", "queue_full");
  EXPECT_GE(dropped, 5);
  ASSERT_EQ(cluster.exports.size(), 1u);
  EXPECT_EQ(cluster.exports[0]["resourceSpans"][0]["scopeSpans"][0]["spans"].size(), 20 - dropped);
}

// -- Durations

TEST(Durations, CoverLateRepliesStepsAndAttempts) {
  traced_cluster cluster{{.tracing = {}, .has_hook = false}};
  for (int i = 0; i < 8; ++i) (void)cluster.place("o" + std::to_string(i), 2000, {});
  cluster->advance(4s);
  for (int i = 0; i < 6; ++i) cluster.approve("o" + std::to_string(i));
  cluster->advance(1s);

  request_stats places;
  for (const auto& name : cluster->nodes())
    places += cluster->node(name).context()->telemetry->totals()[{"shop", "order.Place"}];
  EXPECT_EQ(places.total(), 8u);
  EXPECT_EQ(places.answered(), 6u);
  EXPECT_EQ(places.latency.count(), 6u);
  EXPECT_GT(places.latency.quantile(0.01), 2500ms);
  EXPECT_NEAR(cluster.metric("understudy_late_reply_duration_seconds_sum", "Place"), 6 * 4, 2);
  EXPECT_EQ(cluster.metric("understudy_late_reply_duration_seconds_bucket", R"(le="2.5")"), 0);
  EXPECT_EQ(cluster.metric("understudy_late_reply_duration_seconds_bucket", R"(le="5")"), 6);
  EXPECT_EQ(cluster.metric("understudy_step_duration_seconds_count", "reserve"), 8);
  EXPECT_NEAR(cluster.metric("understudy_step_duration_seconds_sum", "approve"), 6 * 4, 2);
  EXPECT_EQ(cluster.metric("understudy_effect_attempt_duration_seconds_count", "Charge"), 6);
}

}  // namespace
}  // namespace understudy

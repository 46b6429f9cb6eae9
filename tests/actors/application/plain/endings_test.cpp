// Walks the table "How a request ends" of docs/reference/actors.md: for coroutines and callbacks,
// in each placement, and for each kind of caller. The expected values come from that page.
#include <understudy/alone.hpp>
#include <understudy/caf.hpp>
#include <understudy/client.hpp>
#include <understudy/embedded.hpp>
#include <understudy/testing.hpp>

#include "runtime/live/net/http/http_client.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/temporary_directory.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <fstream>
#include <future>
#include <regex>
#include <thread>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::endings {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using testing::HasSubstr;

// -- The table

struct ending {
  Ending how;
  const char* row;        ///< The start of the row in the reference.
  const char* text = "";  ///< What the caller must be told.
  const char* code = "";
};

constexpr auto all_endings = std::to_array<ending>({
    {Ending::REPLY, "It replies"},
    {Ending::REJECT, "It throws `us::rejected`", "no way", "asked_for"},
    {Ending::FORBID, "It throws `us::forbidden`", "not you"},
    {Ending::REJECT_BESIDE_READ, "It throws `us::rejected`", "no way", "asked_for"},
    {Ending::UNDO, "It throws `us::rejected`", "taken back", "undone"},
    {Ending::UNDO_BY_RESPONDER, "It throws `us::rejected`", "taken back", "undone"},
    {Ending::REJECT_AFTER_WRITE, "It ends in one of the ways above", "no way", "asked_for"},
    {Ending::REJECT_BESIDE_WRITE, "It ends in one of the ways above", "no way", "asked_for"},
    {Ending::FORBID_AFTER_WRITE, "It ends in one of the ways above", "not you"},
    {Ending::RESPOND_AFTER_WRITE, "It ends in one of the ways above", "no way", "asked_for"},
    {Ending::PASS_REJECTION_AFTER_ITS_WRITE, "It passes on a call that is unknown", "no way",
     "asked_for"},
    {Ending::IGNORE_REJECTION, "It passes on a rejection", "sold out", "out_of_stock"},
    {Ending::UNAVAILABLE, "It throws `us::unavailable`.", "no database"},
    {Ending::UNAVAILABLE_IN_JOB, "It throws `us::unavailable`.", "no database"},
    {Ending::PASS_REJECTION, "It passes on a rejection", "sold out", "out_of_stock"},
    {Ending::PASS_UNAVAILABLE, "It passes on a call that is unavailable", "stocktaking"},
    {Ending::PASS_BUG, "It passes on an entity's internal error", "internal error"},
    {Ending::PASS_UNKNOWN, "It passes on a call that is unknown", "dropped the request"},
    {Ending::UNAVAILABLE_AFTER_WRITE, "It ends in one of the ways above", "no database"},
    {Ending::UNAVAILABLE_BESIDE_CALL, "It ends in one of the ways above", "no database"},
    {Ending::PASS_AFTER_WRITE, "It ends in one of the ways above", "sold out", "out_of_stock"},
    {Ending::DROP_RESPONDER, "It drops its responder", "dropped the request"},
    {Ending::THROW, "It throws anything else", "has the cause"},
    {Ending::THROW_IN_JOB, "It throws anything else", "has the cause"},
    {Ending::OUTLIVE_ACTOR, "Its actor fails in other code", "ended before replying"},
    {Ending::TIME_OUT, "Its timeout passes", "timed out"},
});

struct documented_row {
  std::string cause, outcome;
  int status = 0;
  bool is_repeated = false;
  bool replaces_actor = false;
};

std::vector<documented_row> read_documented_rows() {
  std::ifstream page{DOCS_FOLDER "/reference/actors.md"};
  const std::regex row{R"(\| (Its? .*) \| (\w+) \| (\d+) \| (yes|no) \| (.*) \|)"};
  std::vector<documented_row> rows;
  std::smatch cells;
  for (std::string line; std::getline(page, line);)
    if (std::regex_match(line, cells, row))
      rows.push_back({cells[1], cells[2], std::stoi(cells[3]), cells[4] == "yes",
                      cells[5].str().starts_with("replaced")});
  return rows;
}

documented_row row_of(const ending& each) {
  for (const auto& row : read_documented_rows())
    if (row.cause.starts_with(each.row)) return row;
  throw std::runtime_error{std::string{"the reference lacks the row: "} + each.row};
}

TEST(EndingsOfARequest, HaveATestForEachRowOfTheReference) {
  for (const auto& row : read_documented_rows()) {
    const auto is_its_test = [&](const ending& each) { return row.cause.starts_with(each.row); };
    EXPECT_TRUE(std::ranges::any_of(all_endings, is_its_test)) << row.cause;
  }
}

// -- The program

struct shelf : us::entity<Add> {
  using requests = us::list<End, Locate>;
  void on(End::Reader request) {
    edit().setAmount(read().getAmount() + 1);
    switch (request.getHow()) {
      case Ending::PASS_REJECTION:
      case Ending::IGNORE_REJECTION:
      case Ending::PASS_AFTER_WRITE: throw us::rejected{"sold out", "out_of_stock"};
      case Ending::PASS_UNAVAILABLE: throw us::unavailable{"stocktaking"};
      case Ending::PASS_BUG: throw std::runtime_error{"on purpose"};
      default: break;
    }
  }
  void on(Locate::Reader) const {}
};
const us::ref<shelf> top_shelf{"top"};

struct mute : us::actor {
  using requests = us::list<End>;
  void on(End::Reader, us::responder<us::no_reply>) {}
};

struct fickle : us::actor {
  using requests = us::list<End>;
  us::coroutine<> on(End::Reader) {
    co_await call<End>(top_shelf);
    throw us::rejected{"no way", "asked_for"};
  }
};

auto end_by(Ending how) {
  return [how](auto request) { request.setHow(how); };
}

std::atomic<int> handler_runs{0};

/// Ends each End in a coroutine, and each EndInCallback in a callback. Never answers a Locate.
class ender : public us::actor {
 public:
  using requests = us::list<End, EndInCallback, Locate>;
  using client = us::responder<us::no_reply>;

  us::coroutine<> on(End::Reader request, client caller) {
    const auto how = request.getHow();
    co_await call_first(how);
    if (how == Ending::IGNORE_REJECTION) co_await call<End>(top_shelf, end_by(how));
    if (const auto failing = call_to_fail(how)) (void)(co_await *failing).reply();
    end(how, caller);
  }
  void on(EndInCallback::Reader request, client caller) {
    const auto how = request.getHow();
    call_first(how).then([this, how, caller](const auto&) {
      if (how == Ending::IGNORE_REJECTION)
        call<End>(top_shelf, end_by(how)).then([caller](const auto&) { caller.reply(); });
      else if (const auto failing = call_to_fail(how))
        failing->then([caller](const auto& failed) { caller.reply(failed.reply()); });
      else
        end(how, caller);
    });
  }
  void on(Locate::Reader, client caller) { waiting_.push_back(caller); }

 private:
  us::call_result<us::no_reply> call_first(Ending how) {
    ++handler_runs;
    switch (how) {
      case Ending::UNAVAILABLE_AFTER_WRITE:
      case Ending::PASS_AFTER_WRITE:
      case Ending::REJECT_AFTER_WRITE:
      case Ending::FORBID_AFTER_WRITE:
      case Ending::RESPOND_AFTER_WRITE:
      case Ending::UNDO:
      case Ending::UNDO_BY_RESPONDER: return call<End>(top_shelf);
      default: return call<Locate>(top_shelf);
    }
  }

  std::optional<us::call_result<us::no_reply>> call_to_fail(Ending how) {
    switch (how) {
      case Ending::PASS_REJECTION:
      case Ending::PASS_UNAVAILABLE:
      case Ending::PASS_BUG:
      case Ending::PASS_AFTER_WRITE: return call<End>(top_shelf, end_by(how));
      case Ending::PASS_UNKNOWN: return call<End>(us::ref<mute>{});
      case Ending::PASS_REJECTION_AFTER_ITS_WRITE: return call<End>(us::ref<fickle>{});
      default: return std::nullopt;
    }
  }

  void end(Ending how, const client& caller) {
    switch (how) {
      case Ending::REJECT_BESIDE_WRITE: call<End>(top_shelf); [[fallthrough]];
      case Ending::REJECT_BESIDE_READ: call<Locate>(top_shelf); [[fallthrough]];
      case Ending::REJECT:
      case Ending::REJECT_AFTER_WRITE: throw us::rejected{"no way", "asked_for"};
      case Ending::RESPOND_AFTER_WRITE: return caller.reject("no way", "asked_for");
      case Ending::FORBID:
      case Ending::FORBID_AFTER_WRITE: throw us::forbidden{"not you"};
      case Ending::UNDO: throw us::undone{"taken back", "undone"};
      case Ending::UNDO_BY_RESPONDER: return caller.reject(us::undone{"taken back", "undone"});
      case Ending::UNAVAILABLE_BESIDE_CALL: call<Locate>(top_shelf); [[fallthrough]];
      case Ending::UNAVAILABLE:
      case Ending::UNAVAILABLE_AFTER_WRITE: throw us::unavailable{"no database"};
      case Ending::UNAVAILABLE_IN_JOB:
        return run_job([] { throw us::unavailable{"no database"}; })
            .then([caller](const auto& job) { (void)job.value(); });
      case Ending::DROP_RESPONDER: return;
      case Ending::THROW: throw std::runtime_error{"on purpose"};
      case Ending::THROW_IN_JOB:
        (void)run_job([] { throw std::runtime_error{"on purpose"}; });
        return waiting_.push_back(caller);
      case Ending::OUTLIVE_ACTOR:
        watch_nodes([](const auto&) { throw std::runtime_error{"on purpose"}; });
        return waiting_.push_back(caller);
      case Ending::TIME_OUT: return waiting_.push_back(caller);
      default: return caller.reply();
    }
  }

  std::vector<client> waiting_;
};

/// While this is set, the stop() of `pool` does not end.
std::atomic<bool> holds_stop{false};
std::atomic<bool> is_in_stop{false};

struct pool : ender {
  us::coroutine<> stop() {
    is_in_stop = true;
    while (holds_stop) co_await after(10ms);
  }
};
struct idempotent_pool : ender {
  using idempotent = us::list<End, EndInCallback, Locate>;
};
struct singleton : ender {};

/// The latest error that a CAF actor has received from a handle.
std::optional<us::call_outcome> outcome_in_caf;

template <class Target>
struct caf_caller : us::caf_actor<void(End), void(EndInCallback)> {
  using caf_actor::caf_actor;

  static caf::behavior run(caf::event_based_actor* self, const caf::actor& target) {
    const auto ask = [self, target](const auto& request) {
      self->request(target, caf::infinite, request)
          .then([] { outcome_in_caf = us::call_outcome{us::outcome_kind::done}; },
                [self](const caf::error& error) {
                  outcome_in_caf = us::outcome_of_error(self->system(), error);
                });
    };
    return {[ask](const us::caf_message<End>& request) { ask(request); },
            [ask](const us::caf_message<EndInCallback>& request) { ask(request); }};
  }
  static us::app_actor define(const std::string& name) {
    return us::on_each_node<caf_caller>(name, run, us::ref<Target>{});
  }
};

us::app endings_app() {
  return {
      .name = "endings",
      .services = {us::service{"shop"}.add<shelf>("shelf").last_write_wins<Add>()},
      .actors = {us::on_each_node<mute>("mute"), us::on_each_node<fickle>("fickle"),
                 us::on_each_node<pool>("pool"), us::on_each_node<idempotent_pool>("idempotent"),
                 us::on_one_node<singleton>("singleton"), caf_caller<pool>::define("to-pool"),
                 caf_caller<singleton>::define("to-singleton")}};
}

// -- The callers

std::string name_of(us::outcome_kind kind) {
  if (kind == us::outcome_kind::done) return "done";
  return kind == us::outcome_kind::rejected ? "rejected" : "unknown";
}

void expect_as_documented(const ending& each, const us::call_outcome& outcome) {
  const auto row = row_of(each);
  EXPECT_EQ(name_of(outcome.kind), row.outcome) << outcome.text;
  EXPECT_EQ(us::http_status_of(outcome.kind, outcome.reason), row.status) << outcome.text;
  EXPECT_THAT(outcome.text, HasSubstr(each.text));
  EXPECT_EQ(outcome.code, each.code);
}

/// Calls `f(ending, Request{})` for each ending and each style of handler.
template <class F>
void for_each_case(F f) {
  for (const auto& each : all_endings) {
    SCOPED_TRACE(kj::str(each.how).cStr());
    {
      SCOPED_TRACE("in a coroutine");
      f(each, std::type_identity<End>{});
    }
    SCOPED_TRACE("in a callback");
    f(each, std::type_identity<EndInCallback>{});
  }
}

class EndingsInACluster : public testing::Test {
 protected:
  EndingsInACluster() {
    cluster.allow_failure("on purpose");
    cluster.advance(3s);
  }

  /// Waits until the instances are back, and have forgotten their failures.
  void recover() { cluster.advance(11s); }

  template <class Target>
  void walk_from_actor(const us::ref<Target>& to) {
    auto& client = cluster.client_at("a");
    for_each_case([&]<class Request>(const ending& each, std::type_identity<Request>) {
      const auto bystander = client.call<Locate>(to, {}, {.timeout = 10s});
      handler_runs = 0;
      expect_as_documented(each,
                           client.call<Request>(to, end_by(each.how)).wait().state()->result());
      cluster.advance(1s);
      EXPECT_EQ(handler_runs, 1);
      EXPECT_EQ(bystander.completed(), row_of(each).replaces_actor) << bystander.error_message();
      recover();
    });
  }

  template <class Target>
  void walk_from_caf_handle() {
    for_each_case([&]<class Request>(const ending& each, std::type_identity<Request>) {
      outcome_in_caf.reset();
      cluster.client_at("a").call<Request>(us::ref<caf_caller<Target>>{"a"}, end_by(each.how));
      ASSERT_TRUE(cluster.advance_until([] { return outcome_in_caf.has_value(); }, 10s));
      // A CAF error tells only whether a rejection is temporary.
      const auto row = row_of(each);
      EXPECT_EQ(name_of(outcome_in_caf->kind), row.outcome);
      EXPECT_EQ(us::http_status_of(outcome_in_caf->kind, outcome_in_caf->reason) == 503,
                row.status == 503);
      EXPECT_THAT(outcome_in_caf->text, HasSubstr(each.text));
      EXPECT_EQ(outcome_in_caf->code, each.code);
      if (row.replaces_actor) recover();
    });
  }

  us::simulated_cluster cluster{{.seed = us::test_seed(), .timing = *us::timing::profile("lan")},
                                us::app_factory{endings_app}};
};

TEST_F(EndingsInACluster, ReachAnActorFromItsOwnNode) {
  walk_from_actor(us::ref<pool>{"a"});
}

TEST_F(EndingsInACluster, ReachAnActorFromAnotherNode) {
  walk_from_actor(us::ref<pool>{"b"});
}

TEST_F(EndingsInACluster, ReachAnActorFromASingleton) {
  walk_from_actor(us::ref<singleton>{});
}

TEST_F(EndingsInACluster, ReachACafHandle) {
  walk_from_caf_handle<pool>();
  walk_from_caf_handle<singleton>();
}

TEST_F(EndingsInACluster, RepeatOnlyAnIdempotentCall) {
  auto& client = cluster.client_at("a");
  for_each_case([&]<class Request>(const ending& each, std::type_identity<Request>) {
    handler_runs = 0;
    client.call<Request>(us::ref<pool>{}, end_by(each.how)).wait();
    EXPECT_EQ(handler_runs.exchange(0), 1);
    client.call<Request>(us::ref<idempotent_pool>{}, end_by(each.how)).wait();
    EXPECT_EQ(handler_runs > 1, row_of(each).is_repeated);
    if (row_of(each).replaces_actor) recover();
  });
}

TEST_F(EndingsInACluster, EjectNoInstanceForAFailureThatItPassesOn) {
  const auto ejections_by = [&](Ending how) {
    for (int i = 0; i < 40; ++i)
      cluster.client_at("a").call<End>(us::ref<pool>{}, end_by(how)).wait();
    return cluster.world().timeline().count("instance_ejected actor=pool");
  };
  for (const auto how :
       {Ending::PASS_REJECTION, Ending::PASS_UNAVAILABLE, Ending::PASS_BUG, Ending::PASS_UNKNOWN,
        Ending::PASS_AFTER_WRITE, Ending::REJECT_AFTER_WRITE})
    EXPECT_EQ(ejections_by(how), 0u) << kj::str(how).cStr();
  EXPECT_GT(ejections_by(Ending::UNAVAILABLE), 0u);
}

TEST(UnavailableEntity, ChangesNothingUnderEachPattern) {
  using enum us::replication_pattern;
  for (const auto pattern : {leader_follower, leader_leader, leaderless}) {
    us::simulated_cluster cluster{{.seed = us::test_seed(), .replication = pattern},
                                  us::app_factory{endings_app}};
    cluster.advance(3s);
    auto& client = cluster.client_at("a");
    const auto refused = client.call<End>(top_shelf, end_by(Ending::PASS_UNAVAILABLE)).wait();
    EXPECT_EQ(refused.http_status(), 503);
    EXPECT_EQ(refused.error_message(), "stocktaking");
    EXPECT_FALSE(client.read(top_shelf).wait().exists());
  }
}

/// Replies to its open request with the next message.
struct mailbox : us::entity<Location> {
  using requests = us::list<Locate, Location>;
  void on(Locate::Reader, us::responder<Location> caller) { edit().setNode(caller.id()); }
  void on(Location::Reader answer) { reply<Location>(read().getNode(), answer); }
};

TEST(LateReplyOfAnEntity, MayBeACopyOfAReader) {
  us::alone<mailbox> it{"a"};
  const auto open = it.call<Locate>();
  it.call<Location>([](Location::Builder answer) { answer.setEpoch(7); });
  EXPECT_EQ(open.reply().getEpoch(), 7u);
}

/// One node with real sockets.
class EndingsOnARealNode : public testing::Test {
 protected:
  EndingsOnARealNode() {
    if (const auto ready = node.wait_until_ready(60s); !ready)
      throw std::runtime_error{ready.error().text};
  }

  /// Calls `send(ending, Request{})` for each case, and expects its handler to run once.
  template <class F>
  void walk(F send) {
    for_each_case([&](const ending& each, auto request_type) {
      // A short timeout would depend on the machine's speed.
      if (each.how == Ending::TIME_OUT) return;
      handler_runs = 0;
      send(each, request_type);
      EXPECT_EQ(handler_runs, 1);
    });
  }

  const us::test::temporary_directory directory;
  const std::vector<std::uint16_t> ports = us::free_ports(2);
  us::embedded_node node{
      endings_app,
      {.config_text = fmt::format("[cluster]\nname = 'test'\n[timing]\nrequest_timeout_ms = 25000\n"
                                  "[service.shop]\n[singleton.singleton]\nsafety = 'heartbeat'\n"
                                  "[[node]]\nname = 'a'\naddress = '127.0.0.1:{}'\n"
                                  "admin = '127.0.0.1:{}'\ndata = '{}'",
                                  ports[0], ports[1], directory.path()),
       .name = "a"}};
};

TEST_F(EndingsOnARealNode, ReachHttp) {
  for (const auto* actor : {"pool", "singleton"})
    walk([&]<class Request>(const ending& each, std::type_identity<Request>) {
      const auto path = fmt::format("/api/v1/services/{}/{}", actor,
                                    capnp::Schema::from<Request>().getShortDisplayName().cStr());
      const auto body = fmt::format(R"({{"how": "{}"}})", kj::str(each.how).cStr());
      auto response = us::http_call({"127.0.0.1", ports[1]}, {"POST", path, body}, 60s);
      ASSERT_TRUE(response) << response.error().text;
      EXPECT_EQ(response->status, row_of(each).status) << response->body;
      if (each.how == Ending::REPLY) return;
      EXPECT_THAT(response->body, HasSubstr('"' + row_of(each).outcome + '"'));
      EXPECT_THAT(response->body, testing::AllOf(HasSubstr(each.text), HasSubstr(each.code)));
      EXPECT_THAT(response->body, testing::Not(HasSubstr("timedOut")));
    });
}

TEST_F(EndingsOnARealNode, IsAliveAndUnreadyAndReportsWhileItDrains) {
  holds_stop = true;
  is_in_stop = false;
  const std::jthread stopping{[this] { node.stop(); }};
  const auto release = kj::defer([] { holds_stop = false; });
  while (!is_in_stop) std::this_thread::yield();

  const auto get = [this](const char* path) {
    auto response = us::http_call({"127.0.0.1", ports[1]}, {"GET", path, ""}, 60s);
    return response ? fmt::format("{} {}", response->status, response->body) : "no response";
  };
  EXPECT_THAT(get("/healthz"), testing::StartsWith("200 "));
  EXPECT_THAT(get("/readyz"), testing::ContainsRegex("^503 .*about to stop"));
  EXPECT_THAT(get("/api/v1/status"),
              testing::ContainsRegex(R"(^200 .*"stopping_since_ms":"?[1-9])"));
  EXPECT_THAT(get("/api/v1/cluster"), testing::ContainsRegex(R"(^200 .*"reachable":true)"));
}

TEST_F(EndingsOnARealNode, ReachOnErrorOfTheClientIfNoCodeChecksThem) {
  std::promise<std::string> reported;
  const auto report = [&](const std::string& error) { reported.set_value(error); };
  auto client = us::client::from_addresses({fmt::format("127.0.0.1:{}", ports[1])},
                                           {.timeout = 60s, .on_error = report});
  EXPECT_TRUE(client.call<End>(us::ref<pool>{}, end_by(Ending::FORBID)).wait().rejected());
  client.call<End>(us::ref<pool>{}, end_by(Ending::REJECT)).wait();
  EXPECT_THAT(reported.get_future().get(), testing::MatchesRegex("End to pool has failed.*no way"));
}

TEST_F(EndingsOnARealNode, ReachTheClient) {
  auto client =
      us::client::from_addresses({fmt::format("127.0.0.1:{}", ports[1])}, {.timeout = 60s});
  walk([&]<class Request>(const ending& each, std::type_identity<Request>) {
    const auto called = client.call<Request>(us::ref<pool>{}, end_by(each.how)).wait();
    expect_as_documented(each, called.state()->result());
  });
  walk([&]<class Request>(const ending& each, std::type_identity<Request>) {
    const auto called = client.call<Request>(us::ref<singleton>{}, end_by(each.how)).wait();
    expect_as_documented(each, called.state()->result());
  });
}

}  // namespace
}  // namespace plain::endings

// Tests embedded_node with real sockets and disks, inside the test's own process.
#include <understudy/embedded.hpp>

#include "runtime/caf/systems.hpp"
#include "tests/actors/entity/flows.hpp"
#include "tests/support/free_ports.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/soak.hpp"
#include "tests/support/temporary_directory.hpp"
#include "tests/support/waiting.hpp"

#include <caf/actor_system_config.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/scoped_actor.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <fcntl.h>
#include <fstream>
#include <future>
#include <sys/resource.h>
#include <sys/stat.h>

namespace flows {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using us::test::eventually;

std::atomic<bool> is_gate_open{false};

/// Counts the Items, and stalls in the handler of its timer until the gate opens.
struct tally : us::entity<Notes> {
  using requests = us::list<Item, Start>;
  using messages = us::list<Tick>;

  void on(Item::Reader item, Notes::Builder out) {
    edit().setCount(read().getCount() + 1);
    if (item.hasPadding()) edit().initText(static_cast<unsigned>(item.getPadding().size()));
    out.setCount(read().getCount());
    out.setText(caller().name);
  }
  void on(Start::Reader) { timer<Tick>(1ms); }
  void on(Tick::Reader) {
    eventually([] { return is_gate_open.load(); }, 300s);
  }
};

const us::ref<tally> visits{"visits"};

/// Replies with the sum of two awaited calls.
struct adder : us::actor {
  using requests = us::list<Item>;

  void on(Item::Reader, us::responder<Notes> client) { spawn(&adder::add, client); }
  us::coroutine<> add(us::responder<Notes> client) {
    const auto first = co_await call<Item>(visits);
    const auto second =
        co_await call<Item>(us::ref<tally>{"a key that is too long for a small string"});
    client.reply(
        [&](auto out) { out.setCount(first.reply().getCount() + second.reply().getCount()); });
  }
};

std::promise<sigset_t> mask_of_effect;

struct mask_reader : us::effect {
  using messages = us::list<Work>;
  static constexpr bool in_order = false;

  void on(Work::Reader) {
    sigset_t blocked;
    ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
    mask_of_effect.set_value(blocked);
  }
};

struct mask_asker : us::entity<Notes> {
  using requests = us::list<Start>;

  void on(Start::Reader) { send<Work>(us::ref<mask_reader>{}); }
};

std::atomic<unsigned> running_jobs{0};

/// Each Item starts a job that waits for the gate, or for its stop token if the value is 1.
struct job_starter : us::actor {
  using requests = us::list<Item, Start>;

  void on(Item::Reader item) {
    const auto job = [obeys = item.getValue() == 1](const std::stop_token& stop) {
      ++running_jobs;
      eventually([&] { return obeys ? stop.stop_requested() : is_gate_open.load(); }, 300s);
      --running_jobs;
    };
    (void)run_job(job);
  }
  void on(Start::Reader, us::responder<Notes> client) {
    run_job([] { return std::stoi("x"); }).then([client](auto) { client.reply(); });
  }
};

us::app embedded_app() {
  return {
      .name = "test",
      .services = {flows_service().add<tally>("tally").add<mask_asker>("asker").add<mask_reader>(
          "reader")},
      .actors = {us::on_each_node<adder>("adder"), us::on_each_node<job_starter>("starter")}};
}

class EmbeddedNode : public testing::Test {
 protected:
  /// Returns the options of the node `name` in a cluster of the nodes with the letters in `nodes`.
  us::embedded_node_options options_of(char name, std::string_view nodes = "a",
                                       const std::string& tables = "") const {
    auto text =
        "[cluster]\nname = 'test'\nprofile = 'lan'\n[service.flows]\nreplication = "
        "'leader-follower'\n" +
        tables;
    for (const char each : nodes)
      text += std::string{"\n[[node]]\nname = '"} + each + "'\naddress = '" + address_of(each) +
              "'\nmemory_max = '128MiB'\ndata = '" + data_of(each) + "'";
    return {.config_text = text, .name = {name}};
  }
  std::string address_of(char name) const {
    return "127.0.0.1:" + std::to_string(ports_.at(static_cast<std::size_t>(name - 'a')));
  }
  std::string data_of(char name) const { return directory_.path() + "/" + name; }

  static std::unique_ptr<us::embedded_node> start(us::embedded_node_options options) {
    return std::make_unique<us::embedded_node>(embedded_app, std::move(options));
  }
  static std::unique_ptr<us::embedded_node> start_ready(us::embedded_node_options options) {
    auto node = start(std::move(options));
    if (const auto ready = node->wait_until_ready(60s); !ready)
      throw std::runtime_error{ready.error().text};
    return node;
  }

 private:
  const us::test::temporary_directory directory_;
  const std::vector<std::uint16_t> ports_ = us::free_ports(4);
};

std::optional<us::embedded_node> global_node;

// Each place runs in a new process, whose static objects have their real order.
TEST_F(EmbeddedNode, LetsTheProgramExitWhileItWorks) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto exit_under_load = [this](std::optional<us::embedded_node>& node,
                                      std::string_view place) {
    auto options = options_of('a', "a", "partitions = 4");
    options.on_log = [](us::severity, const std::string& line) {
      std::fprintf(stderr, "%s\n", line.c_str());
      if (line.find("asked by") != line.npos) std::exit(0);
    };
    node.emplace(embedded_app, options);
    if (!node->wait_until_ready(60s)) std::exit(1);
    for (std::uint64_t key = 1; key <= 2000; ++key)
      node->call<Item>(us::ref<tally>{std::to_string(key)},
                       [](auto item) { item.initPadding(2000); }, {.idempotency_key = key});
    if (place == "main") std::exit(0);
    if (place == "callback") node->read(visits).then([](const auto&) { std::exit(0); });
    // On a slow machine, the load gets a call rejected.
    const auto ask_for_log = [](Ask::Builder ask) { ask.setText("log"); };
    if (place == "on_log")
      while (node->call<Ask>(us::ref<desk>{"k"}, ask_for_log).wait().rejected()) {
      }
    for (;;) ::pause();
  };
  std::optional<us::embedded_node> local_node;
  const auto succeeds = testing::ExitedWithCode(0);
  EXPECT_EXIT(exit_under_load(global_node, "main"), succeeds, "a is shutting down");
  EXPECT_EXIT(exit_under_load(local_node, "main"), succeeds, "a is shutting down");
  EXPECT_EXIT(exit_under_load(global_node, "callback"), succeeds, "a is shutting down");
  EXPECT_EXIT(exit_under_load(global_node, "on_log"), succeeds, "asked by");
}

TEST_F(EmbeddedNode, StopsAndStartsAgainWhileEightThreadsCallIt) {
  std::atomic<unsigned> done = 0, unknown = 0;
  for (unsigned round = 1; round <= 3; ++round) {
    const auto node = start_ready(options_of('a'));
    EXPECT_THAT(node->read(visits).wait().reply().getCount(),
                testing::AllOf(testing::Ge(done.load()), testing::Le(done + unknown)));
    std::vector<std::jthread> threads;
    for (int i = 0; i < 8; ++i)
      threads.emplace_back([&] {
        for (auto last = node->call<Item>(visits).wait(); !last.rejected();
             last = node->call<Item>(visits).wait())
          ++(last.done() ? done : unknown);
      });
    EXPECT_TRUE(eventually([&, before = done.load()] { return done > before + 200; }));
    threads.emplace_back([&] { node->stop(); });
    node->stop();
    EXPECT_THAT(node->call<Item>(visits).wait().error_message(), HasSubstr("has stopped"));
  }
}

TEST_F(EmbeddedNode, WaitsForInitUnlessAutoInitIsOn) {
  const auto start_manual = [this](char name) {
    auto options = options_of(name, "ab");
    options.config_text.insert(sizeof "[cluster]", "auto_init = false\n");
    return start(options);
  };
  const auto a = start_manual('a'), b = start_manual('b');
  EXPECT_THAT(b->wait_until_ready(0s).error().text, HasSubstr("run the command init"));
  EXPECT_THAT(b->serve({"GET", "/api/v1/openapi.json"}).wait().body, HasSubstr("has no data"));
  EXPECT_TRUE(eventually([&] { return static_cast<bool>(b->init()); }));
  EXPECT_TRUE(b->call<Item>(visits).wait().done());
  EXPECT_TRUE(a->init());
  a->stop();
  EXPECT_FALSE(a->init());
}

TEST_F(EmbeddedNode, LeavesTheSignalsLimitsOutputAndMemoryToTheProgram) {
  const auto process_state = [] {
    std::vector<std::uintptr_t> state;
    for (int number = 1; number < SIGRTMIN - 2; ++number)
      if (struct sigaction action{}; ::sigaction(number, nullptr, &action) == 0)
        state.push_back(reinterpret_cast<std::uintptr_t>(action.sa_handler));
    sigset_t blocked;
    ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    state.insert(state.end(), {files.rlim_cur, ::sigismember(&blocked, SIGTERM) == 1});
    return state;
  };
  const auto before = process_state();
  const std::string own_data(200u << 20, 'x');
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  auto options = options_of('a');
  std::string log;
  options.on_log = [&](us::severity, const std::string& line) { log += line + "\n"; };
  auto node = start_ready(options);
  EXPECT_TRUE(node->call<Item>(visits).wait().done());
  EXPECT_EQ(process_state(), before);
  node.reset();
  EXPECT_EQ(testing::internal::GetCapturedStdout() + testing::internal::GetCapturedStderr(), "");
  EXPECT_THAT(log, HasSubstr("a is up"));
  EXPECT_EQ(own_data.find('y'), own_data.npos);
}

TEST_F(EmbeddedNode, KeepsItsFilesWhenTheProgramChangesItsDirectoryAndEnvironment) {
  namespace fs = std::filesystem;
  const auto restore = kj::defer([before = fs::current_path()] { fs::current_path(before); });
  fs::create_directories(data_of('d') + "/elsewhere");
  fs::current_path(data_of('d'));
  // Node b starts with other settings than the cluster will have, and so reads its file again.
  const auto start_b = [&](const std::string& tables) {
    auto text = options_of('b', "abc", tables).config_text;
    std::ofstream{"b.toml"} << text.replace(text.find(data_of('b')), data_of('b').size(),
                                            "${DATA}");
    const us::test::scoped_variable data{"DATA", "b"};
    return start({.config_file = "b.toml", .name = "b"});
  };
  {
    const std::array nodes{start(options_of('a', "abc")), start_b(""),
                           start(options_of('c', "abc"))};
    for (const auto* file : {"../a/cluster-view", "../c/cluster-view"})
      ASSERT_TRUE(eventually([&] { return fs::exists(file); }));
    for (const auto& each : nodes) ASSERT_TRUE(each->wait_until_ready(60s));
  }
  fs::remove_all("b");
  const auto b = start_b("partitions = 2");
  fs::current_path("elsewhere");
  const std::array others{start(options_of('a', "abc")), start(options_of('c', "abc"))};
  ASSERT_TRUE(b->wait_until_ready(60s));
  EXPECT_TRUE(eventually([&] { return b->call<Item>(visits).wait().done(); }));
  EXPECT_TRUE(fs::is_empty("."));
}

TEST_F(EmbeddedNode, RunsEffectsWithTheSignalMaskOfTheProgram) {
  std::unique_ptr<us::embedded_node> node;
  std::jthread{[&] {
    sigset_t own;
    ::sigemptyset(&own);
    ::sigaddset(&own, SIGUSR1);
    ::pthread_sigmask(SIG_SETMASK, &own, nullptr);
    node = start_ready(options_of('a'));
  }};
  mask_of_effect = {};
  auto reported = mask_of_effect.get_future();
  ASSERT_TRUE(node->call<Start>(us::ref<mask_asker>{"k"}).wait().done());
  const auto blocked = reported.get();
  EXPECT_TRUE(::sigismember(&blocked, SIGUSR1));
  EXPECT_FALSE(::sigismember(&blocked, SIGTERM));
}

TEST_F(EmbeddedNode, WritesWhileJobsRunAndStopsThemWhenItStops) {
  const auto node = start_ready(options_of('a'));
  const us::ref<job_starter> starter{"a"};
  const auto obey = [](auto item) { item.setValue(1); };
  EXPECT_EQ(node->call<Start>(starter).wait().outcome(), us::outcome_kind::unknown)
      << "the job's exception ends only the actor";
  for (unsigned i = 0; i < job_starter::concurrency + 2; ++i)
    ASSERT_TRUE(eventually([&] { return node->call<Item>(starter, obey).wait().done(); }));
  ASSERT_TRUE(eventually([] { return running_jobs == job_starter::concurrency; }));
  for (int i = 0; i < 20; ++i)
    ASSERT_TRUE(
        node->call<Item>(visits, [](auto item) { item.initPadding(1 << 20); }).wait().done());
  EXPECT_EQ(running_jobs, job_starter::concurrency);
  node->stop();
  EXPECT_EQ(running_jobs, 0u);
}

using EmbeddedNodeSoak = EmbeddedNode;

// Waits for 5 s. The tests of plain actors do so in virtual time.
TEST_F(EmbeddedNodeSoak, StopsAlthoughAJobIgnoresItsStopToken) {
  is_gate_open = false;
  auto node = start_ready(options_of('a'));
  ASSERT_TRUE(node->call<Item>(us::ref<job_starter>{"a"}).wait().done());
  ASSERT_TRUE(eventually([] { return running_jobs == 1; }));
  node.reset();
  EXPECT_EQ(running_jobs, 1u);
  is_gate_open = true;
  EXPECT_TRUE(eventually([] { return running_jobs == 0; }));
  is_gate_open = false;
}

TEST_F(EmbeddedNode, IgnoresTheLocaleAndUmaskAndPassesNoDescriptorToAChild) {
  struct grouped_digits : std::numpunct<char> {
    std::string do_grouping() const override { return "\3"; }
  };
  const auto restore = kj::defer(
      [mask = ::umask(0), locale = std::locale::global({std::locale{}, new grouped_digits})] {
        ::umask(mask);
        std::locale::global(locale);
      });
  const auto inherited = [] {
    std::vector<int> found;
    for (int each = 0; each < 1024; ++each)
      if (::fcntl(each, F_GETFD) == 0) found.push_back(each);
    return found;
  };
  const auto before = inherited();
  const auto a = start_ready(options_of('a', "a", "[log]\nsegment_bytes = 1048576"));
  const auto b = start_ready({.name = "b",
                              .join = {address_of('a')},
                              .node_keys = {{"address", address_of('b')}, {"data", data_of('b')}}});
  EXPECT_TRUE(eventually([&] { return inherited() == before; }));
  EXPECT_EQ(std::filesystem::status(data_of('b')).permissions(), std::filesystem::perms::owner_all);
}

TEST_F(EmbeddedNode, DoesNotReuseAClosedStandardDescriptor) {
  auto options = options_of('a');
  ::close(STDIN_FILENO);
  const auto node = start_ready(std::move(options));
  EXPECT_EQ(std::filesystem::read_symlink("/proc/self/fd/0"), "/dev/null");
}

TEST_F(EmbeddedNode, KeepsItsRecordsWithinMemoryMax) {
  const auto node = start_ready(options_of('a'));
  std::string error;
  for (int i = 0; i < 1000 && error.empty(); ++i)
    error = node->call<Item>(us::ref<tally>{std::to_string(i)},
                             [](auto item) { item.initPadding(128u << 10); })
                .wait()
                .error_message();
  EXPECT_THAT(error, HasSubstr("memory limit"));
}

TEST_F(EmbeddedNode, ThrowsOneLineIfItCannotStart) {
  const auto error_of = [](us::embedded_node_options options) -> std::string {
    try {
      return start(std::move(options)) ? "" : "null";
    } catch (const std::runtime_error& e) {
      return e.what();
    }
  };
  EXPECT_THAT(error_of({}), HasSubstr("set the node's name"));
  EXPECT_THAT(error_of(options_of('a', "a", "colour = 1")),
              HasSubstr("config_text:6: service.flows.colour"));
  EXPECT_THAT(error_of(options_of('b')), HasSubstr("b"));
  auto cramped = options_of('a');
  cramped.descriptors_max = 20;
  EXPECT_THAT(error_of(cramped), HasSubstr("descriptors_max is too small"));
  const auto running = start(options_of('a'));
  EXPECT_THAT(error_of(options_of('a')), HasSubstr("in use"));
}

TEST_F(EmbeddedNode, FormsAClusterThatOutlivesANodeAndLetsANodeJoin) {
  auto a = start(options_of('a', "abc"));
  EXPECT_FALSE(a->wait_until_ready(0s));
  const auto b = start(options_of('b', "abc"));
  const auto c = start_ready(options_of('c', "abc"));
  const us::submit_options as_ann{.idempotency_key = 7, .on_behalf_of = us::principal{"ann"}};
  const auto add_once = [&](us::embedded_node& node) {
    return eventually([&] {
      const auto added = node.call<Item>(
                                 visits, [](auto) {}, as_ann)
                             .wait();
      return added.done() && added.reply().getText() == "ann" && added.reply().getCount() == 1;
    });
  };
  EXPECT_TRUE(add_once(*a));
  const auto d = start_ready({.name = "d",
                              .join = {address_of('b')},
                              .node_keys = {{"address", address_of('d')}, {"data", data_of('d')}}});
  a.reset();
  EXPECT_TRUE(add_once(*d));
}

TEST_F(EmbeddedNode, StreamsEveryRowToASlowCallbackThatCannotWait) {
  const auto node = start_ready(options_of('a'));
  const us::ref<shelf> rows{"rows"};
  std::promise<void> may_continue;
  std::vector<std::uint64_t> seen;
  std::atomic<std::size_t> count = 0;
  node->watch<Page>(
      rows, [](auto page) { page.setLimit(2); },
      [&, go = may_continue.get_future().share()](Rows::Reader page) {
        go.wait();
        EXPECT_THROW(node->read(visits).wait(), std::logic_error);
        for (const auto each : page.getItems()) seen.push_back(each.getValue());
        count = seen.size();
      });
  node->call<Fill>(rows, [](auto fill) { fill.setCount(7); });
  may_continue.set_value();
  ASSERT_TRUE(eventually([&] { return count >= 7; }));
  node->stop();
  EXPECT_THAT(seen, testing::ElementsAre(0, 1, 2, 3, 4, 5, 6));
  EXPECT_THROW(node->watch(us::ref<tally>{""}, [](Notes::Reader) {}), std::invalid_argument);
}

TEST_F(EmbeddedNode, ReportsEachRefusedWatch) {
  std::atomic<bool> is_logged = false;
  auto options = options_of('a');
  options.on_log = [&](auto, std::string_view line) {
    if (line.find("the watch of") != line.npos) is_logged = true;
  };
  const auto node = start_ready(std::move(options));
  node->watch<Page>(
      us::ref<shelf>{"rows"}, [](auto page) { page.setLimit(1); }, [](Rows::Reader) {},
      us::principal{"no,name"});
  EXPECT_TRUE(eventually([&] { return is_logged.load(); }));
  node->stop();
  std::string reason;
  node->watch(visits, [&](const us::update<Notes>& last) { reason = last.error_message(); });
  EXPECT_EQ(reason, "the node has stopped");
}

TEST_F(EmbeddedNode, LogsAFailedCallThatNoCodeChecks) {
  std::atomic<bool> is_logged = false;
  auto options = options_of('a');
  options.on_log = [&](auto, std::string_view line) {
    if (line.find("no code has checked") != line.npos) is_logged = true;
  };
  const auto node = start_ready(options);
  node->call<Item>(us::ref<adder>{"no-such-node"});
  EXPECT_TRUE(eventually([&] { return is_logged.load(); }));
}

us::coroutine<> add_and_read(us::caller& cluster, std::promise<std::string>& result) {
  const auto sum = co_await cluster.call<Item>(us::ref<adder>{"a"});
  const auto state = co_await cluster.read(us::ref<tally>{"visits"});
  const auto refused = co_await cluster.call<Item, Notes>(us::service_ref{"flows"});
  const auto again = co_await sum;  // Has completed, and so does not suspend.
  result.set_value(std::to_string(again.reply().getCount()) + " " +
                   std::to_string(state.reply().getCount()) +
                   (refused.rejected() ? " rejected" : ""));
}

TEST_F(EmbeddedNode, AndItsPlainActorsAwaitCalls) {
  const auto node = start_ready(options_of('a'));
  std::promise<std::string> result;
  node->spawn(add_and_read, *node, std::ref(result));
  EXPECT_EQ(result.get_future().get(), "2 1 rejected");
}

TEST_F(EmbeddedNode, LetsACallbackRetryARejectedCall) {
  const auto node = start_ready(options_of('a'));
  std::promise<int> attempts;
  std::function<void(int)> call = [&](int attempt) {
    node->call<Item>(visits, [](auto item) { item.initPadding(1 << 20); })
        .then([&, attempt](const auto& result) {
          result.done() ? attempts.set_value(attempt) : call(attempt + 1);
        });
  };
  node->call<Ask>(us::ref<desk>{"d"}, [](auto in) { in.setDelayMs(200); }).then([&](const auto&) {
    // No call completes before this callback has returned.
    for (int i = 0; i < 64; ++i)
      node->call<Page>(us::ref<shelf>{"s"}, [](auto in) { in.initKey(1 << 20); });
    call(1);
  });
  EXPECT_GT(attempts.get_future().get(), 1);
}

TEST_F(EmbeddedNode, ReportsAStalledHandlerAndCompletesThePendingCalls) {
  auto options = options_of('a', "a", "[timing]\nstall_timeout_ms = 6000");
  std::promise<std::string> failure;
  options.on_failure = [&](const std::string& reason) { failure.set_value(reason); };
  const auto node = start_ready(options);
  const auto open = node->call<Ask>(us::ref<desk>{"d"});
  node->call<Start>(visits);
  EXPECT_THAT(failure.get_future().get(), HasSubstr("Tick to tally of flows has not returned"));
  EXPECT_TRUE(open.completed());
  EXPECT_THAT(node->read(visits).wait().error_message(), HasSubstr("the node has failed"));
  EXPECT_FALSE(node->wait_until_ready(60s));
  EXPECT_GT(std::filesystem::file_size(data_of('a') + "/crashes"), 0u);
  is_gate_open = true;
}

TEST_F(EmbeddedNode, ExchangesMessagesWithTheProgramsOwnActorSystem) {
  us::register_caf_types();
  caf::actor_system_config config;
  caf::actor_system system{config};
  const auto node = start_ready(options_of('a'));
  caf::scoped_actor self{system};
  const auto own = system.spawn(
      [&node](caf::event_based_actor* actor, const caf::actor& client) -> caf::behavior {
        node->call<Item>(visits).then([to = caf::actor_cast<caf::actor>(actor)](auto added) {
          caf::anon_send(to, added.reply().getCount());
        });
        return {[client](std::uint32_t count) { caf::anon_send(client, count + 1); }};
      },
      caf::actor_cast<caf::actor>(self));
  self->receive([](std::uint32_t count) { EXPECT_EQ(count, 2u); });
  node->stop();
  caf::anon_send_exit(own, caf::exit_reason::kill);
}

}  // namespace
}  // namespace flows

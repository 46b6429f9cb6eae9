// Plants a bug in each kind of the application's code, and checks what it costs the cluster.
#include <understudy/testing.hpp>

#include "runtime/node/crashes/parking.hpp"
#include "tests/support/bug_drill.hpp"
#include "tests/support/outside_call.hpp"
#include "tests/support/provocation.hpp"
#include "tests/support/shared_bug_drill.hpp"
#include "tests/support/simulated_console.hpp"
#include "tests/support/soak.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "messages/entity.capnp.h"

namespace understudy::fragile {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::IsEmpty;

struct placement {
  replication_pattern pattern = replication_pattern::leader_follower;
  std::uint32_t partitions = 1;

  bool has_one_leader() const { return pattern == replication_pattern::leader_follower; }
  bool offers(const code_kind& kind) const {
    switch (kind.requirement) {
      case needs::one_leader: return has_one_leader();
      case needs::several_writers: return !has_one_leader();
      case needs::partitions: return partitions > 1;
      case needs::nothing: break;
    }
    return true;
  }
};

std::vector<placement> placements_of(const code_kind& kind) {
  using enum replication_pattern;
  std::vector<placement> all;
  for (const auto pattern : {leader_follower, leader_leader, leaderless})
    for (const std::uint32_t partitions : {1, 12})
      if (placement{pattern, partitions}.offers(kind)) all.push_back({pattern, partitions});
  return all;
}

/// Three nodes with the service "buggy", and the service "sound", to which a client keeps writing.
class faulty_cluster : public simulated_cluster {
 public:
  faulty_cluster(placement where, const bug_case& planted)
      : simulated_cluster(options_of(where, planted), factory_of(where)) {
    // The cluster's own checks know nothing of a planted bug.
    for (const auto* text : {"aborts, because", "has crashed", "unknown", "is blocking", "crashed"})
      allow_failure(text);
    advance(5s);
    drill.emplace(drill_site{world(), nodes(), "buggy"}, planted);
    run_every(1s, [this] {
      if (is_writing) write_to_sound_service();
      return true;
    });
  }

  /// Returns the first time at which a write to "sound" has failed without a crash near it.
  std::optional<duration> find_outage(duration since) {
    const auto timing = *timing::profile("lan");
    for (const auto& [at, call] : writes_) {
      const auto explains = [&, sent_at = at](duration crashed_at) {
        const auto blocked_at = crashed_at - timing.handler_timeout() - timing.request_timeout;
        return sent_at >= blocked_at && sent_at <= crashed_at + 3s;
      };
      const bool is_late = at + timing.handler_timeout() + timing.request_timeout > now();
      if (at < since || is_late || call.done()) continue;
      if (std::ranges::none_of(drill->crashes(), explains)) return at;
    }
    return std::nullopt;
  }

  /// Returns how often the handler of an item has committed a run for `key`.
  std::int64_t committed_runs(const std::string& key) {
    const auto ask = [&](message::Invoke::Builder out) {
      out.setEntity("gadget");
      out.setKey(data_of(key));
      out.setType(capnp::typeId<Ask>());
      out.getBody().initAs<Ask>();
    };
    const auto call =
        test::outside_call{node("a"), "buggy", "", "ann", 1}.send<message::Invoke, Gadget>(ask);
    EXPECT_TRUE(advance_until([&] { return call.state()->is_complete(); }, 10s));
    return call.reply().getRuns();
  }

  std::optional<bug_drill> drill;
  bool is_writing = true;

 private:
  static cluster_options options_of(placement where, const bug_case& planted) {
    current_release() = {planted.kind.name};
    return {.timing = *timing::profile("lan"),
            .restart_delay = 1s,
            .partitions = where.partitions,
            .replication = where.pattern};
  }

  static app_factory factory_of(placement where) {
    return [where] {
      app program{.name = "faulty", .version = bug_drill::version()};
      service buggy{"buggy"};
      add_faulty_code(program, buggy, where.has_one_leader());
      service sound{"sound"};
      sound.on<Provoke, Runs>(
          [](Provoke::Reader request) { return request.getKey(); },
          [](record<Runs>& stored, Provoke::Reader, Runs::Builder) { stored.edit(); });
      program.services = {buggy, sound.last_write_wins<Runs>()};
      return program;
    };
  }

  void write_to_sound_service() {
    auto& entry = node(nodes()[writes_.size() % nodes().size()]);
    const test::outside_call client{entry, "sound", "", "eve", 1};
    writes_.emplace_back(now(), client.send<Provoke, Runs>([](auto out) { out.setKey("k"); }));
  }

  std::vector<std::pair<duration, call_result<Runs>>> writes_;
};

void expect_named_in_status(faulty_cluster& cluster) {
  simulated_console console{cluster.world(), simulated_config("buggy")};
  const auto expected = "the handler " + cluster.drill->handler() + " has crashed node";
  EXPECT_THAT(console.verdict().reason, testing::StartsWith(expected));
  for (const auto& name : cluster.nodes()) {
    const auto context = cluster.node(name).context();
    if (!context) continue;
    EXPECT_EQ(context->metrics->make_gauge("understudy_parked_handlers", "").value(), 1) << name;
  }
}

/// After the fix, only the dead letters may be left, and no item may have run twice.
void expect_all_work_after_fix(faulty_cluster& cluster, placement where, const bug_case& planted) {
  auto& drill = *cluster.drill;
  const auto crash_count = drill.crashes().size();
  drill.deploy_fix();
  const auto is_done = [&] { return drill.waiting_keys().size() <= cluster.dead_letter_count(); };
  drill.run_for(planted.kind.has_key ? 3min : 20s, is_done);
  EXPECT_TRUE(is_done()) << drill.waiting_keys().size() << " keys wait";
  EXPECT_EQ(drill.crashes().size(), crash_count);
  EXPECT_LE(2 * cluster.dead_letter_count(), crash_count);

  const bool counts_runs =
      planted.kind.started_by == trigger::item && planted.kind.receiver == "gadget";
  if (!counts_runs || !where.has_one_leader() || planted.kind.name == "effect") return;
  resume_parked(cluster.node("a"));  // The key of a dead letter may still be parked.
  drill.run_for(2s);
  for (unsigned i = 0; i < std::min(planted.items, 30u); ++i) {
    const auto key = fmt::format("item{}", i);
    EXPECT_EQ(cluster.committed_runs(key), current_release().passed_keys.contains(key)) << key;
  }
}

/// Checks the bounds for code that always fails, over `length` from its first crash.
void expect_contained(placement where, const bug_case& planted, duration length) {
  SCOPED_TRACE(fmt::format("{}, pattern {}, {} partitions", planted.describe(),
                           static_cast<int>(where.pattern), where.partitions));
  faulty_cluster cluster{where, planted};
  auto& drill = *cluster.drill;
  drill.run_for(1min, [&] { return !drill.crashes().empty(); });
  ASSERT_THAT(drill.crashes(), testing::Not(IsEmpty())) << "the code has not run";
  const auto first_crash_at = cluster.now();
  drill.run_for(50s);
  expect_named_in_status(cluster);

  drill.run_for(first_crash_at + length - cluster.now());
  EXPECT_LE(drill.count_crashes_within(1min), 4u) << drill.describe_crashes();
  EXPECT_LE(drill.count_crashes_within(1h), 20u) << drill.describe_crashes();
  // Restarting the nodes is an outage of the drill's own making.
  if (planted.kind.started_by != trigger::stop) {
    EXPECT_EQ(cluster.find_outage(first_crash_at).value_or(0s) / 1s, 0);
  }
  expect_all_work_after_fix(cluster, where, planted);
}

class FaultyCode : public testing::TestWithParam<code_kind> {};

// Each kind gets one combination for each bug, up to its first retry, and the kinds together cover
// the others. The soak follows that combination for an hour, and adds all others.
TEST_P(FaultyCode, EndsAtMostFourProcessesInAMinuteAndTwentyInAnHour) {
  const auto& kind = GetParam();
  std::vector<std::pair<placement, unsigned>> combinations;
  for (const auto where : placements_of(kind))
    for (const unsigned items : {1, 30, 1000})
      if (kind.has_key || items == 1) combinations.emplace_back(where, items);

  auto chosen = static_cast<std::size_t>(&find_code_kind(kind.name) - code_kinds.data()) * 5;
  for (const auto bug : {Bug::ABORT, Bug::LOOP}) {
    if (bug == Bug::LOOP && !kind.is_on_event_loop) continue;
    chosen = (chosen + 7) % combinations.size();
    for (std::size_t i = 0; i < combinations.size(); ++i) {
      const auto& [where, items] = combinations[i];
      if (test::is_soak())
        expect_contained(where, {kind, bug, items}, i == chosen ? 1h : 90s);
      else if (i == chosen)
        expect_contained(where, {kind, bug, items}, 90s);
    }
  }
}

TEST_P(FaultyCode, WithOneBadKeyServesAllOthers) {
  const auto& kind = GetParam();
  if (!kind.has_key) return;
  faulty_cluster cluster{placements_of(kind).front(), {.kind = kind, .items = 8, .bad_items = 1}};
  auto& drill = *cluster.drill;
  drill.run_for(45s);
  EXPECT_THAT(drill.waiting_keys(/*only_good=*/true), IsEmpty());
  EXPECT_THAT(drill.crashes(), testing::Not(IsEmpty()));
  EXPECT_EQ(drill.parked_good_key(), "");
}

INSTANTIATE_TEST_SUITE_P(, FaultyCode, testing::ValuesIn(code_kinds),
                         [](const auto& row) { return std::string{row.param.name}; });

TEST(SharedBug, CostsOneProcessForEachHandlerAndSparesTheOthers) {
  const auto placements = placements_of(shared_helper);
  std::size_t chosen = 0;
  for (const auto owner : handler_classes)
    for (const shared_bug planted :
         {shared_bug{owner, Bug::ABORT, 1}, shared_bug{owner, Bug::ABORT, 3},
          shared_bug{owner, Bug::LOOP, 2}}) {
      if (owner == handler_class::effect && planted.bug == Bug::LOOP) continue;
      const auto where = placements[chosen++ * 5 % placements.size()];
      SCOPED_TRACE(fmt::format("{}, pattern {}, {} partitions", planted.describe(),
                               static_cast<int>(where.pattern), where.partitions));
      faulty_cluster cluster{where, {shared_helper, Bug::NONE}};
      shared_bug_drill drill{{cluster.world(), cluster.nodes(), "buggy"}, planted};
      EXPECT_EQ(drill.find_problem(1min), "");
      EXPECT_GE(drill.release().crashes().size(), shared_bug_drill::faulty_handlers);
    }
}

TEST(FaultyItems, DelayAThousandGoodOnesByAboutAMinuteIfTheyAreTwo) {
  for (const auto& kind : code_kinds) {
    if (kind.started_by != trigger::item) continue;
    for (const auto where : placements_of(kind)) {
      const bool is_usual =
          where.partitions == 1 && where.pattern != replication_pattern::leaderless;
      if (!is_usual && !test::is_soak()) continue;
      SCOPED_TRACE(fmt::format("{}, pattern {}, {} partitions", kind.name,
                               static_cast<int>(where.pattern), where.partitions));
      faulty_cluster cluster{where, {.kind = kind, .items = 1000, .bad_items = 2}};
      auto& drill = *cluster.drill;
      drill.run_for(5min, [&] { return drill.waiting_keys(/*only_good=*/true).empty(); });
      ASSERT_THAT(drill.crashes(), testing::Not(IsEmpty()));
      EXPECT_LE((cluster.now() - drill.crashes().front()) / 1s, 90);

      drill.run_for(3min, [&] { return drill.crashes().size() == 4; });
      drill.run_for(15s);
      EXPECT_EQ(cluster.dead_letter_count(), 2u);
      EXPECT_EQ(drill.crashes().size(), 4u) << drill.describe_crashes();
    }
  }
}

TEST(FaultyHook, GetsAResetWhenItsPauseEndsAlthoughNothingIsWritten) {
  faulty_cluster cluster{{}, {find_code_kind("commit_hook")}};
  cluster.drill->run_for(20s);
  // The cause was not in the program, and has passed.
  current_release().bug = Bug::NONE;
  cluster.drill->run_for(10s);
  EXPECT_THAT(current_release().passed_keys, IsEmpty());
  cluster.is_writing = false;
  resume_parked(cluster.node("a"));
  cluster.drill->run_for(5s);
  EXPECT_THAT(current_release().passed_keys, testing::SizeIs(1));
}

// -- Code that is under way when another node crashes in it

/// The nodes on which the watched code has run without a crash.
std::vector<std::string> nodes_that_ran;

/// Crashes node a in the code `current_release().kind`, which the other nodes have by then started
/// too, but run only later.
struct latecomer : actor {
  using requests = list<Trigger>;
  static constexpr unsigned concurrency = 1;

  void start() {
    if (current_release().kind == "callback") after(10s + delay(), code());
  }
  void on(Trigger::Reader) {
    if (current_release().kind == "request_callback") return void(after(delay(), code()));
    // Elsewhere than on node a, the job has to wait for its slot.
    if (node().name != "a") (void)run_job([] {});
    (void)run_job(code());
  }

  duration delay() const { return node().name == "a" ? 1s : 3s; }
  std::function<void()> code() const {
    return [name = node().name] {
      if (name == "a") strike(Bug::ABORT);
      nodes_that_ran.push_back(name);
    };
  }
};

/// Crashes its node on any input.
struct lingerer : connection {
  ~lingerer() override { nodes_that_ran.push_back(name); }
  void start() { name = node().name; }
  void on_bytes(std::string_view) override { strike(Bug::ABORT); }
  std::string name;
};

class CodeUnderWay : public testing::Test {
 protected:
  void start_cluster(std::string_view kind) {
    current_release() = {kind};
    cluster.emplace(cluster_options{.timing = *timing::profile("lan"), .restart_delay = 1s},
                    app_factory{[] {
                      return app{.name = "late",
                                 .actors = {on_each_node<latecomer>("latecomer"),
                                            on_each_connection<lingerer>("lingerer")}};
                    }});
    for (const auto* text : {"aborts, because", "has crashed"}) cluster->allow_failure(text);
    cluster->world().set_job_duration(2s);
    cluster->advance(5s);
    nodes_that_ran.clear();
  }
  void trigger_at(const std::string& name, const char* key) {
    test::outside_call{cluster->node(name), "latecomer", name, "ann", 1}.send<Trigger, Runs>(
        [key](Trigger::Builder out) { out.setKey(key); });
  }

  std::optional<simulated_cluster> cluster;
};

TEST_F(CodeUnderWay, DoesNotRunTheCallbackOrTheJobOfAParkedRequest) {
  for (const auto* kind : {"request_callback", "request_job"}) {
    start_cluster(kind);
    trigger_at("a", "bad");
    cluster->advance(500ms);
    trigger_at("b", "bad");
    trigger_at("c", "good");
    cluster->advance(10s);
    EXPECT_EQ(cluster->node("a").crash_count(), 1u) << kind;
    EXPECT_THAT(nodes_that_ran, testing::ElementsAre("c")) << kind;
  }
}

TEST_F(CodeUnderWay, DoesNotRunTheCallbackOfAParkedActor) {
  start_cluster("callback");
  cluster->advance(30s);
  EXPECT_EQ(cluster->node("a").crash_count(), 1u);
  EXPECT_THAT(nodes_that_ran, IsEmpty());
}

TEST_F(CodeUnderWay, DoesNotRunTheDestructorOfAParkedConnection) {
  start_cluster("connection");
  const auto connect = [&](const char* name, const char* address) {
    return simulated_connection{cluster->node(name), "lingerer", /*is_exact=*/true, address};
  };
  const auto guilty = connect("b", "10.0.0.1");
  const auto innocent = connect("c", "10.0.0.2");
  connect("a", "10.0.0.1").send("!");
  cluster->advance(5s);
  ASSERT_EQ(cluster->node("a").crash_count(), 1u);

  nodes_that_ran.clear();  // The simulator destroys the objects of a crashed process.
  guilty.close();
  innocent.close();
  cluster->advance(5s);
  EXPECT_THAT(nodes_that_ran, testing::ElementsAre("c"));
}

}  // namespace
}  // namespace understudy::fragile

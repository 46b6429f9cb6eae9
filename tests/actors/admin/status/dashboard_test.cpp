// Unit tests for the parts of the dashboard that need no actor: the outage log, the accumulation of
// reports, and the JSON. tests/system/dashboard tests the whole dashboard in a browser.
#include "actors/admin/dashboard/cluster_json.hpp"
#include "actors/admin/dashboard/dashboard_actor.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

/// The log of node c, with heartbeats every 100 ms. The time starts at 10,000 ms.
struct OutageLog : testing::Test {
  cluster_layout layout{{"a", "b", "c"},
                        {{.name = "raft", .partitions = 2},
                         {.name = "quorum",
                          .pattern = replication_pattern::leaderless,
                          .needs = service_layout::quorum::majority},
                         {.name = "singleton", .type = service_layout::kind::singleton}}};
  outage_log log{layout, *timing::profile("lan")};
  std::vector<node_liveness> nodes{{"a", true}, {"b", true}, {"c", true}};
  std::int64_t now_ms = 0;

  OutageLog() {
    advance_to(10'000, "abc");
    for (const std::uint32_t partition : {0u, 1u}) lead(partition, "a");
    log.update_leader(1, 0, node_id_of("c"), now_ms);
  }
  /// Advances the time. Only the nodes in `heard` have sent heartbeats in the meantime.
  void advance_to(std::int64_t time_ms, std::string_view heard, std::string_view suspected = "") {
    now_ms = time_ms;
    for (auto& each : nodes) {
      if (heard.find(each.name) != heard.npos) each.last_contact_ms = now_ms;
      each.is_alive = suspected.find(each.name) == suspected.npos;
    }
    log.update_nodes(nodes, now_ms);
  }
  void lead(std::uint32_t partition, const std::string& node) {
    log.update_leader(0, partition, node.empty() ? node_id{} : node_id_of(node), now_ms);
  }
  std::vector<std::string> outages() const {
    std::vector<std::string> texts;
    for (const auto& each : log.outages(now_ms))
      texts.push_back(each.service + " " + std::to_string(each.start_ms) + "-" +
                      std::to_string(each.end_ms) + " x" + std::to_string(each.partitions) + " " +
                      each.cause);
    return texts;
  }
};

TEST_F(OutageLog, ListsOneFailoverUntilTheLastPartitionHasALeader) {
  advance_to(10'050, "bc", "a");
  advance_to(10'200, "bc", "a");
  lead(0, "b");
  EXPECT_THAT(outages(), ElementsAre("raft 10000-0 x2 failover: a became unreachable"));
  advance_to(10'300, "bc", "a");
  lead(1, "c");
  EXPECT_THAT(outages(), ElementsAre("raft 10000-10300 x2 failover: a became unreachable"));
  EXPECT_THAT(log.timeline().back().tracks,
              testing::UnorderedElementsAre(timeline_phase::track{"a", false, 0},
                                            timeline_phase::track{"b", true, 1},
                                            timeline_phase::track{"c", true, 1}));
}

TEST_F(OutageLog, CountsTheTimeForWhichALeaderHungBeforeBeingSuspected) {
  advance_to(10'900, "bc");
  lead(0, "b");
  advance_to(11'000, "bc");
  lead(1, "b");
  EXPECT_THAT(outages(), ElementsAre("raft 10000-11000 x2 failover: a became unreachable"));
}

TEST_F(OutageLog, OmitsATransferButNotALongElection) {
  lead(0, "");
  advance_to(10'020, "abc");
  lead(0, "b");
  EXPECT_THAT(outages(), IsEmpty());
  lead(0, "");
  advance_to(12'000, "abc");
  EXPECT_THAT(outages(), ElementsAre("raft 10020-0 x1 no leader, although a quorum was reachable"));
}

TEST_F(OutageLog, StartsALossOfQuorumWithTheSecondFailure) {
  advance_to(20'000, "ac", "b");
  EXPECT_THAT(outages(), IsEmpty());
  advance_to(20'100, "c", "ab");
  advance_to(25'000, "bc", "a");
  EXPECT_THAT(outages(), ElementsAre("raft 20000-0 x2 no quorum: a and b unreachable",
                                     "quorum 20000-25000 x1 no quorum: a and b unreachable"));
}

TEST_F(OutageLog, LetsASingletonServeUntilItsLeaseExpires) {
  log.update_leader(2, 0, node_id_of("c"), now_ms);
  advance_to(10'100, "c", "ab");
  advance_to(12'000, "c", "ab");
  log.update_leader(2, 0, {}, now_ms);
  EXPECT_EQ(outages().back(), "singleton 12000-0 x1 no quorum: a and b unreachable");
}

TEST_F(OutageLog, ListsATakeoverThatPrecedesTheSuspicionButNoHandover) {
  log.update_leader(2, 0, node_id_of("b"), now_ms);
  advance_to(10'200, "ac");
  log.update_leader(2, 0, node_id_of("a"), now_ms);
  advance_to(10'600, "ac", "b");
  advance_to(11'000, "abc");
  log.update_leader(2, 0, node_id_of("b"), now_ms);
  advance_to(11'100, "abc");
  advance_to(11'200, "bc", "a");
  EXPECT_THAT(outages(), ElementsAre("singleton 10000-10200 x1 failover: b became unreachable",
                                     HasSubstr("raft")));
}

TEST_F(OutageLog, StaysBoundedAndKeepsAnUnfinishedOutage) {
  lead(0, "");
  for (int i = 0; i < 500; ++i) {
    advance_to(now_ms + 5000, "c", "ab");
    advance_to(now_ms + 5000, "abc");
    advance_to(now_ms + 5000, "abc");
  }
  EXPECT_EQ(outages().size(), outage_log::outages_max);
  EXPECT_THAT(outages().front(), HasSubstr("raft 10000-0"));
  EXPECT_EQ(log.timeline().size(), outage_log::phases_max);
}

TEST_F(OutageLog, SeesOnlyALostQuorumInAPartitionThatTheNodeDoesNotStore) {
  cluster_view view;
  for (const auto* name : {"a", "b", "c"}) view.nodes.push_back({node_id_of(name), name});
  view.placements["raft"].partitions = {{.replicas = {node_id_of("b")}},
                                        {.replicas = {node_id_of("b")}}};
  log.update_view(std::make_shared<const cluster_view>(view), node_id_of("c"), now_ms);
  advance_to(11'000, "bc", "a");
  advance_to(12'000, "abc");
  EXPECT_THAT(outages(), IsEmpty()) << "the former leader a stores nothing";
  advance_to(13'000, "ac", "b");
  EXPECT_THAT(outages(), ElementsAre("raft 12000-0 x2 no quorum: b unreachable"));
}

TEST(NodeReport, ListsTheFailedActorsAmongManyPartitions) {
  child_registry root;
  for (int i = 0; i < 1000; ++i) root.set("replica " + std::to_string(i), {});
  root.record_failure("replica 700", "boom");
  root.set("replica 700", {});
  capnp::MallocMessageBuilder arena;
  const auto node = std::make_shared<node_context>();
  write_report_details(arena.initRoot<message::NodeReport>(), *node, {}, {}, root);
  const auto actors = arena.getRoot<message::NodeReport>().asReader().getActors();
  ASSERT_EQ(actors.size(), 25u);
  EXPECT_STREQ(actors[2].getName().cStr(), "replica 2");
  EXPECT_EQ(actors[2].getRestarts(), 0u);
  EXPECT_STREQ(actors[24].getLastFailure().cStr(), "boom");
  EXPECT_EQ(actors[24].getRestarts(), 1u);
}

struct ClusterRecord : testing::Test {
  static constexpr std::int64_t now_ms = 1'000'000;
  using change = std::function<void(message::NodeReport::Builder)>;
  cluster_record record;

  /// Returns a report with 9 answered requests and 1 failed request in the second 999, one event,
  /// and one outage.
  static frame report_of(const std::string& node, const change& modify = {}) {
    return make_frame<message::NodeReport>({}, [&](message::NodeReport::Builder out) {
      out.setWallMillis(now_ms);
      out.setStartedMillis(now_ms - 5000);
      out.initStatus().setNode(node);
      report_cursor{7}.write(out.initFrom());
      report_cursor{7, 1000, 1}.write(out.initTo());
      out.setTotals({8, 1, 1, 0});
      auto row = out.initRequests(1)[0];
      row.setSecond(999);
      row.setResults({8, 1, 1, 0});
      out.initEvents(1)[0].setText("audit: ann \xff");
      out.initActors(1)[0].setLastFailure("boom");
      auto gap = out.initOutages(1)[0];
      gap.setStartMillis(now_ms - 2000);
      gap.setEndMillis(now_ms - 1000);
      if (modify) modify(out);
    });
  }
  std::uint64_t requests_in(std::int64_t second) const {
    return record.requests().at(second)->begin()->second.total();
  }
  std::string json(std::vector<std::string> current, bool for_operator = true) const {
    const dashboard_settings settings{{{"a", "b"}, {{"kv"}}}};
    return cluster_json({std::make_shared<dashboard_settings>(settings), "demo", "a", now_ms,
                         settings.layout.nodes, std::move(current), record},
                        for_operator ? document_form::for_operator : document_form::for_reader);
  }
};

TEST_F(ClusterRecord, CountsEachRequestOnce) {
  EXPECT_TRUE(record.add("a", report_of("a"), 2, now_ms));
  EXPECT_FALSE(record.add("a", report_of("a"), 2, now_ms)) << "a duplicate";
  EXPECT_FALSE(record.add("a", report_of("a"), 1, now_ms)) << "an overtaken report";
  EXPECT_FALSE(record.add("a", report_of("b"), 3, now_ms)) << "the status of another node";
  EXPECT_TRUE(record.add("a", report_of("a"), 3, now_ms)) << "a reply to the same cursor";
  EXPECT_TRUE(record.add("b", report_of("b"), 3, now_ms));
  EXPECT_EQ(requests_in(999), 20u);
  EXPECT_EQ(record.totals().total(), 20u);
  EXPECT_EQ(record.events().size(), 2u);
  ASSERT_EQ(record.outages({}).size(), 1u);
  EXPECT_THAT(record.outages({})[0].seen_by, ElementsAre("a", "b"));
}

TEST_F(ClusterRecord, KeepsTheRequestsAndOutagesOfARestartedNode) {
  record.add("a", report_of("a"), 1, now_ms);
  record.add("a",
             report_of("a",
                       [](auto out) {
                         report_cursor{8}.write(out.initFrom());
                         out.initOutages(0);
                       }),
             2, now_ms);
  EXPECT_EQ(record.totals().total(), 20u);
  EXPECT_EQ(record.outages({}).size(), 1u);
}

TEST_F(ClusterRecord, DropsTheUnfinishedOutageOfAStaleReport) {
  record.add("a", report_of("a", [](auto out) { out.getOutages()[0].setEndMillis(0); }), 1, now_ms);
  EXPECT_EQ(record.outages({"a"}).size(), 1u);
  EXPECT_THAT(record.outages({"b"}), IsEmpty());
}

TEST_F(ClusterRecord, KeepsAnEventThatManyElectionsFollow) {
  const auto elections = [](message::NodeReport::Builder out) {
    for (auto each : out.initEvents(200)) {
      each.setKind("leader");
      each.setWallMillis(now_ms);
    }
  };
  record.add("a", report_of("a"), 1, now_ms);
  record.add("b", report_of("b", elections), 1, now_ms);
  EXPECT_THAT(record.events().front().text, HasSubstr("audit"));
}

TEST_F(ClusterRecord, ShiftsTheTimesOfANodeWithAWrongClock) {
  record.add("a", report_of("a"), 1, now_ms + 3'600'000);
  EXPECT_EQ(requests_in(999 + 3600), 10u);
  EXPECT_EQ(record.outages({})[0].period.start_ms, now_ms + 3'598'000);
}

TEST_F(ClusterRecord, BoundsAHostileReport) {
  record.add("a",
             report_of("a",
                       [](message::NodeReport::Builder out) {
                         out.setWallMillis(INT64_MIN);
                         out.setStartedMillis(INT64_MAX);
                         out.setTotals({UINT64_MAX, UINT64_MAX, 1, 1, 1, 1});
                         for (auto each : out.initEvents(1000))
                           each.setText(std::string(1000, 'x'));
                         int number = 0;
                         for (auto each : out.initRequests(5000)) {
                           each.setSecond(INT64_MAX);
                           each.setType(std::to_string(++number));
                         }
                       }),
             1, now_ms);
  EXPECT_LE(record.events().size(), report_events_max);
  EXPECT_EQ(record.events()[0].text.size(), telemetry::event_bytes_max);
  EXPECT_EQ(record.requests().at(1000)->size(), telemetry::series_max + 1);
  EXPECT_LT(json({"a"}).size(), 200'000u);
}

TEST_F(ClusterRecord, MarksAStaleReportAndKeepsItsRequests) {
  record.add("a", report_of("a"), 1, now_ms);
  record.add("b",
             report_of("b",
                       [](auto out) {
                         auto service = out.getStatus().initServices(1)[0];
                         service.setName("kv");
                         service.setRole(message::Role::LEADER);
                         service.setLeader("b");
                       }),
             1, now_ms);
  EXPECT_THAT(json({"a", "b"}), HasSubstr(R"("roles":["leader"])"));
  EXPECT_THAT(json({"a"}), Not(HasSubstr(R"("roles":["leader"])")));
  EXPECT_THAT(json({"a"}), HasSubstr(R"("state":"unreachable","member":true,"stale":true)"));
  EXPECT_THAT(json({"a"}),
              HasSubstr(R"("last_minute":{"requests":20,"answered":18,"percent":90,)"));
}

TEST_F(ClusterRecord, ListsOnlyTheStatusFromTheLastCollectionAndWithinTheLimit) {
  const auto large = [](auto out) { out.getStatus().setController(std::string(3u << 20, 'x')); };
  for (const auto* node : {"a", "b", "c"}) record.add(node, report_of(node, large), 1, now_ms);
  const dashboard_settings settings{{{"a", "b", "c"}, {{"kv"}}}};
  const auto& all = settings.layout.nodes;
  const auto text = cluster_json({.settings = std::make_shared<dashboard_settings>(settings),
                                  .nodes = all,
                                  .current = all,
                                  .record = record,
                                  .replied = {"b", "c"}},
                                 document_form::with_status);
  for (const auto* expected :
       {R"({"node":"a","reachable":false,"foreign")", R"({"node":"b","reachable":true,"status":{)",
        R"({"node":"c","reachable":true,"foreign")"})
    EXPECT_NE(text.find(expected), std::string::npos) << expected;
}

TEST_F(ClusterRecord, ShowsTheAuditLogOnlyToOperators) {
  record.add("a", report_of("a"), 1, now_ms);
  EXPECT_THAT(json({"a"}, true), HasSubstr("audit: ann \xef\xbf\xbd"));
  EXPECT_THAT(json({"a"}, false), Not(HasSubstr("audit")));
  EXPECT_THAT(json({"a"}, false), HasSubstr("boom")) << "as in the verdict";
}

}  // namespace
}  // namespace understudy

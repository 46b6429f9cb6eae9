// Many seeds and all kinds of faults. After every event owners that have applied the same entries
// are compared (cluster_checks).
#include "tests/leaderless/cluster_fixture.hpp"
#include "tests/testkit/simulated_kv.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

const std::map<fault_kind, std::uint32_t> disks_stay{{fault_kind::replace, 0},
                                                     {fault_kind::restore_backup, 0},
                                                     {fault_kind::disk_rollback, 0},
                                                     {fault_kind::clone, 0}};

cluster_options under(std::size_t nodes, std::map<fault_kind, std::uint32_t> weights) {
  auto options = owners(nodes, 1);
  options.plan = fault_plan{
      {},
      10s,
      generator_options{.level = intensity::rough, .length = 10s, .weights = std::move(weights)}};
  return options;
}

/// W + R > N: whoever executes a read asks at least one owner that has the write.
void expect_reads_to_see_writes(const cluster_options& how) {
  simulated_cluster cluster{how, counter_service};
  readers_of_writes clients{cluster};
  cluster.run_safety_phase();
  clients.end();
  cluster.run_liveness_phase();
  cluster.advance(2s);
  if (clients.acknowledged() < 100 || clients.seen() < 100)
    cluster.world().fail("hardly anything was written and read");
  if (!clients.missed().empty()) cluster.world().fail("a read missed " + clients.missed().front());
}

TEST(LeaderlessSweep, ReadsSeeWhatWasAcknowledgedBefore) {
  for (const std::size_t nodes : {3u, 5u})
    sweep(under(nodes, disks_stay), 40, expect_reads_to_see_writes);
}

// A disk is lost, or put back from an older copy, only while the other owners have everything.
TEST(LeaderlessSweep, AlsoWhenDisksAreLostOrGoBack) {
  sweep(under(3, {}), 40, expect_reads_to_see_writes);
}

/// Each node sends DEL k, EXISTS k, SET k 1 as one pipeline, each time for a new key. An owner may
/// get it when another one has executed some or all of it.
void expect_pipelines_in_order(const cluster_options& how) {
  simulated_cluster cluster{how, kv::make_service};
  std::map<std::string, std::vector<simulated_call<kv::Reply>>> sent;
  bool over = false;
  cluster.run_every(20ms, [&] {
    for (const auto& node : cluster.nodes()) {
      const auto key = std::to_string(sent.size());
      if (!over && cluster.node(node).running())
        sent[key] = cluster.client_at(node).pipeline<kv::Reply>({command_of({"DEL", key}),
                                                                 command_of({"EXISTS", key}, true),
                                                                 command_of({"SET", key, "1"})});
    }
    return !over;
  });
  cluster.run_safety_phase();
  over = true;
  cluster.run_liveness_phase();
  cluster.advance(6s);
  std::vector<std::string> written{"EXISTS"};
  for (const auto& [key, calls] : sent) {
    for (const auto& each : {calls[0], calls[1]})
      if (each.done() && reply_of(each) != "0")
        cluster.world().fail("a command saw the later SET of its pipeline: key " + key);
    if (calls[2].done()) written.push_back(key);
  }
  if (written.size() < 100) cluster.world().fail("hardly anything was written");
  const auto found = run_command(cluster, "a", written);
  if (found != std::to_string(written.size() - 1))
    cluster.world().fail(std::to_string(written.size() - 1) + " keys were set, found: " + found);
}

TEST(LeaderlessSweep, PipelinesKeepTheirOrder) {
  for (const std::size_t nodes : {3u, 5u})
    sweep(under(nodes, disks_stay), 20, expect_pipelines_in_order);
}

}  // namespace
}  // namespace understudy

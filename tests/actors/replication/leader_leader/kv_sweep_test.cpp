// Runs a random mix of kv commands on a few contended keys at every node, under all kinds of
// faults. After every event, cluster_checks compares the replicas that have applied the same
// entries.
#include "apps/kv/commands/commands.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"
#include "tests/support/soak.hpp"

#include <random>

#include "apps/kv/kv.capnp.h"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

class disorder {
 public:
  explicit disorder(simulated_cluster& cluster, std::uint64_t seed)
      : cluster_(cluster), random_(seed) {
    cluster.run_every(10ms, [this] {
      for (const auto& node : cluster_.nodes())
        if (!over_ && cluster_.node(node).running()) run(node, command());
      return !over_;
    });
  }
  void end() { over_ = true; }
  std::size_t done() const {
    return static_cast<std::size_t>(
        std::ranges::count_if(calls_, [](const auto& each) { return each.done(); }));
  }

 private:
  using words = std::vector<std::string>;

  words command() {
    const auto key = std::string(1, static_cast<char>('p' + random_() % 4));
    const auto dice = random_() % 100;
    if (dice < 50) return {"INCRBY", key, std::to_string(random_() % 9)};
    if (dice < 70) return {"SET", key, std::to_string(random_() % 100)};
    if (dice < 80) return {"DEL", key};
    if (dice < 85) return {"SET", key, "text"};
    if (dice < 90) return {"PEXPIRE", key, "50"};
    if (dice < 91) return {"FLUSHALL"};
    return {"SET", "pad" + std::to_string(random_() % 50), std::string(1000, '.')};
  }
  void run(const std::string& node, const words& what) {
    calls_.push_back(cluster_.client_at(node).call<kv::Command, kv::Reply>([&](auto to) {
      auto list = to.initArguments(static_cast<unsigned>(what.size()));
      for (unsigned i = 0; i < list.size(); ++i)
        list.set(i, {reinterpret_cast<const kj::byte*>(what[i].data()), what[i].size()});
    }));
  }

  simulated_cluster& cluster_;
  std::mt19937_64 random_;
  std::vector<call_result<kv::Reply>> calls_;
  bool over_ = false;
};

TEST(LeaderLeaderSweep, KvReplicasConvergeAfterAnyFault) {
  for (const auto how : {intensity::rough, intensity::brutal}) {
    auto options = leaders(3, 1);
    options.plan = fault_plan{{}, 10s, generator_options{.level = how, .length = 10s}};
    sweep(options, test::soak_seeds(40), [](const cluster_options& with) {
      simulated_cluster cluster{with, kv::make_service};
      disorder clients{cluster, with.seed};
      cluster.run_safety_phase();
      clients.end();
      cluster.run_liveness_phase();
      if (clients.done() < 100) cluster.world().fail("too few requests completed");
    });
  }
}

}  // namespace
}  // namespace understudy::leader_leader

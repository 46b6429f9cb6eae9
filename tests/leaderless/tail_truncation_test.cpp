// What an owner takes back when it returns: entries that it had written and nobody else has.
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/leaderless/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// Additions by clients on d, which owns nothing, each to a counter of its own.
class single_additions {
 public:
  single_additions(simulated_cluster& cluster, std::size_t padding)
      : cluster_(cluster), padding_(padding, '.') {}

  void ask(std::size_t count, duration pause) {
    for (; count > 0; --count) {
      calls_.push_back(add(cluster_, "d", name(calls_.size())));
      cluster_.advance(pause);
    }
  }
  /// Each that was acknowledged was executed once.
  void expect_done_once() {
    ASSERT_TRUE(cluster_.advance_until(
        [&] {
          return std::ranges::all_of(calls_, [](const auto& each) { return each.completed(); });
        },
        15s));
    for (std::size_t i = 0; i < calls_.size(); ++i)
      if (calls_[i].done()) {
        ASSERT_EQ(value_at(cluster_, "d", name(i)), 1) << i;
      }
  }

 private:
  std::string name(std::size_t i) const { return std::to_string(i) + padding_; }

  simulated_cluster& cluster_;
  std::string padding_;
  std::vector<simulated_call<counter::Total>> calls_;
};

bool took_back(simulated_cluster& cluster) {
  return told(cluster, "truncated the last log entries, which no other replica has");
}

// The disks of b and c are stuck, so a has more on its disk than it may send them, and says so.
// What nobody has got is taken back later, and no reason to take a's disk for an older copy.
TEST(LeaderlessTakenBack, MoreThanAWindowIsNoReasonToDoubtTheDisk) {
  simulated_cluster cluster{owners(4, test_seed()), counter_service};
  ASSERT_TRUE(owners_begin(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  single_additions clients{cluster, 100'000};
  clients.ask(40, 5ms);
  cluster.advance(200ms);
  cluster.node("a").kill();
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().unhang();
  cluster.advance(1s);
  cluster.node("a").start();
  ASSERT_TRUE(owners_begin(cluster));
  cluster.advance(1s);
  EXPECT_TRUE(took_back(cluster));
  EXPECT_FALSE(told(cluster, "may have lost durable entries"));
  clients.expect_done_once();
}

// a's log is long enough for a copy of all records when it returns. A copy behind what is taken
// back would be taken back too, after the log has forgotten what was before it.
TEST(LeaderlessTakenBack, NoCopyOfTheRecordsGoesWithIt) {
  std::size_t taken_back = 0;
  for_each_seed(1, 5, [&](std::uint64_t seed) {
    simulated_cluster cluster{owners(4, seed), counter_service};
    ASSERT_TRUE(owners_begin(cluster));
    for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
    single_additions clients{cluster, 100'000};
    clients.ask(30 + seed, 5ms);
    cluster.node("a").kill();
    for (const auto* node : {"b", "c"}) cluster.node(node).disk().unhang();
    cluster.advance(300ms);
    cluster.node("a").start();
    ASSERT_TRUE(owners_begin(cluster));
    clients.ask(5, 1ms);
    clients.expect_done_once();
    EXPECT_TRUE(agree(cluster));
    EXPECT_FALSE(told(cluster, "is damaged"));
    taken_back += took_back(cluster) ? 1 : 0;
  });
  EXPECT_GT(taken_back, 0u);
}

}  // namespace
}  // namespace understudy

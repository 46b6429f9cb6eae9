// The tests that docs/write/connections.md shows.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "tests/apps/docs/counter_protocols.hpp"

namespace counter_protocols {
namespace {

using namespace std::chrono_literals;

TEST(LineClient, JoinsThePiecesOfALine) {
  us::alone<line_client> it{"a"};
  it.send("te");
  it.send("a\n");
  it.probe(us::ref<counter>{"tea"}).expect<Add>().reply([](auto sum) { sum.setValue(7); });
  EXPECT_EQ(it.written(), "tea 7\n");
}

TEST(PatientClient, RepliesInOrderAfterItsInputHasEnded) {
  us::alone<patient_client> it{"a"};
  it.send("tea\nmilk\n");
  it.end_input();
  auto milk = it.probe(us::ref<counter>{"milk"});
  EXPECT_TRUE(milk.empty());
  it.probe(us::ref<counter>{"tea"}).expect<Add>().reply([](auto sum) { sum.setValue(1); });
  milk.expect<Add>().fail("crashed");
  EXPECT_EQ(it.written(), "1\nfailed\n");
  EXPECT_FALSE(it.is_open());
}

TEST(PatientClient, RetriesUntilTheClusterHasALeader) {
  auto program = counter_app();
  program.actors = {us::on_each_connection<patient_client>("patient")};
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                us::app_factory{[&] { return program; }}};
  cluster.advance(3s);
  cluster.network().isolate({"b"});
  cluster.advance(5s);
  const auto client = cluster.connect("b", "patient");
  client.send("tea\n");
  cluster.advance(5500ms);  // Beyond the timeout of the first attempt.
  cluster.network().heal();
  cluster.advance(10s);
  EXPECT_EQ(client.received(), "1\n");
}

TEST(FrameClient, CountsEachFrame) {
  us::sweep({.nodes = 3}, 5, [](const us::cluster_options& options) {
    us::simulated_cluster cluster{options, counter_app};
    const auto client = cluster.connect("b", "frames");
    client.send(std::string{0, 3} + "tea" + std::string{0, 3} + "tea");
    cluster.advance(3s);
    EXPECT_EQ(client.received(), "tea 1\ntea 2\n");
  });
}

}  // namespace
}  // namespace counter_protocols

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

TEST(PatientClient, RetriesAndRepliesInOrderAfterItsInputHasEnded) {
  us::alone<patient_client> it{"a"};
  it.send("tea\nmilk\n");
  it.end_input();
  auto tea = it.probe(us::ref<counter>{"tea"});
  tea.expect<Add>().reject("busy");
  EXPECT_TRUE(tea.empty());
  it.advance(1s);
  tea.expect<Add>().reply([](auto sum) { sum.setValue(1); });
  it.probe(us::ref<counter>{"milk"}).expect<Add>().fail("crashed");
  EXPECT_EQ(it.written(), "1\nfailed\n");
  EXPECT_FALSE(it.is_open());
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

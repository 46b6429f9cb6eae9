// Tests the chat's line protocol: one guest alone, and then the cluster under faults.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/chat/chat.hpp"

#include <gmock/gmock.h>

namespace chat_rooms {
namespace {

using namespace std::chrono_literals;
using testing::EndsWith;

us::app rooms_app() {
  return {.name = "chat",
          .services = {us::service{"chat"}.add<room>("room")},
          .actors = {us::on_each_connection<guest>("lines")}};
}

/// Returns the complete lines of `text` that are posts of ann.
std::vector<std::string> posts_in(const std::string& text) {
  std::vector<std::string> posts;
  std::istringstream lines{text.substr(0, text.rfind('\n') + 1)};
  for (std::string line; std::getline(lines, line);)
    if (line.starts_with("~ann: ")) posts.push_back(line);
  return posts;
}

TEST(Guest, AsksAgainForAnInvalidName) {
  us::alone<guest> it{"a"};
  for (const auto* line : {"\n", "hall\n", "h\xff ann\n", "hall ann,bob\n"}) {
    const auto before = it.written().size();
    it.send(line);
    EXPECT_EQ(it.written().substr(before), "Use two short words of letters and digits.\n");
  }
  it.send("hall ann\r\nhello\r\n");
  auto said = it.probe(us::ref<room>{"hall"}).expect<Say>();
  said.reject("no");
  EXPECT_THAT(it.written(), EndsWith("Not confirmed: no\n"));
}

// Ann connects to the next node whenever her connection breaks.
TEST(Chat, KeepsEachPostThatAGuestHasSeen) {
  std::size_t seen_count = 0;
  us::sweep({.nodes = 3}, 5, [&](const us::cluster_options& options) {
    us::simulated_cluster cluster{options, rooms_app};
    std::vector<us::simulated_connection> visits;
    int sent = 0;
    cluster.run_every(100ms, [&] {
      if (visits.empty() || !visits.back().is_open()) {
        visits.push_back(cluster.connect(cluster.nodes()[visits.size() % 3], "lines"));
        visits.back().send("hall ann\n");
      }
      visits.back().set_reading(sent % 10 != 3);
      visits.back().send("post " + std::to_string(sent) + "\n");
      return ++sent < 100;
    });
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(6s);  // The last calls may run until their timeout.

    const auto bob = cluster.connect("b", "lines");
    bob.send("hall bob\nlast\n");
    ASSERT_TRUE(
        cluster.advance_until([&] { return bob.received().ends_with("bob: last\n"); }, 10s));
    const auto kept = posts_in(bob.received());
    EXPECT_EQ(std::set(kept.begin(), kept.end()).size(), kept.size()) << "a post is repeated";
    for (const auto& each : visits) {
      const auto seen = posts_in(each.received());
      ASSERT_LE(seen.size(), kept.size());
      EXPECT_EQ(seen, std::vector(kept.begin(), kept.begin() + std::ssize(seen)));
      seen_count += seen.size();
    }
  });
  EXPECT_GT(seen_count, 0u) << "no guest has seen a post during the faults";
}

}  // namespace
}  // namespace chat_rooms

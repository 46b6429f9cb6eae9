// Tests a singleton as part of an app in the public `simulated_cluster`, as described in
// docs/singleton.md.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "tests/actors/singleton/desk_service.hpp"

#include <gtest/gtest.h>

#include <stdexcept>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

app desk_app() {
  app application{.name = "desk", .services = {}, .frontends = {}};
  application.singletons.push_back(tickets());
  return application;
}

TEST(AppSingleton, RepliesAndFailsOverInSimulatedCluster) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, desk_app};
  const auto is_running = [&] { return !cluster.singleton_node("tickets").empty(); };
  ASSERT_TRUE(cluster.advance_until(is_running, 5s));
  const auto first = cluster.singleton_node("tickets");
  auto take = cluster.client_for("tickets", "a").call<Take, Ticket>([](Take::Builder request) {
    request.setRequest(1);
  });
  cluster.advance(100ms);
  ASSERT_TRUE(take.done()) << take.error_message();
  EXPECT_EQ(take.reply().getNode(), first.c_str());
  cluster.node(first).kill();
  ASSERT_TRUE(cluster.advance_until(is_running, 5s));
  EXPECT_NE(cluster.singleton_node("tickets"), first);
}

TEST(AppSingleton, RejectsDuplicateName) {
  auto two = desk_app();
  two.singletons.push_back(tickets());
  EXPECT_THROW((void)make_program(two, {}), std::invalid_argument);
}

TEST(AppSingleton, RejectsRequestThatIsExposedTwice) {
  auto twice = desk_app();
  twice.singletons.front().expose<Take, Ticket>();
  EXPECT_THROW((void)make_program(twice, {}), std::invalid_argument);
}

}  // namespace
}  // namespace understudy::test

// Tests a callback that has captured the Reader of its handler's request.
#include "tests/actors/application/plain/puppet.hpp"

namespace plain::captured_requests {
namespace {

using namespace std::chrono_literals;

struct late_echo : us::actor {
  using requests = us::list<Location>;

  void on(Location::Reader request, us::responder<Location> response) {
    after(1s, [request, response = std::move(response)] {
      response.reply([&](Location::Builder out) { out.setNode(request.getNode()); });
    });
  }
};

TEST(CapturedRequest, StaysValidUntilTheReply) {
  const us::app program{.name = "echoes", .actors = {us::on_each_node<late_echo>("echo")}};
  us::simulated_cluster cluster{{.seed = us::test_seed()}, program};
  cluster.advance(3s);

  // Each request comes from another node, and may reuse the memory of the previous one.
  std::vector<us::call_result<Location>> calls;
  for (const char letter : {'x', 'y', 'z'}) {
    const auto fill = [&](Location::Builder out) { out.setNode(std::string(2000, letter)); };
    calls.push_back(cluster.client_at("a").call<Location>(us::ref<late_echo>{"b"}, fill));
    cluster.advance(100ms);
  }
  cluster.advance(2s);
  ASSERT_TRUE(calls[0].done()) << calls[0].error_message();
  EXPECT_EQ(calls[0].reply().getNode().cStr(), std::string(2000, 'x'));
}

}  // namespace
}  // namespace plain::captured_requests

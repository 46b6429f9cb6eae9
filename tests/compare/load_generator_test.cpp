// Tests when a client of the lab's load generator switches to another node. The nodes are stubs
// with scripted replies.
#include "apps/lab/compare/clients/load_generator.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <gtest/gtest.h>

#include <map>

#include "apps/counter/counter.capnp.h"

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;

/// A stub transport with two nodes. The second node replies to every request after 1 ms.
class two_nodes final : public client_transport {
 public:
  /// `first_answers(n)` returns true if the first node replies to request number n.
  explicit two_nodes(std::function<bool(int)> first_answers)
      : first_answers_(std::move(first_answers)) {}

  duration now() const override { return now_; }
  void after(duration delay, std::function<void()> f) override {
    timers_.emplace(now_ + delay, std::move(f));
  }
  bool run_until(const std::function<bool()>& done, duration limit) override {
    const auto until = now_ + limit;
    while (!done() && !timers_.empty() && timers_.begin()->first <= until) {
      now_ = timers_.begin()->first;
      timers_.extract(timers_.begin()).mapped()();
    }
    now_ = until;
    return done();
  }
  std::size_t node_count() const override { return 2; }
  std::optional<std::size_t> vip_holder(std::uint32_t) const override { return std::nullopt; }
  void send(std::uint32_t, std::size_t node, std::shared_ptr<const tracked_request>,
            std::function<void(const node_reply&)> then) override {
    if (node == 1 || first_answers_(request_count_++))
      after(1ms, [then = std::move(then)] { then({node_reply::kind::done}); });
  }

 private:
  std::function<bool(int)> first_answers_;
  int request_count_ = 0;
  duration now_ = 1s;
  std::multimap<duration, std::function<void()>> timers_;
};

/// Returns the time of the client's first request to the second node, or nullopt if the client
/// never switches.
std::optional<duration> switch_time(std::function<bool(int)> first_answers) {
  two_nodes both{std::move(first_answers)};
  workload load;
  load.writes<counter::Add>([](counter::Add::Builder, random_source&) {});
  const understudy::service none{"none"};
  const combination stateless{.replication_label = {},
                              .failover_label = {},
                              .failover = failover_pattern::active_active,
                              .replication = replication_pattern::none,
                              .acknowledge = {}};
  sim::random_stream random{1};
  load_generator one{both,
                     stateless,
                     none,
                     load,
                     {.count = 1, .interval = 10ms, .timeout = 1s, .switch_after = 200ms},
                     random};
  one.start();
  (void)both.run_until([] { return false; }, 900ms);
  for (const auto& each : one.take_requests())
    if (each.node == 1) return each.started_at;
  return std::nullopt;
}

TEST(Clients, SwitchAwayFromAnUnresponsiveNodeBeforeTheTimeout) {
  EXPECT_EQ(switch_time([](int) { return false; }), 200ms);
  EXPECT_EQ(switch_time([](int request) { return request < 30; }), 500ms);
}

TEST(Clients, StayWithANodeThatRepliesToSomeRequests) {
  EXPECT_EQ(switch_time([](int request) { return request % 2 == 0; }), std::nullopt);
}

}  // namespace
}  // namespace understudy::compare

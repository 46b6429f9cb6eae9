// Tests when a client of the lab's load generator switches to another node, and which outcome the
// client records. The nodes are stubs with scripted replies.
#include "actors/testkit/lab/clients/load_generator.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <gtest/gtest.h>

#include <map>

#include "tests/support/record_counter.capnp.h"

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;

/// Returns the reply of `node` to its request number n, or nullopt if the node does not reply.
using reply_script = std::function<std::optional<node_reply::kind>(std::size_t node, int n)>;

/// A stub transport with two nodes. A reply takes 1 ms.
class two_nodes final : public client_transport {
 public:
  explicit two_nodes(reply_script script) : script_(std::move(script)) {}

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
    if (const auto code = script_(node, request_counts_[node]++))
      after(1ms, [then = std::move(then), code] { then({*code}); });
  }

 private:
  reply_script script_;
  std::map<std::size_t, int> request_counts_;
  duration now_ = 1s;
  std::multimap<duration, std::function<void()>> timers_;
};

/// Runs the clients for 900 ms, and returns their requests.
std::vector<request_record> run_clients(const client_options& options, reply_script script) {
  two_nodes both{std::move(script)};
  workload load;
  load.writes<counter::Add>([](counter::Add::Builder, random_source&) {});
  const understudy::service none{"none"};
  const combination stateless{.replication_label = {},
                              .failover_label = {},
                              .failover = failover_pattern::active_active,
                              .replication = std::nullopt,
                              .acknowledge = {}};
  sim::random_stream random{1};
  load_generator one{both, stateless, none, load, options, random};
  one.start();
  (void)both.run_until([] { return false; }, 900ms);
  return one.take_requests();
}

/// Returns the time of the client's first request to the second node, or nullopt if the client
/// never switches. `first_answers(n)` returns true if the first node replies to request number n.
/// The second node always replies.
std::optional<duration> switch_time(const std::function<bool(int)>& first_answers) {
  const auto requests = run_clients(
      {.count = 1, .interval = 10ms, .timeout = 1s, .switch_after = 200ms},
      [&](std::size_t node, int n) {
        return node == 1 || first_answers(n) ? std::optional{node_reply::kind::done} : std::nullopt;
      });
  for (const auto& each : requests)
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

/// Returns the outcome of a request that times out between two attempts. The first attempt receives
/// `first_reply`, and all later attempts are rejected.
request_outcome outcome_after_rejections(node_reply::kind first_reply) {
  const auto requests =
      run_clients({.count = 1, .interval = 1s, .timeout = 10ms, .retry_unknown = true},
                  [&](std::size_t node, int n) {
                    return node == 0 && n == 0 ? first_reply : node_reply::kind::rejected;
                  });
  return requests.at(0).outcome;
}

TEST(Clients, RecordARequestAsRejectedOnlyIfEveryAttemptWasRejected) {
  EXPECT_EQ(outcome_after_rejections(node_reply::kind::rejected), request_outcome::rejected);
  EXPECT_EQ(outcome_after_rejections(node_reply::kind::unknown), request_outcome::unknown);
}

}  // namespace
}  // namespace understudy::compare

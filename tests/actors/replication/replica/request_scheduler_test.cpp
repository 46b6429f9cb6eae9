// Tests the request_scheduler with a manual clock. A fake replica "executes" a request by advancing
// the clock by as many milliseconds as the request's type says.
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/support/manual_node.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <vector>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

struct handled_request {
  std::uint64_t sequence;
  time_point at;
  std::string refusal;  ///< Empty if the request was executed.
};

class slow_replica final : public node_actor {
 public:
  slow_replica(caf::actor_config& config, node_ptr node, std::vector<handled_request>* handled)
      : node_actor(config, std::move(node)), handled_(handled) {}

 protected:
  caf::behavior make_behavior() override {
    dispatch_table table;
    table.add(
        on_frame<message::SubmitBatch>([this](const frame& batch, const understudy::sender& from) {
          queue_.submit(*this, batch, from, [this](request_slice& slice) { execute(slice); });
        }));
    return serve(std::move(table));
  }

 private:
  void execute(request_slice& slice) {
    while (const auto next = slice.next()) {
      const auto request = slice.batch().getRequests()[next->position];
      handled_->push_back({request.getSequence(), now(), next->refusal ? next->refusal->text : ""});
      if (next->refusal == nullptr)
        static_cast<manual_clock&>(*node().ports.clock)
            .advance_to(now() + std::chrono::milliseconds{request.getType()});
    }
  }

  std::vector<handled_request>* handled_;
  request_queue queue_;
};

class RequestScheduler : public testing::Test {
 protected:
  struct batch_shape {
    unsigned count = 1;
    unsigned handler_ms = 0;
    std::uint32_t user = 0;
    std::uint32_t flow = 0;
    std::uint16_t subflow = 0;
    std::uint64_t caller = 0;
    std::size_t replica = 0;
  };

  ~RequestScheduler() override {
    for (const auto& each : replicas_) kill_now(each);
    node_.run();
  }

  caf::actor spawn() { return node_.system().spawn<slow_replica>(node_.node(), &handled_); }
  frame make_batch(const batch_shape& shape) {
    const envelope head{0, {node_id_of("b"), actor_key_of("client")}, {shape.replica + 1}, {}};
    return make_frame<message::SubmitBatch>(head, [&](message::SubmitBatch::Builder batch) {
      batch.setTimeoutMillis(5000);
      batch.setFirstSentAt(static_cast<std::uint64_t>(node_.node()->cluster_time_ms()) << 16);
      for (auto request : batch.initRequests(shape.count)) {
        request.setSequence(++last_sequence_);
        request.setType(shape.handler_ms);
        request.setUser(shape.user);
        request.setFlow(shape.flow);
        request.setLane(shape.subflow);
        request.setCaller(shape.caller);
      }
    });
  }
  void deliver(const frame& batch) {
    post(replicas_.at(batch.head().to.value - 1), batch);
    node_.run();
  }
  /// Returns the sequence number of the batch's last request.
  std::uint64_t submit(const batch_shape& shape) {
    deliver(make_batch(shape));
    return last_sequence_;
  }
  /// Fires the timers in small steps, because the handlers advance the clock too.
  void run_for(duration length) {
    for (const auto end = node_.now() + length; node_.now() < end;) {
      auto& time = static_cast<manual_clock&>(*node_.node()->ports.clock);
      time.advance_to(node_.now() + 125us);
      node_.run();
    }
  }
  std::vector<std::uint64_t> executed() const {
    std::vector<std::uint64_t> sequences;
    for (const auto& each : handled_)
      if (each.refusal.empty()) sequences.push_back(each.sequence);
    return sequences;
  }
  handled_request outcome_of(std::uint64_t sequence) const {
    const auto found = std::ranges::find(handled_, sequence, &handled_request::sequence);
    return found == handled_.end() ? handled_request{0, time_point::max(), "no outcome"} : *found;
  }

  manual_node node_;
  std::vector<handled_request> handled_;
  std::vector<caf::actor> replicas_{spawn(), spawn()};
  std::uint64_t last_sequence_ = 0;
};

TEST_F(RequestScheduler, ExecutesFastRequestsOnArrival) {
  submit({.count = 1000});
  EXPECT_EQ(executed().size(), 1000u);
}

TEST_F(RequestScheduler, EndsASliceAfterFiveMillisecondsAndContinuesInOrder) {
  submit({.count = 20, .handler_ms = 1});
  submit({.count = 20, .handler_ms = 1});
  EXPECT_EQ(executed().size(), 5u);
  run_for(100ms);
  std::vector<std::uint64_t> all(40);
  std::iota(all.begin(), all.end(), 1);
  EXPECT_EQ(executed(), all);
}

TEST_F(RequestScheduler, SharesOneSliceAmongAllReplicas) {
  submit({.handler_ms = 40});
  submit({.handler_ms = 40, .replica = 1});
  EXPECT_EQ(executed().size(), 1u);
  run_for(10ms);
  EXPECT_EQ(executed().size(), 2u);
}

TEST_F(RequestScheduler, LetsOtherFlowsAndSubflowsOvertakeABacklog) {
  for (std::uint16_t key = 0; key < 50; ++key)
    submit({.handler_ms = 40, .flow = 1, .subflow = key});
  submit({.count = 50, .handler_ms = 40, .flow = 2});
  run_for(200ms);
  for (const auto& light : {batch_shape{.flow = 3}, batch_shape{.flow = 2, .subflow = 1}}) {
    const auto sent_at = node_.now();
    const auto sequence = submit(light);
    run_for(200ms);
    EXPECT_EQ(outcome_of(sequence).refusal, "");
    EXPECT_LT(outcome_of(sequence).at - sent_at, 100ms);
  }
}

TEST_F(RequestScheduler, GivesAUserWithManyFlowsNoMoreTurns) {
  for (std::uint32_t flow = 0; flow < 20; ++flow)
    submit({.count = 4, .handler_ms = 40, .user = 1, .flow = flow});
  run_for(200ms);
  const auto sent_at = node_.now();
  const auto sequence = submit({.user = 2});
  run_for(200ms);
  EXPECT_LT(outcome_of(sequence).at - sent_at, 100ms);
}

TEST_F(RequestScheduler, ServesTheOtherReplicasWhileAnEndedActorIsStillHeld) {
  submit({.count = 10, .handler_ms = 40});
  submit({.count = 3, .handler_ms = 40, .replica = 1});
  kill_now(replicas_[0]);
  run_for(1s);
  EXPECT_EQ(executed().size(), 1u + 3u);
}

TEST_F(RequestScheduler, ExecutesNothingAfterTheDeadline) {
  const auto sent_at = node_.now();
  submit({.count = 1000, .handler_ms = 40});
  run_for(5s);
  EXPECT_EQ(handled_.size(), 1000u);
  EXPECT_GT(executed().size(), 80u);
  EXPECT_LT(outcome_of(executed().back()).at - sent_at, 4100ms);  // With the transfer time.
}

TEST_F(RequestScheduler, LetsABurstWaitIfItCanFinishInTime) {
  for (std::uint64_t caller = 1; caller <= 200; ++caller) {
    submit({.handler_ms = 10, .caller = caller});
    if (caller % 10 == 0) run_for(2ms);
  }
  run_for(3s);
  EXPECT_EQ(executed().size(), 200u);
}

TEST_F(RequestScheduler, KeepsAStandingQueueShortAndRecoversAtOnce) {
  const auto started_at = node_.now();
  std::vector<time_point> sent_at{{}};
  while (node_.now() < started_at + 4s) {
    for (; sent_at.size() <= 3u * static_cast<std::size_t>((node_.now() - started_at) / 1ms);
         sent_at.push_back(node_.now()))
      submit({.handler_ms = 1, .caller = sent_at.size()});
    run_for(1ms);
  }
  run_for(600ms);
  EXPECT_EQ(handled_.size(), sent_at.size() - 1);
  EXPECT_GT(executed().size(), 3400u);
  for (const auto& each : handled_) {
    if (sent_at[each.sequence] < started_at + 2s) continue;
    ASSERT_LT(each.at - sent_at[each.sequence], each.refusal.empty() ? 600ms : 60ms);
  }
}

TEST_F(RequestScheduler, RefusesTheWaitingRequestsOfADisconnectedCaller) {
  submit({.count = 20, .handler_ms = 40, .caller = 1});
  const auto gone = submit({.caller = 2});
  const auto of_other_node = submit({.caller = 3});
  cancel_waiting_requests(*node_.node(), node_id_of("b"), 2);
  cancel_waiting_requests(*node_.node(), node_id_of("c"), 3);
  run_for(1s);
  EXPECT_NE(outcome_of(gone).refusal.find("closed its connection"), std::string::npos);
  EXPECT_EQ(outcome_of(of_other_node).refusal, "");
}

TEST_F(RequestScheduler, ExecutesTheRequestOfADisconnectedCallerAfterAShortWait) {
  submit({.handler_ms = 10});
  const auto half_closed = submit({.caller = 1});
  cancel_waiting_requests(*node_.node(), node_id_of("b"), 1);
  run_for(10ms);
  EXPECT_EQ(outcome_of(half_closed).refusal, "");
}

TEST_F(RequestScheduler, DoesNotRepeatASlowReadForRetriesThatArrivedMeanwhile) {
  const auto read = make_batch({.handler_ms = 6000});
  deliver(read);
  deliver(read);
  run_for(200ms);
  deliver(read);  // This retry was held up in the network, and its client has timed out.
  run_for(200ms);
  EXPECT_EQ(executed().size(), 1u);
}

TEST_F(RequestScheduler, TellsTheClientThatItsBatchStillWaits) {
  const auto last = submit({.count = 10, .handler_ms = 40});
  run_for(100ms);
  ASSERT_FALSE(node_.network().sent.empty());
  opened_frame notice{node_.network().sent.back().second};
  EXPECT_EQ(notice.body<message::ReplyBatch>().getWaiting()[0], last);
}

TEST_F(RequestScheduler, ContinuesWhenTheReplicaOfTheNextTurnTerminates) {
  submit({.count = 10, .handler_ms = 40});
  const auto other = submit({.replica = 1});
  kill_now(replicas_[0]);
  run_for(100ms);
  EXPECT_EQ(executed(), (std::vector<std::uint64_t>{1, other}));
}

}  // namespace
}  // namespace understudy::test

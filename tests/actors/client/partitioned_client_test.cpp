// Unit tests for `partitioned_client` with three partitions and a manual clock. The test fakes the
// replicas. Covers the routing of requests to partitions and the outcome of requests that all
// partitions execute.
#include <understudy/record.hpp>

#include "actors/client/partitioned_client.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <map>

namespace understudy::test {
namespace {

constexpr std::uint32_t partition_count = 3;

/// A fake replica that opens sessions immediately and records the batches that it receives.
class partition_replica final : public node_actor {
 public:
  partition_replica(caf::actor_config& config, node_ptr node, std::uint32_t partition,
                    std::vector<frame>* batches, std::size_t* watches)
      : node_actor(config, std::move(node)),
        partition_(partition),
        batches_(batches),
        watches_(watches) {}

 protected:
  caf::behavior make_behavior() override {
    register_as(replica_key("things", {partition_, partition_count}));
    return serve(dispatch_table{{
        on<message::OpenSession>(
            [this](message::OpenSession::Reader open, const understudy::sender& from) {
              send_frame<message::SessionOpened>(from.reply_address(), {}, [&](auto opened) {
                opened.setNonce(open.getNonce());
                opened.setSession(70 + partition_);
              });
            }),
        on<message::WatchLeader>([this](auto, const understudy::sender&) { ++*watches_; }),
        on_frame<message::SubmitBatch>(
            [this](const frame& f, const understudy::sender&) { batches_->push_back(f); }),
    }});
  }

 private:
  std::uint32_t partition_;
  std::vector<frame>* batches_;
  std::size_t* watches_;
};

struct recorded_outcome {
  outcome_kind kind;
  message::Reason reason;
  std::string text;
  std::string reply;
  log_index index;
};

class partitioned_host final : public node_actor {
 public:
  partitioned_host(caf::actor_config& config, node_ptr node,
                   std::shared_ptr<partitioned_client>* client,
                   std::map<std::uint64_t, recorded_outcome>* outcomes)
      : node_actor(config, std::move(node)), client_(client), outcomes_(outcomes) {}

 protected:
  caf::behavior make_behavior() override {
    const auto key = actor_key_of("partitioned_host");
    register_as(key);
    *client_ = partitioned_client::make(
        shared_node(), handle(), key, {.service = "things", .pending_max = 10}, partition_count,
        [this](request_sequence s, const outcome& o) {
          EXPECT_TRUE(outcomes_
                          ->emplace(s.value, recorded_outcome{o.kind, o.reason, o.text,
                                                              std::string{o.reply}, o.index})
                          .second)
              << "the outcome was reported twice";
        });
    return serve(dispatch_table{(*client_)->handlers()});
  }

 private:
  std::shared_ptr<partitioned_client>* client_;
  std::map<std::uint64_t, recorded_outcome>* outcomes_;
};

class PartitionedClient : public testing::Test {
 protected:
  PartitionedClient() {
    for (std::uint32_t i = 0; i < partition_count; ++i)
      actors_.push_back(test_node_.system().spawn<partition_replica>(test_node_.node(), i,
                                                                     &batches_[i], &watches_));
    actors_.push_back(
        test_node_.system().spawn<partitioned_host>(test_node_.node(), &client_, &outcomes_));
    test_node_.run();
  }
  ~PartitionedClient() override {
    client_.reset();
    for (auto& each : actors_) caf::anon_send_exit(each, caf::exit_reason::kill);
    test_node_.run();
  }

  std::uint64_t submit(const std::vector<request_route>& routes,
                       const submit_options& options = {}) {
    const auto first = client_->submit(
        routes.size(),
        [](std::size_t i, message::Request::Builder request) { request.setType(1000 + i); },
        [&](std::size_t i) { return routes[i]; }, 128, options);
    test_node_.run();
    return first.value;
  }
  /// Returns the request types in the most recent batch that the partition received.
  std::vector<std::uint64_t> types_at(std::uint32_t partition) const {
    std::vector<std::uint64_t> types;
    if (batches_.at(partition).empty()) return types;
    opened_frame opened{batches_.at(partition).back()};
    for (auto request : opened.body<message::SubmitBatch>().getRequests())
      types.push_back(request.getType());
    return types;
  }
  /// Replies to every request in the most recent batch that the partition received. Each reply
  /// carries `text` as both error text and body.
  void reply_from(std::uint32_t partition, message::Outcome what, const std::string& text = {},
                  std::uint64_t index = 0) {
    const auto replica = replica_key("things", {partition, partition_count});
    opened_frame opened{batches_.at(partition).back()};
    const auto batch = opened.body<message::SubmitBatch>();
    caf::anon_send(
        actors_.back(),
        make_frame<message::ReplyBatch>(
            {0, {test_node_.node()->id, replica}, actor_key_of("partitioned_host"), {}},
            [&](message::ReplyBatch::Builder to) {
              to.setSession(batch.getSession());
              to.setIndex(index);
              auto replies = to.initReplies(batch.getRequests().size());
              for (unsigned i = 0; i < replies.size(); ++i) {
                replies[i].setSequence(batch.getRequests()[i].getSequence());
                replies[i].setOutcome(what);
                replies[i].setText(text);
                replies[i].setBody({reinterpret_cast<const kj::byte*>(text.data()), text.size()});
              }
            }));
    test_node_.run();
  }
  static request_route all_partitions_route() {
    return {.merge_replies = [](const std::vector<std::string_view>& replies) {
      std::string all;
      for (auto reply : replies) all += std::string{reply} + ";";
      return all;
    }};
  }

  manual_node test_node_;
  std::map<std::uint32_t, std::vector<frame>> batches_;
  std::size_t watches_ = 0;
  std::map<std::uint64_t, recorded_outcome> outcomes_;
  std::shared_ptr<partitioned_client> client_;
  std::vector<caf::actor> actors_;
};

TEST_F(PartitionedClient, SendsOneOrderedBatchPerPartition) {
  const auto first = submit({{.partition = 2}, {.partition = 0}, {.partition = 2}});
  EXPECT_EQ(types_at(2), (std::vector<std::uint64_t>{1000, 1002}));
  EXPECT_EQ(types_at(0), (std::vector<std::uint64_t>{1001}));
  EXPECT_TRUE(batches_[1].empty()) << "partition 1 has no requests and must receive no batch";
  EXPECT_EQ(client_->pending_count(), 3u);
  reply_from(2, message::Outcome::DONE, "two");
  reply_from(0, message::Outcome::REJECTED, "no");
  ASSERT_EQ(outcomes_.size(), 3u);
  EXPECT_EQ(outcomes_.at(first).reply, "two");
  EXPECT_EQ(outcomes_.at(first + 1).kind, outcome_kind::rejected);
  EXPECT_EQ(outcomes_.at(first + 2).reply, "two");
  EXPECT_EQ(client_->pending_count(), 0u);
}

TEST_F(PartitionedClient, MatchesOutcomesThatOvertakeEachOther) {
  const auto slow = submit({{.partition = 1}, {.partition = 0}, {.partition = 1}});
  const auto slow_batch = batches_[1].back();
  const auto fast = submit({{.partition = 1}});
  reply_from(1, message::Outcome::DONE, "fast");
  batches_[1].push_back(slow_batch);
  reply_from(1, message::Outcome::DONE, "slow");
  reply_from(1, message::Outcome::DONE, "duplicate");
  const auto last = submit({{.partition = 1}});
  reply_from(1, message::Outcome::DONE, "last");

  ASSERT_EQ(outcomes_.size(), 4u);
  EXPECT_EQ(outcomes_.at(slow).reply, "slow");
  EXPECT_EQ(outcomes_.at(slow + 2).reply, "slow");
  EXPECT_EQ(outcomes_.at(fast).reply, "fast");
  EXPECT_EQ(outcomes_.at(last).reply, "last");
}

TEST_F(PartitionedClient, RejectsUnroutableRequest) {
  const auto first = submit({{.error = "why"}, {.partition = 1}});
  ASSERT_TRUE(outcomes_.contains(first));
  EXPECT_EQ(outcomes_.at(first).kind, outcome_kind::rejected);
  EXPECT_EQ(outcomes_.at(first).reason, message::Reason::MALFORMED);
  EXPECT_EQ(outcomes_.at(first).text, "why");
  EXPECT_EQ(types_at(1), (std::vector<std::uint64_t>{1001}));
}

TEST_F(PartitionedClient, MergesRepliesOfAllPartitions) {
  const auto first = submit({all_partitions_route()});
  for (const auto partition : {1u, 0u, 2u}) {
    EXPECT_TRUE(outcomes_.empty());
    reply_from(partition, message::Outcome::DONE, "from " + std::to_string(partition));
  }
  EXPECT_EQ(outcomes_.at(first).reply, "from 0;from 1;from 2;");
  EXPECT_EQ(client_->pending_count(), 0u);
}

TEST_F(PartitionedClient, ReportsUnknownWhenOnlySomePartitionsExecute) {
  const auto first = submit({all_partitions_route()});
  reply_from(0, message::Outcome::DONE, "x");
  reply_from(1, message::Outcome::REJECTED, "no space");
  reply_from(2, message::Outcome::DONE, "x");
  EXPECT_EQ(outcomes_.at(first).kind, outcome_kind::unknown);
  EXPECT_EQ(outcomes_.at(first).text, "2 of 3 partitions executed the request; things/1: no space");
}

TEST_F(PartitionedClient, ReportsRejectedWhenAllPartitionsReject) {
  const auto first = submit({all_partitions_route()});
  for (const auto partition : {0u, 1u, 2u})
    reply_from(partition, message::Outcome::REJECTED, "no space");
  EXPECT_EQ(outcomes_.at(first).kind, outcome_kind::rejected);
}

TEST_F(PartitionedClient, LimitsPendingRequestsAcrossPartitions) {
  const std::vector<request_route> five{{}, {}, {}, {.partition = 1}, all_partitions_route()};
  submit(five);
  submit(five);
  EXPECT_EQ(client_->pending_count(), 10u);
  const auto more = submit({{.partition = 2}});
  EXPECT_EQ(outcomes_.at(more).reason, message::Reason::OVERLOADED);
  reply_from(0, message::Outcome::DONE, "x");
  EXPECT_EQ(client_->pending_count(), 7u);
  submit({{.partition = 2}});
  EXPECT_EQ(types_at(2), (std::vector<std::uint64_t>{1000}));
}

// Each partition has a separate log, so an index of one partition is meaningless in another.
TEST_F(PartitionedClient, TracksMinimumReadIndexPerPartition) {
  const auto seen = [&](std::uint32_t partition) {
    opened_frame opened{batches_.at(partition).back()};
    return opened.body<message::SubmitBatch>().getMinIndex();
  };
  const auto first = submit({{.partition = 1}, {.partition = 2}});
  reply_from(1, message::Outcome::DONE, "x", 70);
  reply_from(2, message::Outcome::DONE, "x", 5);
  const auto after = outcomes_.at(first).index;
  submit_options read{.reads = {.mode = read_policy::kind::bounded, .min_index = after}};
  submit({{.partition = 0}, {.partition = 1}, {.partition = 2}}, read);
  EXPECT_EQ(seen(0), 0u) << "the client has seen no index of partition 0";
  EXPECT_EQ(seen(1), 70u);
  EXPECT_EQ(seen(2), 5u);
  read.reads.min_index = {};
  submit({{.partition = 1}}, read);
  EXPECT_EQ(seen(1), 0u) << "the caller has set no minimum index";
}

TEST_F(PartitionedClient, ResendsUnansweredRequestsAndQuiescesWhenIdle) {
  submit({{.partition = 1}});
  const auto before = batches_[1].size();
  test_node_.advance(std::chrono::seconds{2});
  EXPECT_GT(batches_[1].size(), before);
  reply_from(1, message::Outcome::DONE, "x");
  test_node_.advance(std::chrono::seconds{1});
  const auto watched = watches_;
  test_node_.advance(std::chrono::minutes{1});
  EXPECT_EQ(watches_, watched) << "an idle client must not watch the leaders";
  submit({{.partition = 1}});
  EXPECT_GT(watches_, watched);
}

// The test's submit() gives the requests the types 1000, 1001, and so on.
TEST_F(PartitionedClient, CountsEachRequestOnceWithItsLatency) {
  auto& recorder = *test_node_.node()->telemetry;
  recorder.name_type("things", 1000, "First");
  submit({all_partitions_route(), {.partition = 1}, {.error = "no partition"}});
  test_node_.advance(std::chrono::milliseconds{20});
  for (const auto partition : {2u, 1u, 1u, 0u}) reply_from(partition, message::Outcome::DONE, "x");
  submit({{.partition = 2}});
  submit(std::vector<request_route>(10));  // Exceeds `pending_max`.
  test_node_.advance(std::chrono::minutes{1});

  const auto totals = recorder.totals();
  const auto& first = totals.at({"things", "First"});
  EXPECT_EQ(first.results, (std::array<std::uint64_t, 5>{1, 0, 0, 1, 0}));
  EXPECT_EQ(first.latency.quantile(1), std::chrono::milliseconds{25});
  EXPECT_EQ(totals.at({"things", "other"}).results, (std::array<std::uint64_t, 5>{1, 1, 10, 0, 0}));
}

TEST_F(PartitionedClient, CountsPendingRequestsAsUnknownWhenTheHostDies) {
  auto& recorder = *test_node_.node()->telemetry;
  const std::vector series{recorder.series("things", "Counted"), request_series{}};
  client_->submit(
      2, [](std::size_t, message::Request::Builder) {}, [](std::size_t) { return request_route{}; },
      128, {}, series);
  test_node_.run();
  client_.reset();
  caf::anon_send_exit(actors_.back(), caf::exit_reason::kill);
  test_node_.run();
  const auto totals = recorder.totals();
  ASSERT_EQ(totals.size(), 1u) << "an internal request does not count";
  EXPECT_EQ(totals.at({"things", "Counted"}).count(request_result::unknown), 1u);
}

}  // namespace
}  // namespace understudy::test

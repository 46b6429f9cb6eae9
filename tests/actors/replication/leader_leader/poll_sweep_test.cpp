// Tests a map of counters in simulated clusters, with both patterns that have several writers.
#include "actors/replication/losses/loss_files.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"
#include "tests/actors/replication/multi_writer/crdt/polls.hpp"
#include "tests/support/soak.hpp"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

service poll_service() {
  service s{"polls"};
  s.on<merges::Vote, merges::Poll>(
      [](merges::Vote::Reader) { return std::string{"drinks"}; },
      [](record<merges::Poll>& poll, merges::Vote::Reader vote, merges::Poll::Builder reply) {
        if (vote.hasName()) merges::apply_vote(vote, poll.edit());
        reply.setTallies(poll.read().getTallies());
      });
  return s;
}

call_result<merges::Poll> cast_vote(simulated_cluster& cluster, const std::string& node,
                                    const std::string& name, std::int64_t amount,
                                    const std::string& label = "") {
  return cluster.client_at(node).call<merges::Vote, merges::Poll>([&](auto vote) {
    vote.setName(name);
    vote.setAmount(amount);
    vote.setLabel(label);
    vote.setWithdraws(amount == 0 && label.empty());
  });
}

merges::poll_value poll_at(simulated_cluster& cluster, const std::string& node) {
  const auto call = cluster.client_at(node).call<merges::Vote, merges::Poll>([](auto) {}).wait();
  EXPECT_TRUE(call.done()) << call.error_message();
  return call.done() ? merges::read_poll(call.reply()) : merges::poll_value{};
}

/// Returns the labels of the votes in the loss journals of all nodes. A removal has none.
std::vector<std::string> lost_labels(simulated_cluster& cluster) {
  std::vector<std::string> labels;
  const auto add_label = [&](const loss& item) {
    capnp::FlatArrayMessageReader body{as_words(item.body)};
    labels.emplace_back(body.getRoot<merges::Vote>().getLabel().cStr());
  };
  for (const auto& node : cluster.nodes()) {
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(node).disk()));
    EXPECT_TRUE(read_loss_files(*disk, "polls/leaders/losses", {add_label, [](auto&&) {}}));
  }
  return labels;
}

TEST(PollLosses, AreOnlyTheOverwrittenLabelsAndTheUndoneRemovals) {
  simulated_cluster cluster{leaders(3, test_seed()), poll_service};
  ASSERT_TRUE(all_lead(cluster));
  const auto vote = [&](const char* node, const char* name, int amount, const char* label = "") {
    ASSERT_TRUE(cast_vote(cluster, node, name, amount, label).wait().done());
    cluster.advance(10ms);
  };
  vote("a", "tea", 1, "black");
  vote("a", "milk", 5);
  ASSERT_TRUE(agree(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  vote("a", "tea", 0, "green");
  vote("b", "tea", 0, "white");
  vote("a", "tea", 2);
  vote("b", "tea", 3);
  for (const auto* node : {"a", "b"}) vote(node, "juice", 1);
  vote("a", "milk", 2);
  vote("b", "milk", 0);
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(merges::describe_poll(poll_at(cluster, "c")), "juice=2 milk=2 tea=6(white) ");
  cluster.advance(5s);
  EXPECT_EQ(lost_labels(cluster), (std::vector<std::string>{"green", ""}));
}

TEST(PollLosses, OmitALabelThatOutlivesItsRemovedRival) {
  simulated_cluster cluster{leaders(3, test_seed()), poll_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  for (const auto& [node, label] : {std::pair{"a", "green"}, {"b", "white"}, {"b", ""}}) {
    ASSERT_TRUE(cast_vote(cluster, node, "tea", 0, label).wait().done());
    cluster.advance(10ms);
  }
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(merges::describe_poll(poll_at(cluster, "c")), "tea=0(green) ");
  cluster.advance(5s);
  EXPECT_EQ(lost_labels(cluster), std::vector<std::string>{""}) << "only the undone removal";
}

void count_votes_under_faults(const cluster_options& options) {
  simulated_cluster cluster{options, poll_service};
  std::vector<std::pair<std::string, call_result<merges::Poll>>> votes;
  bool is_over = false;
  cluster.run_every(50ms, [&] {
    for (const auto& node : cluster.nodes()) {
      if (is_over || !cluster.node(node).running()) continue;
      const auto name = "choice" + std::to_string(votes.size() / 100);
      votes.emplace_back(name, cast_vote(cluster, node, name, 1));
    }
    return !is_over;
  });
  cluster.run_safety_phase();
  is_over = true;
  cluster.run_liveness_phase();
  std::map<std::string, std::pair<std::int64_t, std::int64_t>> done_and_sent;
  for (const auto& [name, call] : votes) {
    done_and_sent[name].first += call.done();
    ++done_and_sent[name].second;
  }
  auto counted = poll_at(cluster, "a");
  for (const auto& [name, bounds] : done_and_sent) {
    EXPECT_GE(counted[name].votes, bounds.first) << name;
    EXPECT_LE(counted[name].votes, bounds.second) << name;
  }
  EXPECT_EQ(lost_labels(cluster).size(), 0u);
}

TEST(PollSweep, EveryAcknowledgedVoteCountsAndNoneIsListedAsLost) {
  for (const auto pattern : {replication_pattern::leader_leader, replication_pattern::leaderless})
    sweep({.replication = pattern, .acknowledge = acknowledgement::quorum}, test::soak_seeds(30),
          count_votes_under_faults);
}

}  // namespace
}  // namespace understudy::leader_leader

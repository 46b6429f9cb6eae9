// Tests the rules of a replica with an empty data directory, by examples and by a random model.
#include "actors/replication/leader_follower/membership/bootstrap_poll.hpp"
#include "actors/replication/replica/admission.hpp"
#include "runtime/simulation/random_stream.hpp"
#include "tests/support/soak.hpp"

#include <gtest/gtest.h>

namespace understudy::raft::bootstrap_poll_test {
namespace {

using action = bootstrap_decision::action;
using replies = std::map<node_id, recovery_state>;

constexpr node_id a{1}, b{2}, c{3}, d{4};
const assignment first{.replicas = {a, b, c}};
/// Node d has replaced b.
const assignment moved{.replicas = {a, d, c}, .added_at = {{d, 2}}, .is_bootstrapped = true};

const recovery_state fresh{recovery_kind::fresh, 20, {}};
const recovery_state lost{recovery_kind::recovering, 20, {}};
const recovery_state lists_a{recovery_kind::member, 20, {{a, 10}, {b, 20}, {c, 30}}};
const recovery_state lists_former_disk{recovery_kind::member, 20, {{a, 9}, {b, 20}, {c, 30}}};

/// Returns the step of node a, with the disk 10, if its peers give the same replies to each poll.
action decide(const assignment& assigned, const replies& peers) {
  bootstrap_poll poll{{a, 10}};
  const auto run_poll = [&] {
    for (const auto& [peer, state] : peers) poll.on_reply(peer, poll.id(), state);
    return poll.next_step(assigned).what;
  };
  if (const auto step = run_poll(); step != action::confirm) return step;
  poll.begin_confirmation(77);
  return run_poll();
}

TEST(Bootstrap, NeedsReplyFromEveryMember) {
  EXPECT_EQ(decide(first, {}), action::wait);
  EXPECT_EQ(decide(first, {{b, fresh}}), action::wait);
  EXPECT_EQ(decide(first, {{b, fresh}, {d, fresh}}), action::wait);
  EXPECT_EQ(decide(first, {{b, fresh}, {c, fresh}}), action::create);
  EXPECT_EQ(decide({.replicas = {a}}, {}), action::create);
}

/// Compares the poll of node a with admit(). A null state stands for a silent peer.
void expect_creation_as_by_admit(const assignment& assigned, const recovery_state* of_b,
                                 const recovery_state* of_c) {
  replies peers;
  if (of_b != nullptr) peers[b] = *of_b;
  if (of_c != nullptr) peers[c] = *of_c;
  const auto has = [&](const recovery_state& state) { return of_b == &state || of_c == &state; };
  // A peer that has lost its data proves that the group has existed.
  const assignment_facts group{.has_existed = assigned.is_bootstrapped || has(lost),
                               .is_recovering = assigned.is_recovering()};
  const peer_facts facts{.have_data = has(lists_former_disk),
                         .have_answered = peers.size() == 2,
                         .are_reachable = true,
                         .are_merged = true};
  const bool starts_empty =
      admit(replica_past::none, group, facts) == replica_admission::start_empty;
  EXPECT_EQ(decide(assigned, peers) == action::create, starts_empty && assigned.recoveries == 0);
}

// The recovery of a Raft group names one directory instead (frozen.hpp).
TEST(Bootstrap, CreatesAGroupAsSeveralWritersDoExceptInARecovery) {
  const std::vector<const recovery_state*> states{nullptr, &fresh, &lost, &lists_former_disk};
  auto assigned = first;
  for (const unsigned bits : {0u, 1u, 2u, 3u}) {
    SCOPED_TRACE(bits);
    assigned.is_bootstrapped = bits >= 2;
    assigned.recoveries = bits % 2;
    for (const auto* of_b : states)
      for (const auto* of_c : states) expect_creation_as_by_admit(assigned, of_b, of_c);
  }
}

TEST(Bootstrap, InitialMemberWithSameDiskJoins) {
  EXPECT_EQ(decide(first, {{b, lists_a}}), action::join);
  EXPECT_EQ(decide(moved, {{d, lists_a}}), action::join);
}

TEST(Bootstrap, MemberWithLostDiskRecovers) {
  EXPECT_EQ(decide(first, {{b, lists_former_disk}}), action::recover);
  EXPECT_EQ(decide(first, {{b, lost}, {c, fresh}}), action::recover);
  EXPECT_EQ(decide(first, {{b, lost}}), action::wait) << "c may have created the group with a";
  EXPECT_EQ(decide(moved, {{d, lost}, {c, fresh}}), action::recover);
}

TEST(Bootstrap, ForcedRecoveryVoidsTheInitialMembers) {
  auto recovered = moved;
  recovered.recoveries = 1;
  EXPECT_EQ(decide(recovered, {{c, lists_a}}), action::recover);
}

/// Three replicas that lose their disks, on a network that delays, reorders and repeats messages.
class model {
 public:
  explicit model(std::uint64_t seed) : random_(seed) {
    for (const auto node : first.replicas) replace_disk(node);
  }

  void step() {
    const auto node = pick(first.replicas), peer = pick(first.replicas);
    if (random_.bernoulli(0.02)) return replace_disk(node);
    if (node != peer && random_.bernoulli(0.5))
      replies_.push_back({peer, node, replicas_[node].poll.id(), replicas_[peer].state});
    else if (!replies_.empty())
      deliver(random_.bernoulli(0.7) ? replies_.back() : pick(replies_));
  }

  /// Returns true if a replica votes although its former disk may have acknowledged entries.
  bool has_late_member() const {
    return std::ranges::any_of(replicas_, [](const auto& each) {
      return each.second.is_late && each.second.state.can_vote();
    });
  }
  bool has_late_disk() const {
    return std::ranges::any_of(replicas_, [](const auto& each) { return each.second.is_late; });
  }

 private:
  struct replica {
    recovery_state state{recovery_kind::fresh, 0, {}};
    bootstrap_poll poll{};
    bool is_late = false;  ///< True if the group has had a member since this disk was created.
  };
  struct reply {
    node_id from, to;
    std::uint64_t poll_id;
    recovery_state state;
  };

  template <class T>
  T pick(const std::vector<T>& choices) {
    return choices[random_.next() % choices.size()];
  }

  void replace_disk(node_id node) {
    const auto disk_id = random_.next();
    replicas_[node] = {{recovery_kind::fresh, disk_id, {}}, bootstrap_poll{{node, disk_id}}, true};
    // A group that has lost all its members cannot be told from a new one.
    if (std::ranges::none_of(replicas_, [](auto& each) { return each.second.state.can_vote(); }))
      for (auto& each : replicas_) each.second.is_late = false;
  }

  void deliver(const reply& sent) {
    auto& [state, poll, is_late] = replicas_[sent.to];
    if (state.kind != recovery_kind::fresh) return;
    poll.on_reply(sent.from, sent.poll_id, sent.state);
    const auto next = poll.next_step(first);
    if (next.what == action::confirm) poll.begin_confirmation(random_.next());
    if (next.what == action::recover) state.kind = recovery_kind::recovering;
    if (next.what == action::create || next.what == action::join) state.admit();
    state.initial_members = next.initial_members;
  }

  sim::random_stream random_;
  std::map<node_id, replica> replicas_;
  std::vector<reply> replies_;
};

TEST(BootstrapPoll, NeverCreatesAGroupBesideAMember) {
  int runs_with_late_disk = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(20'000); ++seed) {
    model group{seed};
    for (int i = 0; i < 200; ++i) {
      group.step();
      ASSERT_FALSE(group.has_late_member()) << "seed " << seed << ", step " << i;
    }
    runs_with_late_disk += group.has_late_disk();
  }
  EXPECT_GT(runs_with_late_disk, 0);
}

}  // namespace
}  // namespace understudy::raft::bootstrap_poll_test

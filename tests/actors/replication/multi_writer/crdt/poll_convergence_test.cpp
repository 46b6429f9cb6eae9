// Randomized convergence test for a map of counters. The reference model keeps every operation
// forever, and checks which other operations have observed it.
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "tests/actors/replication/multi_writer/crdt/polls.hpp"
#include "tests/actors/replication/multi_writer/crdt/random_replicas.hpp"
#include "tests/support/soak.hpp"

namespace understudy::crdt {
namespace {

const merge_plans& poll_plans() {
  static const auto plans =
      *merge_plans::from_service(service{"polls"}.kind<merges::Poll>(""), conflict_policy::newest);
  return plans;
}

enum class poll_action { vote, relabel, withdraw, reset, erase };

struct poll_operation {
  std::tuple<std::uint64_t, std::string, origin_id> order;  ///< Timestamp, node and origin.
  seen_numbers seen;
  poll_action action;
  std::string name;
  std::int64_t amount = 0;
  std::string label = {};  ///< For a vote: the label that the handler has read.

  bool removes(const std::string& tally) const {
    return action == poll_action::reset || action == poll_action::erase ||
           (action == poll_action::withdraw && name == tally);
  }
};

class random_polls : public random_replicas {
 public:
  using random_replicas::random_replicas;

 private:
  /// One name is a prefix of another, so that their cell ids could collide.
  static inline const std::vector<std::string> names{"", "tea", std::string{"tea\0\1", 5}};

  std::optional<merges::tally_value> expected_tally(const version_vector& applied,
                                                    const std::string& name) const {
    std::vector<std::pair<dot, const poll_operation*>> all;
    for (const auto& [id, each] : operations_)
      if (applied.covers(id) && (each.name == name || each.removes(name)))
        all.emplace_back(id, &each);
    std::ranges::sort(all, std::greater{}, [](const auto& each) { return each.second->order; });
    const auto is_seen_by = [&](const dot& id, const auto& is_selected) {
      return std::ranges::any_of(all, [&](const auto& other) {
        return had_seen(other.second->seen, id) && is_selected(*other.second);
      });
    };
    std::optional<std::string> written_label, read_label;
    std::optional<std::int64_t> base;
    std::int64_t votes = 0;
    for (const auto& [id, each] : all) {
      if (each->name != name || each->action == poll_action::withdraw ||
          each->action == poll_action::erase ||
          is_seen_by(id, [&](auto& by) { return by.removes(name); }))
        continue;
      const bool is_vote = each->action == poll_action::vote;
      if (is_vote) votes += each->amount;
      if (each->action == poll_action::reset && !base) base = each->amount;
      auto& label = is_vote ? read_label : written_label;
      if (!label &&
          !is_seen_by(id, [&](auto& by) { return is_vote || by.action != poll_action::vote; }))
        label = each->label;
    }
    if (!written_label && !read_label) return std::nullopt;
    return merges::tally_value{base.value_or(0) + votes,
                               written_label ? *written_label : *read_label};
  }

  void write(replica& at) override {
    if (!model_is_exact(at)) return;
    const auto timestamp = next_timestamp(at);
    const auto dice = below(16);
    poll_operation next{{timestamp.value, at.name, at.origin},
                        seen_by(at),
                        dice < 12   ? (dice < 9 ? poll_action::vote : poll_action::relabel)
                        : dice < 14 ? poll_action::withdraw
                        : dice < 15 ? poll_action::reset
                                    : poll_action::erase,
                        names[below(names.size())],
                        below(4) == 0 ? -3 : 1 + static_cast<std::int64_t>(below(9)),
                        "label" + std::to_string(operations_.size())};
    request_view view{at.records, 0, {}, poll_plans()};
    record<merges::Poll> poll{view, "p"};
    perform(next, poll);
    poll.flush();
    if (!view.has_changes()) return;
    const auto id = next_id(at);
    const auto changes = view.changes(id);
    if (next.action == poll_action::vote) {
      EXPECT_THAT(effects_of(changes.front()), testing::IsEmpty())
          << "a vote is never a lost write";
    }
    operations_.emplace(id, next);
    commit(at, {id, timestamp, at.name, at.records.applied(), changes, {}});
    if (next.action == poll_action::vote) expect_compacted_tally(at, id);
  }

  static void perform(poll_operation& next, record<merges::Poll>& poll) {
    auto tallies = merges::read_poll(poll.read());
    switch (next.action) {
      case poll_action::erase: return poll.erase();
      case poll_action::reset:
        return merges::write_poll({{next.name, {next.amount, next.label}}}, poll.reset());
      case poll_action::withdraw: tallies.erase(next.name); break;
      case poll_action::relabel: tallies[next.name].label = next.label; break;
      case poll_action::vote:
        tallies[next.name].votes += next.amount;
        next.label = tallies[next.name].label;
    }
    merges::write_poll(tallies, poll.edit());
  }

  /// Expects at most one stable contribution per node in the counter that `vote` has incremented.
  static void expect_compacted_tally(const replica& at, const dot& vote) {
    auto stable = at.stable;
    stable.advance_to(vote);
    if (!stable.covers(at.records.applied())) return;
    const auto cells = at.records.cells_of("p");
    const auto is_vote = [&](const auto& each) { return at.records.info_of(each.tag).id == vote; };
    for (const auto& each : cells.items())
      if (std::ranges::any_of(each.contributions, is_vote)) {
        EXPECT_LE(each.contributions.size(), 4u + 1) << "there are at most four nodes";
      }
  }

  bool model_is_exact(const replica& one) const {
    return std::ranges::none_of(operations_, [&](const auto& each) {
      return each.second.removes(each.second.name) && one.records.applied().covers(each.first) &&
             missed_stable_entry(each.first, each.second.seen);
    });
  }

  void expect_matches_model(const replica& one) override {
    if (!model_is_exact(one)) return;
    merges::poll_value expected;
    for (const auto& name : names)
      if (const auto tally = expected_tally(one.records.applied(), name)) expected[name] = *tally;
    request_view view{one.records, 0, {}, poll_plans()};
    record<merges::Poll> poll{view, "p"};
    EXPECT_EQ(merges::describe_poll(merges::read_poll(poll.read())),
              merges::describe_poll(expected))
        << one.name;
    // The record has its shared cell. A tally has its entry, a fallback and its counter.
    EXPECT_LE(one.records.cells_of("p").items().size(), 1 + 3 * expected.size())
        << "a removed tally leaves nothing behind";
  }

  std::map<dot, poll_operation> operations_;
};

TEST(PollConvergence, ARemovalCancelsExactlyTheVotesThatItHasSeen) {
  std::size_t snapshots = 0;
  for (std::uint64_t seed = 0; seed < test::soak_seeds(1000) && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    random_polls replicas{seed};
    replicas.run();
    snapshots += replicas.snapshots;
  }
  EXPECT_GT(snapshots, 0u);
}

}  // namespace
}  // namespace understudy::crdt

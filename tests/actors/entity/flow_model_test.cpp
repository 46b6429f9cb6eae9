// Checks the four promises of a flow (docs/write/flows.md) for random plans, outcomes, timers,
// cancellations, releases and rollbacks, and then for single cases that a reader can follow.
#include "tests/actors/entity/flow_world.hpp"
#include "tests/support/soak.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>

#include <random>

namespace flows::scripted {
namespace {

class model_run {
 public:
  explicit model_run(unsigned seed) : random_(seed) {
    for (unsigned depth = 0; depth < 2; ++depth) draw_plans(depth);
    if (one_in(4)) shop_.bounds.message_bytes = 512;  // Most functions then need a continuation.
    switch_version();
    shop_.start();
    for (auto count = draw(200); count > 0; --count) draw_event();
    if (one_in(2)) let_time_pass();
    end_by_operator();
    for (const auto& [key, lines] : shop_.logs) check_flow(key);
    for (const auto part : {section::request, section::ticket, section::awaited, section::aside,
                            section::timer, section::procedure, section::sent})
      EXPECT_THAT(shop_.names(part), testing::IsEmpty()) << static_cast<int>(part);
  }
  std::string ending() { return shop_.logs["p"].back(); }
  std::string story() {
    return testing::PrintToString(shop_.logs) + testing::PrintToString(shop_.acted);
  }

 private:
  unsigned draw(std::size_t count) { return static_cast<unsigned>(random_() % count); }
  bool one_in(unsigned count) { return draw(count) == 0; }
  std::ptrdiff_t count(const std::string& key, const std::string& line) {
    return shop_.logs.contains(key) ? std::ranges::count(shop_.logs[key], line) : 0;
  }
  bool has_ended(const std::string& key) {
    return count(key, "done") + count(key, "failed") + count(key, "abandoned") > 0;
  }
  static const step_script& script(const std::string& key, const std::string& step) {
    return scripts[key.size() - 1].steps[std::stoul(step)];
  }
  std::vector<std::string> logged(const std::string& key, const std::string& verb) {
    std::vector<std::string> steps;
    for (const auto& line : shop_.logs.at(key))
      if (line.starts_with(verb + " ")) steps.push_back(line.substr(verb.size() + 1));
    return steps;
  }

  void draw_plans(unsigned depth) {
    for (auto& each : scripts[depth].steps) {
      each = {static_cast<work>(one_in(3) ? draw(8) : draw(2)), !one_in(4), one_in(3), one_in(7),
              static_cast<reaction>(draw(5))};
      each.has_undo &= !each.is_final;
      if (each.does == work::child && depth > 0) each.does = work::charge;
    }
    for (auto& order : versions_[depth]) {
      for (unsigned i = 0; i < step_count - 2 * depth; ++i)
        if (i == 0 || !one_in(5)) order.push_back(i);
      if (one_in(2)) std::swap(order.front(), order[draw(order.size())]);
    }
  }

  /// Records the steps that the running version lacks for each flow that it has seen.
  void note_missing_steps() {
    for (const auto& [key, lines] : shop_.logs) {
      if (ended_.contains(key)) continue;
      for (unsigned i = 0; i < step_count; ++i)
        if (std::ranges::count(scripts[key.size() - 1].order, i) == 0) missing_[key].insert(i);
      if (has_ended(key)) ended_.insert(key);
    }
  }

  void switch_version() {
    note_missing_steps();
    const auto version = draw(3);
    for (unsigned depth = 0; depth < 2; ++depth) scripts[depth].order = versions_[depth][version];
    shop_.release();
  }

  void draw_event() {
    const auto key = std::next(shop_.logs.begin(), draw(shop_.logs.size()))->first;
    switch (one_in(rarity_) ? 6 + draw(7) : draw(6)) {
      case 0:
      case 1: shop_.deliver(); break;
      case 2: shop_.fire(one_in(2) ? section::procedure : section::timer); break;
      case 3:
        shop_.run_effect(one_in(rarity_ / 4) ? static_cast<attempt>(draw(5)) : attempt::done,
                         events_++);
        break;
      case 4: shop_.signal(key, draw(step_count)); break;
      case 5:
        if (one_in(4)) shop_.call<Release>({"desk", one_in(2) ? "a" : "b"});
        break;
      case 6:
      case 7: switch_version(); break;
      case 8: shop_.pass_an_hour(); break;
      case 9: shop_.resolve_dead_letter(one_in(2)); break;
      case 10: shop_.cancel_as_client(); break;
      case 11: one_in(4) ? abandon(key) : void(shop_.fail(key)); break;
      default:
        if (!shop_.call<Stop>({world::type_of(key), key}).empty()) break;
        for (const auto& step : logged(key, "run"))
          EXPECT_FALSE(script(key, step).is_final) << "a final step was cancelled";
    }
  }

  /// Once the abandonment of the parent has arrived, no child runs a step.
  void abandon(const std::string& key) {
    if (!shop_.fail(key, /*abandons=*/true).empty() || key != "p" || has_ended(key) || one_in(2))
      return;
    shop_.settle(/*is_bank_up=*/false);
    for (const auto& name : shop_.names(section::summary)) {
      const us::entities::stored_record<us::message::EntitySummary> summary{
          shop_.hidden.get(section::summary, name)};
      EXPECT_TRUE(summary->getFlow().getPhase() != us::message::Flow::Phase::RUNNING ||
                  summary->getFlow().getDue() == us::message::Flow::Function::FINISHED)
          << name << " continues";
    }
  }

  /// Promise 3: once everything else has responded, only a dead letter or a missing step holds a
  /// flow.
  void let_time_pass() {
    for (int round = 0; round < 40 && !has_ended("p"); ++round) {
      shop_.settle();
      for (const auto* each : {"a", "b"}) shop_.call<Release>({"desk", each});
      for (const auto& [key, lines] : shop_.logs)
        for (unsigned i = 0; i < step_count; ++i) shop_.signal(key, i);
      if (round % 2 == 1) shop_.pass_an_hour();
      if (!shop_.names(section::dead).empty()) return;
    }
    for (const auto& [key, lines] : shop_.logs)
      if (shop_.call<Due>({world::type_of(key), key}).find("lacks") != std::string::npos)
        return;
      else
        shop_.logs[key].pop_back();
    EXPECT_TRUE(has_ended("p")) << "the flow waits without a reason";
  }

  /// Promise 4: no release is needed.
  void end_by_operator() {
    for (int round = 0; round < 12; ++round) {
      for (const auto& [key, lines] : shop_.logs)
        if (!has_ended(key)) shop_.fail(key, /*abandons=*/round > 2);
      do shop_.settle();
      while (shop_.resolve_dead_letter(/*discards=*/true));
    }
    note_missing_steps();
  }

  bool has_acted(const std::string& key, const std::string& step) {
    switch (script(key, step).does) {
      case work::charge: return shop_.acted[key].contains("charge " + step);
      case work::child: return count(key + step, "done") + count(key + step, "abandoned") > 0;
      case work::signal: return count(key, "signal " + step) > 0;
      default: return script(key, step).does != work::fan_out || count(key, "done") > 0;
    }
  }

  bool is_irrevocable(const std::string& key, const std::string& step) {
    if (!has_acted(key, step) ||
        (script(key, step).has_undo && count(key + step, "abandoned") == 0))
      return false;
    return script(key, step).is_final ||
           (script(key, step).does == work::child &&
            std::ranges::any_of(logged(key + step, "run"), [&](const auto& each) {
              return is_irrevocable(key + step, each);
            }));
  }

  /// Promises 1 and 2.
  void check_flow(const std::string& key) {
    SCOPED_TRACE(key);
    const auto runs = logged(key, "run");
    const auto undos = logged(key, "undo");
    const bool is_done = count(key, "done") > 0;
    ASSERT_EQ(count(key, "done") + count(key, "failed") + count(key, "abandoned"), 1);
    EXPECT_EQ(shop_.discarded_reports[key], count(key, "abandoned"));
    for (unsigned i = 0; i < step_count; ++i) {
      const auto times = count(key, fmt::format("run {}", i));
      EXPECT_TRUE(times == 1 || (times == 0 && (!is_done || missing_[key].contains(i)))) << i;
      EXPECT_TRUE(times == 1 || !shop_.acted[key].contains(fmt::format("charge {}", i))) << i;
    }
    auto undo = undos.begin();
    bool is_before_final = false;
    for (auto step = runs.rbegin(); step != runs.rend(); ++step) {
      const bool has_undo_run = undo != undos.end() && *undo == *step;
      undo += has_undo_run;
      is_before_final |= is_irrevocable(key, *step);
      EXPECT_FALSE(has_undo_run && (is_done || is_before_final || count(key + *step, "failed") > 0))
          << *step;
      EXPECT_TRUE(!is_done || has_acted(key, *step)) << *step << " has not succeeded";
      if (is_done || !has_acted(key, *step) ||
          !(script(key, *step).has_undo || is_irrevocable(key, *step)))
        continue;
      EXPECT_TRUE(shop_.acted[key].contains("refund " + *step) || count(key, "left " + *step) > 0)
          << "the refund of " << *step << " is lost";
    }
    EXPECT_EQ(undo, undos.end()) << "an undo is repeated or out of order";
  }

  std::mt19937 random_;
  const unsigned rarity_ = 4u << draw(5);  ///< The number of events for each disturbance.
  std::size_t events_ = 0;
  world shop_;
  std::array<std::array<std::vector<unsigned>, 3>, 2> versions_;
  std::map<std::string, std::set<unsigned>> missing_;
  std::set<std::string> ended_;
};

TEST(FlowModel, KeepsTheFourPromises) {
  std::map<std::string, int> endings;
  for (unsigned seed = 0; seed < us::test::soak_seeds(20'000); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    model_run run{seed};
    ASSERT_FALSE(HasFailure()) << run.story();
    ++endings[run.ending()];
  }
  for (const auto* each : {"done", "failed", "abandoned"}) EXPECT_GT(endings[each], 100) << each;
}

// -- Single cases

class Flow : public testing::Test {
 protected:
  static constexpr step_script ship{.has_undo = false, .is_final = true};

  void start(const std::vector<step_script>& parent, const std::vector<step_script>& child = {}) {
    scripts = {};
    for (unsigned depth = 0; depth < 2; ++depth)
      for (unsigned i = 0; const auto& each : depth == 0 ? parent : child) {
        scripts[depth].steps[i] = each;
        scripts[depth].order.push_back(i++);
      }
    shop_.release();
    shop_.start();
  }
  void release(std::vector<unsigned> order) {
    scripts[0].order = std::move(order);
    shop_.release();
  }
  /// Returns the log of a flow after its start, once everything has settled.
  std::string story(const char* key = "p") {
    shop_.settle();
    return fmt::format("{}", fmt::join(shop_.logs[key].begin() + 1, shop_.logs[key].end(), ", "));
  }
  std::string first_dead_letter() {
    return stored_message(shop_.hidden.get(section::dead, shop_.names(section::dead).at(0)))
        ->getFailure();
  }

  world shop_;
};

TEST_F(Flow, RefundsAChargeThatIsRejectedAfterAnInterruptedAttempt) {
  start({{}, ship});
  shop_.run_effect(attempt::crash);
  shop_.run_effect(attempt::rejected);
  EXPECT_EQ(story(), "run 0, undo 0, failed");
}

TEST_F(Flow, FailsAlthoughTheAnswersHandlerSendsAMail) {
  start({{.reacts = reaction::mail}, ship});
  shop_.run_effect(attempt::rejected);
  EXPECT_EQ(story(), "run 0, undo 0, failed");
  EXPECT_TRUE(shop_.acted["p"].contains("mail 0"));
}

TEST_F(Flow, StartsItsUndoAlthoughThatMailNeverLeaves) {
  start({{.reacts = reaction::mail}});
  shop_.run_effect(attempt::rejected);
  shop_.deliver();
  shop_.pass_an_hour();
  shop_.settle(/*is_bank_up=*/false);
  EXPECT_EQ(shop_.logs["p"].back(), "undo 0");
}

TEST_F(Flow, WaitsForTheUndosOfAChildThatRepliesEarly) {
  start({{}, {work::child}}, {{}, {work::signal}});
  shop_.settle();
  shop_.call<Stop>({"child", "p1"}, [](auto stop) { stop.setName("and reply"); });
  shop_.settle(/*is_bank_up=*/false);
  EXPECT_EQ(shop_.logs["p"].back(), "run 1");
  EXPECT_EQ(story(), "run 0, run 1, undo 0, failed");
}

TEST_F(Flow, IsFailedByAnOperatorBehindAMessageOfAnotherVersion) {
  start({{}, {work::signal}});
  shop_.settle();
  shop_.hidden.send("shop", 0, [](auto sent) {
    us::entities::set_address(sent.initReceiver(), {"shop", "parent"}, "p");
  });
  shop_.cancel_as_client();
  EXPECT_EQ(story(), "run 0, run 1, undo 1");
  EXPECT_EQ(shop_.fail("p"), "");
  EXPECT_EQ(story(), "run 0, run 1, undo 1, undo 0, failed");
  EXPECT_EQ(shop_.names(section::dead).size(), 1u);
}

TEST_F(Flow, RetriesOnlyWhileTheStepRuns) {
  start({{.reacts = reaction::retry}, {.reacts = reaction::retry}});
  for (const auto how : {attempt::rejected, attempt::done}) {
    shop_.run_effect(how);
    shop_.deliver();
  }
  shop_.cancel_as_client();
  EXPECT_EQ(story(), "run 0, run 1, undo 1, undo 0, failed");
  EXPECT_FALSE(shop_.acted["p"].contains("charge 1"));
}

TEST_F(Flow, FailsTheStepWhoseFunctionRejects) {
  start({{}, {work::rejection}});
  EXPECT_EQ(story(), "run 0, undo 0, failed");
}

TEST_F(Flow, ContinuesWithTheReplayOfARepairedFunction) {
  start({{}, {work::bug}});
  EXPECT_EQ(story(), "run 0");
  scripts[0].steps[1].does = work::local;
  shop_.resolve_dead_letter(/*discards=*/false);
  EXPECT_EQ(story(), "run 0, run 1, done");
}

TEST_F(Flow, CancelsItsChildAtATimeout) {
  start({{}, {.does = work::child, .has_timeout = true}}, {{}, {work::desk}, ship});
  shop_.settle();
  shop_.pass_an_hour();
  EXPECT_EQ(story(), "run 0, run 1, undo 0, failed");
  EXPECT_EQ(shop_.call<Release>({"desk", "a"}), "") << "the late reply is dropped";
  EXPECT_EQ(story("p1"), "run 0, run 1, undo 1, undo 0, failed");
}

TEST_F(Flow, ContinuesIfItsChildRefusesTheCancellation) {
  start({{work::local}, {.does = work::child, .has_timeout = true}, {work::signal}}, {ship});
  shop_.settle(/*is_bank_up=*/false);
  EXPECT_EQ(shop_.cancel_as_client(), "");
  EXPECT_EQ(story(), "run 0, run 1, run 2");
  EXPECT_THAT(shop_.cancel_as_client(), testing::HasSubstr("final step"));
}

TEST_F(Flow, IsAbandonedIfAnOperatorGivesUpItsFinalStep) {
  start({{work::local}, ship});
  EXPECT_THAT(shop_.fail("p"), testing::HasSubstr("--abandon"));
  EXPECT_EQ(shop_.fail("p", /*abandons=*/true), "");
  EXPECT_EQ(story(), "run 0, run 1, left 0, left 1, abandoned");
}

TEST_F(Flow, IsAbandonedWithAChildThatHasRefusedTheCancellation) {
  start({{work::local}, {work::child}}, {ship});
  shop_.fail("p");
  shop_.settle(/*is_bank_up=*/false);
  EXPECT_EQ(shop_.fail("p", /*abandons=*/true), "");
  EXPECT_EQ(story(), "run 0, run 1, left 0, left 1, abandoned");
  EXPECT_EQ(story("p1"), "run 0, left 0, abandoned");
  EXPECT_FALSE(shop_.acted["p1"].contains("charge 0"));
  for (const bool has_letter : {true, true, false}) {
    EXPECT_EQ(shop_.resolve_dead_letter(/*discards=*/true), has_letter);
    shop_.settle();
  }
}

TEST_F(Flow, LetsARunningChildUndoItselfAtTheFirstAbandonment) {
  start({{work::child}}, {{}, {work::signal}});
  shop_.settle();
  shop_.fail("p", /*abandons=*/true);
  EXPECT_EQ(story("p0"), "run 0, run 1, undo 1, undo 0, failed");
  EXPECT_EQ(story(), "run 0, failed");
}

TEST_F(Flow, AbandonsAChildThatWaitsForAnotherVersion) {
  start({{work::child}}, {{work::charge}, ship});
  shop_.deliver();
  scripts[1].order = {1};
  shop_.release();
  shop_.settle();
  shop_.fail("p", /*abandons=*/true);
  EXPECT_EQ(story("p0"), "run 0, left 0, abandoned");
}

TEST_F(Flow, IsNamedInTheLetterOfAnAbandonedChildWhoseWorkItUndoes) {
  start({{work::child}}, {{work::local}, {work::rejection}});
  shop_.settle(/*is_bank_up=*/false);
  shop_.run_effect(attempt::rejected);
  shop_.settle();
  ASSERT_TRUE(shop_.resolve_dead_letter(/*discards=*/true));
  EXPECT_EQ(story("p0"), "run 0, undo 0, left 0, abandoned");
  EXPECT_EQ(story(), "run 0, undo 0, failed");
  EXPECT_THAT(first_dead_letter(), testing::HasSubstr("parent[p] may undo the same work"));
}

TEST_F(Flow, WarnsThatAbandoningAMissingStepCanGiveUpAllSteps) {
  start({{work::local}, {work::local}, {work::child}}, {ship});
  release({0, 2});
  EXPECT_EQ(story("p2"), "run 0, done");
  EXPECT_THAT(shop_.fail("p"), testing::ContainsRegex("upgrade again.*--abandon.*ALL earlier"));
  EXPECT_EQ(shop_.fail("p", /*abandons=*/true), "");
  EXPECT_EQ(story(), "run 0, run 1, run 2, left 0, left 1, left 2, abandoned");
  EXPECT_THAT(first_dead_letter(), testing::HasSubstr("0, 1, 2; settle these steps by hand"));
}

TEST_F(Flow, RetriesARefundAlthoughItsUndoCallsNext) {
  start({{.does = work::local, .reacts = reaction::retry}, {work::rejection}});
  shop_.run_effect(attempt::rejected);
  EXPECT_EQ(story(), "run 0, undo 0");
  shop_.pass_an_hour();
  EXPECT_EQ(story(), "run 0, undo 0, failed");
  EXPECT_TRUE(shop_.acted["p"].contains("refund 0"));
}

TEST_F(Flow, TellsTheOperatorIfItsFinalStepEndsInDoubt) {
  start({{work::local}, ship});
  shop_.run_effect(attempt::lost);
  shop_.run_effect(attempt::rejected);
  EXPECT_EQ(story(), "run 0, run 1, left 0, left 1, abandoned");
  shop_.resolve_dead_letter(/*discards=*/false);
  EXPECT_EQ(shop_.names(section::dead).size(), 1u);
}

TEST_F(Flow, WaitsForEveryMessageOfAFanOut) {
  start({{work::fan_out}});
  shop_.settle();
  shop_.call<Release>({"desk", "a"});
  EXPECT_EQ(story(), "run 0");
  shop_.call<Release>({"desk", "b"});
  EXPECT_EQ(story(), "run 0, done");
}

TEST_F(Flow, RunsAStepThatAReleaseHasMovedBehindIt) {
  start({{work::signal}, {}, ship});
  release({3, 1, 0, 2});
  shop_.signal("p", 0);
  EXPECT_EQ(story(), "run 0, signal 0, run 1, run 2, done");
}

TEST_F(Flow, WaitsAloneAndInOrderForAVersionWithItsStep) {
  start({{}, {work::local}});
  release({2, 1});
  shop_.start("q");
  EXPECT_EQ(story("q"), "run 2, run 1, done");
  EXPECT_EQ(story(), "run 0");
  release({0, 1});
  shop_.hidden.send("shop", 0, [](auto sent) {
    us::entities::set_address(sent.initReceiver(), {"shop", "parent"}, "p");
    sent.setType(capnp::typeId<Due>());
    sent.setBody(us::data_of(us::entities::serialize<Due>([](auto note) { note.setId("later"); })));
  });
  EXPECT_EQ(story(), "run 0, run 1, done, later");
}

TEST_F(Flow, FinishesAlthoughARollbackLacksOneOfItsCompletedSteps) {
  shop_.bounds.message_bytes = 512;  // finished() then needs a continuation.
  start({{}, {}, {}});
  const auto is_finishing = [&] {
    const us::entities::stored_record<us::message::EntitySummary> summary{
        shop_.hidden.get(section::summary, shop_.names(section::summary).at(0))};
    return summary->getFlow().getDue() == us::message::Flow::Function::FINISHED;
  };
  while (!is_finishing()) ASSERT_TRUE(shop_.deliver() || shop_.run_effect(attempt::done));
  release({0, 1});
  EXPECT_EQ(story(), "run 0, run 1, run 2, done");
}

TEST_F(Flow, WaitsForAVersionWithItsUndo) {
  start({{}, {.does = work::signal, .has_undo = false}});
  shop_.settle();
  for (const bool has_undo : {false, true}) {
    scripts[0].steps[0].has_undo = has_undo;
    shop_.release();
    if (!has_undo) shop_.cancel_as_client();
    EXPECT_EQ(story(), has_undo ? "run 0, run 1, undo 0, failed" : "run 0, run 1");
  }
}

TEST_F(Flow, RepeatsAnEffectUnderItsIdAfterARestore) {
  start({{work::signal}, {}});
  const auto backup = shop_.records.records;
  std::set<std::string> ids;
  for (int i = 0; i < 2; ++i) {
    shop_.records.records = backup;
    shop_.pass_an_hour();
    shop_.signal("p", 0);
    ASSERT_TRUE(shop_.run_effect(attempt::crash));
    ids.insert(shop_.last_effect_id);
  }
  EXPECT_EQ(ids.size(), 1u);
}

}  // namespace
}  // namespace flows::scripted

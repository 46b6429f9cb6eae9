// Unit tests of the linearizability checker with the register model, the key-value model and a
// custom model, on hand-written, recorded and large random histories.
#include "runtime/simulation/checkers/history/history_file.hpp"
#include "runtime/simulation/checkers/linearizability.hpp"
#include "tests/runtime/simulation/checkers/random_history.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <sstream>

namespace understudy::checkers::test {
namespace {

using testing::HasSubstr;

/// Builds a history of operations on the key "x" in JSON lines format, and checks the history.
class script {
 public:
  explicit script(object_model model) : model_(model) {}
  script& line(int process, const std::string& type, const std::string& f,
               const std::string& value) {
    text_ += "{\"process\":" + std::to_string(process) + ",\"type\":\"" + type + "\",\"f\":\"" + f +
             "\",\"key\":\"x\",\"value\":" + value + "}\n";
    return *this;
  }
  // Adds an invocation and, directly afterwards, the successful completion.
  script& completed(int process, const std::string& f, const std::string& value) {
    return line(process, "invoke", f, value).line(process, "ok", f, value);
  }
  linearizability_result check() const {
    std::istringstream in{text_};
    auto h = read_history(in, "script", model_);
    return h ? check_linearizable(*h, model_)
             : linearizability_result{verdict::undecided, "", h.error().text, {}};
  }
  bool is_linearizable() const { return check().verdict == verdict::linearizable; }

 private:
  object_model model_;
  std::string text_;
};

script register_script() {
  return script{object_model::cas_register};
}
script kv_script() {
  return script{object_model::key_value};
}

TEST(Register, IsInitiallyNull) {
  EXPECT_TRUE(register_script().completed(0, "read", "null").is_linearizable());
  EXPECT_FALSE(register_script().completed(0, "read", "0").is_linearizable());
  EXPECT_TRUE(register_script()
                  .completed(0, "cas", "[null,1]")
                  .completed(0, "read", "1")
                  .is_linearizable());
}

TEST(Register, ReadsTheLastWrite) {
  EXPECT_TRUE(
      register_script().completed(0, "write", "1").completed(1, "read", "1").is_linearizable());
  EXPECT_FALSE(
      register_script().completed(0, "write", "1").completed(1, "read", "null").is_linearizable());
  EXPECT_FALSE(
      register_script().completed(0, "write", "1").completed(1, "read", "\"1\"").is_linearizable());
  EXPECT_TRUE(
      register_script().completed(0, "write", "1").completed(1, "read", "1.0").is_linearizable());
}

TEST(Register, ConcurrentReadsSeeOldOrNewButNotNewThenOld) {
  auto h = register_script().completed(0, "write", "1").line(0, "invoke", "write", "2");
  EXPECT_TRUE(script{h}.completed(1, "read", "1").completed(2, "read", "2").is_linearizable());
  EXPECT_FALSE(script{h}.completed(1, "read", "2").completed(2, "read", "1").is_linearizable());
}

TEST(Register, FailedCasObservesTheValue) {
  auto h = register_script().completed(0, "write", "1").line(0, "invoke", "cas", "[1,2]");
  EXPECT_FALSE(script{h}.line(0, "fail", "cas", "[1,2]").is_linearizable());
  auto other = register_script().completed(0, "write", "1").line(0, "invoke", "cas", "[2,3]");
  EXPECT_TRUE(
      script{other}.line(0, "fail", "cas", "[2,3]").completed(0, "read", "1").is_linearizable());
  EXPECT_FALSE(script{other}.line(0, "ok", "cas", "[2,3]").is_linearizable());
}

TEST(Register, OpenWriteMayTakeEffectLateOrNever) {
  auto h = register_script()
               .completed(0, "write", "1")
               .line(1, "invoke", "write", "2")
               .line(1, "info", "write", "2");
  EXPECT_TRUE(script{h}.completed(0, "read", "1").completed(0, "read", "1").is_linearizable());
  EXPECT_TRUE(script{h}.completed(0, "read", "1").completed(1, "read", "2").is_linearizable());
  EXPECT_FALSE(script{h}.completed(0, "read", "2").completed(1, "read", "1").is_linearizable());
}

TEST(Register, FailedWriteHasNoEffect) {
  auto h = register_script().line(1, "invoke", "write", "2").line(1, "fail", "write", "2");
  EXPECT_TRUE(script{h}.completed(0, "read", "null").is_linearizable());
  EXPECT_FALSE(script{h}.completed(0, "read", "2").is_linearizable());
}

TEST(KeyValue, AbsentKeyReadsAsNullOrEmpty) {
  EXPECT_TRUE(
      kv_script().completed(0, "get", "null").completed(0, "get", "\"\"").is_linearizable());
  EXPECT_FALSE(
      kv_script().completed(0, "put", "\"\"").completed(0, "get", "null").is_linearizable());
  EXPECT_TRUE(kv_script()
                  .completed(0, "put", "\"a\"")
                  .completed(0, "put", "null")
                  .completed(0, "get", "null")
                  .is_linearizable());
}

TEST(KeyValue, AppendExtendsTheCurrentValue) {
  EXPECT_TRUE(kv_script()
                  .completed(0, "append", "\"a\"")
                  .completed(0, "append", "7")
                  .completed(0, "get", "\"a7\"")
                  .is_linearizable());
  EXPECT_FALSE(kv_script()
                   .completed(0, "append", "\"a\"")
                   .completed(0, "append", "\"b\"")
                   .completed(0, "get", "\"ba\"")
                   .is_linearizable());
  EXPECT_TRUE(kv_script()
                  .completed(0, "append", "\"a\"")
                  .completed(0, "put", "5")
                  .completed(0, "get", "5")
                  .is_linearizable());
}

TEST(Explanation, NamesTheKeyAndTheShortestViolatingPrefix) {
  auto h = register_script()
               .completed(0, "write", "1")
               .completed(1, "read", "1")
               .completed(1, "read", "7");
  const auto checked = h.completed(0, "read", "8").check();
  EXPECT_EQ(checked.key, "x");
  EXPECT_THAT(checked.explanation, HasSubstr("key \"x\": no sequential order of the operations"));
  EXPECT_THAT(checked.explanation, HasSubstr("process 1, lines 3-4: read() -> 1\n"));
  EXPECT_THAT(checked.explanation, HasSubstr("process 1, lines 5-6: read() -> 7\n"));
  EXPECT_THAT(checked.explanation, testing::Not(HasSubstr("lines 7-8")));
}

TEST(Limits, ReachingALimitGivesUndecided) {
  const auto h = random_history({.clients = 10, .operations = 400}, 1);
  search_limits limits;
  limits.should_stop = [] { return true; };
  const auto checked = check_linearizable(h, register_model{}, limits);
  EXPECT_TRUE(checked.verdict == verdict::linearizable || checked.verdict == verdict::undecided);
  // 24 concurrent puts and a get of a value that no put wrote. The generic search must try every
  // order.
  history hard;
  for (int process = 0; process < 24; ++process)
    hard.invoke({.process = process,
                 .f = "put",
                 .key = "",
                 .input = std::to_string(process),
                 .expected = {}});
  for (int process = 0; process < 24; ++process)
    hard.complete(static_cast<history::index>(process), {});
  const auto read =
      hard.invoke({.process = 99, .f = "get", .key = "", .input = {}, .expected = {}});
  hard.complete(read, {operation_outcome::done, "none of them", 0, 0});
  search_limits small;
  small.memory_bytes = 1u << 20;
  const auto undecided = check_linearizable(hard, kv_model{}, small);
  EXPECT_EQ(undecided.verdict, verdict::undecided);
  EXPECT_EQ(undecided.explanation, "the only key: undecided: memory limit reached\n");
  EXPECT_EQ(check_linearizable(hard, object_model::key_value, small).verdict,
            verdict::not_linearizable);
}

/// A custom model: a counter that returns the new value after each addition.
struct counter_model {
  using state = std::int64_t;
  state initial() const { return 0; }
  std::optional<state> step(state now, const operation& op) const {
    const auto next = now + std::get<std::int64_t>(op.input);
    const bool agrees = op.outcome == operation_outcome::open || op.output == history_value{next};
    return agrees ? std::optional{next} : std::nullopt;
  }
  std::size_t hash(state s) const { return static_cast<std::size_t>(s); }
};

TEST(UserModel, IsCheckedLikeABuiltInModel) {
  history h;
  const auto add = [&](std::int64_t process) {
    return h.invoke(
        {.process = process, .f = "add", .key = "hits", .input = std::int64_t{1}, .expected = {}});
  };
  const auto a = add(1);
  const auto b = add(2);
  h.complete(a, {operation_outcome::done, std::int64_t{2}, 0, 0});
  h.complete(b, {operation_outcome::done, std::int64_t{1}, 0, 0});
  EXPECT_EQ(check_linearizable(h, counter_model{}).verdict, verdict::linearizable);
  h.complete(add(1), {operation_outcome::done, std::int64_t{2}, 0, 0});
  const auto checked = check_linearizable(h, counter_model{});
  EXPECT_EQ(checked.verdict, verdict::not_linearizable);
  EXPECT_THAT(checked.explanation, HasSubstr("process 1: add(1) -> 2"));
}

TEST(RecordedHistories, PorcupineHistoriesGetTheExpectedVerdicts) {
  const std::string folder =
      std::string{std::getenv("UNDERSTUDY_SOURCE_DIR")} + "/tests/data/porcupine-kv/";
  for (const std::string name : {"c01-ok", "c01-bad", "c10-ok", "c10-bad", "c50-ok", "c50-bad"}) {
    std::ifstream in{folder + name + ".txt"};
    const auto h = read_history(in, name, object_model::key_value, history_format::porcupine);
    ASSERT_TRUE(h) << h.error().text;
    EXPECT_EQ(check_linearizable(*h, object_model::key_value).verdict,
              name.ends_with("ok") ? verdict::linearizable : verdict::not_linearizable)
        << name;
  }
}

TEST(LargeHistories, DecidesFiftyClientsOnOneRegister) {
  for (const std::uint64_t values : {5, 0}) {
    const auto h = random_history(
        {.clients = 50, .operations = 4000, .values = values, .open_percent = 5, .cas_percent = 0},
        7);
    EXPECT_EQ(check_linearizable(h, object_model::cas_register).verdict, verdict::linearizable);
  }
}

TEST(LargeHistories, FindsOneWrongReadAmongFiftyClients) {
  const history_shape shape{
      .clients = 50, .operations = 4000, .keys = 10, .values = 0, .open_percent = 5};
  const auto h = with_one_wrong_read(random_history(shape, 7), 7);
  const auto checked = check_linearizable(h, object_model::cas_register);
  EXPECT_EQ(checked.verdict, verdict::not_linearizable);
  EXPECT_NE(checked.details.blocked, search_result::none);
}

}  // namespace
}  // namespace understudy::checkers::test

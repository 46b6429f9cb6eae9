// Example programs of the documentation that no other test contains. examples_test.sh checks that
// the code on the pages matches this file.
#include <understudy/checkers.hpp>

#include <gtest/gtest.h>

#include <sstream>

// The examples omit the fields that keep their default values.
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

namespace {

namespace checkers = understudy::checkers;

struct counter_model {
  using state = std::int64_t;
  state initial() const { return 0; }
  /// Returns the state after `op`, or nullopt if the output of `op` is impossible in state `now`.
  std::optional<state> step(state now, const checkers::operation& op) const {
    const auto next = now + std::get<std::int64_t>(op.input);
    const bool agrees = op.outcome == checkers::operation_outcome::open ||
                        op.output == checkers::history_value{next};
    return agrees ? std::optional{next} : std::nullopt;
  }
  std::size_t hash(state s) const { return static_cast<std::size_t>(s); }
};

// The examples of docs/write/testing.md.
TEST(CheckersPage, ChecksARegister) {
  checkers::history h;
  const auto write = h.invoke({.process = 1, .f = "write", .key = "x", .input = std::int64_t{3}});
  h.complete(write, {.outcome = checkers::operation_outcome::done});
  const auto read = h.invoke({.process = 2, .f = "read", .key = "x"});
  h.complete(read, {.outcome = checkers::operation_outcome::done, .output = std::int64_t{3}});

  const auto checked = checkers::check_linearizable(h, checkers::object_model::cas_register);
  EXPECT_EQ(checked.verdict, checkers::verdict::linearizable) << checked.explanation;

  std::ostringstream kept;
  EXPECT_TRUE(checkers::write_history(kept, h));
}

TEST(CheckersPage, ChecksACustomModel) {
  checkers::history h;
  const auto add = h.invoke({.process = 1, .f = "add", .key = "hits", .input = std::int64_t{2}});
  h.complete(add, {.outcome = checkers::operation_outcome::done, .output = std::int64_t{1}});

  const auto counted = checkers::check_linearizable(h, counter_model{});
  EXPECT_EQ(counted.verdict, checkers::verdict::not_linearizable);
}

}  // namespace

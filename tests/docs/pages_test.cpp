// The programs that the pages show and no other test has: page_test.sh compares them with the
// pages.
#include "runtime/checkers/history/history_file.hpp"
#include "runtime/checkers/linearizability.hpp"

#include <gtest/gtest.h>

#include <sstream>

// As a beginner writes it: what is left out has its default.
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

namespace {

namespace checkers = understudy::checkers;

struct counter_model {
  using state = std::int64_t;
  state initial() const { return 0; }
  /// The state after `op`. Nothing: in state `now` it cannot have returned what it returned.
  std::optional<state> step(state now, const checkers::operation& op) const {
    const auto next = now + std::get<std::int64_t>(op.input);
    const bool agrees = op.outcome == checkers::operation_outcome::open ||
                        op.output == checkers::history_value{next};
    return agrees ? std::optional{next} : std::nullopt;
  }
  std::size_t hash(state s) const { return static_cast<std::size_t>(s); }
};

// docs/checkers.md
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

TEST(CheckersPage, ChecksAModelOfOnesOwn) {
  checkers::history h;
  const auto add = h.invoke({.process = 1, .f = "add", .key = "hits", .input = std::int64_t{2}});
  h.complete(add, {.outcome = checkers::operation_outcome::done, .output = std::int64_t{1}});

  const auto counted = checkers::check_linearizable(h, counter_model{});
  EXPECT_EQ(counted.verdict, checkers::verdict::not_linearizable);
}

}  // namespace

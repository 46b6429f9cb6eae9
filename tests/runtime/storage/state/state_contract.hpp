#pragma once
/// The contract tests of the `state` interface, for any implementation. Instantiate the tests with:
///   INSTANTIATE_TEST_SUITE_P(Name, State, testing::Values(state_kind{...}, ...));

#include "runtime/storage/state/state.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <ostream>
#include <string>

namespace understudy::test {

struct state_kind {
  std::string name;
  std::function<std::unique_ptr<understudy::state>()> make;
};
inline void PrintTo(const state_kind& kind, std::ostream* out) {
  *out << kind.name;
}

class State : public testing::TestWithParam<state_kind> {
 protected:
  std::map<std::string, std::string> scan() const;
  void expect_equal(const std::map<std::string, std::string>& model) const;

  void put(std::string_view key, std::string_view value) { change({change_kind::put, key, value}); }
  void erase(std::string_view key) { change({change_kind::erased, key, {}}); }
  void clear() { change({change_kind::cleared, {}, {}}); }
  /// Applies the change as a separate log entry.
  void change(const state_change& how) {
    state->apply({&how, 1}, {state->applied().index.next(), {1}});
  }

  std::unique_ptr<understudy::state> state = GetParam().make();
};

}  // namespace understudy::test

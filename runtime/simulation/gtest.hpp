#pragma once
/// GoogleTest integration for seeded tests. A failed test prints the seed and a replay command, and
/// the environment variable UNDERSTUDY_SEED replays one seed. The file is header-only, so that the
/// simulator library does not depend on GoogleTest.

#include "runtime/simulation/simulation.hpp"

#include <gtest/gtest.h>

#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>

namespace understudy {

namespace sim {

/// Returns the number in the environment variable `name`, or nullopt if the variable is unset or
/// empty.
inline std::optional<std::uint64_t> number_from_environment(const char* name) {
  const auto* text = std::getenv(name);
  if (text == nullptr || *text == '\0') return std::nullopt;
  return std::strtoull(text, nullptr, 0);
}

/// A test listener that prints the seed and a replay command when a test fails. GoogleTest owns the
/// instance.
/// @internal
class seed_reporter final : public testing::EmptyTestEventListener {
 public:
  static seed_reporter& instance() {
    static auto* singleton = [] {
      auto* reporter = new seed_reporter;
      testing::UnitTest::GetInstance()->listeners().Append(reporter);
      return reporter;
    }();
    return *singleton;
  }

  std::optional<std::uint64_t> seed;

 private:
  void OnTestStart(const testing::TestInfo&) override { seed.reset(); }
  void OnTestEnd(const testing::TestInfo& test) override {
    if (!seed || !test.result()->Failed()) return;
    std::printf("seed %llu; replay: UNDERSTUDY_SEED=%llu %s --gtest_filter=%s.%s\n",
                static_cast<unsigned long long>(*seed), static_cast<unsigned long long>(*seed),
                program_invocation_name, test.test_suite_name(), test.name());
  }
};

}  // namespace sim

/// Returns the value of UNDERSTUDY_SEED, or `default_seed` if the variable is unset. Records the
/// seed for the failure report.
inline std::uint64_t test_seed(std::uint64_t default_seed = 1) {
  auto& reporter = sim::seed_reporter::instance();
  reporter.seed = sim::number_from_environment("UNDERSTUDY_SEED").value_or(default_seed);
  return *reporter.seed;
}

/// Calls `f(seed)` for `count` consecutive seeds starting at `first`, and stops at the first test
/// failure. If UNDERSTUDY_SEED is set, runs only that seed. UNDERSTUDY_SEEDS overrides `count`.
template <class F>
void for_each_seed(std::uint64_t first, std::uint64_t count, F f) {
  if (sim::number_from_environment("UNDERSTUDY_SEED")) return f(test_seed());
  count = sim::number_from_environment("UNDERSTUDY_SEEDS").value_or(count);
  for (auto seed = first; seed < first + count; ++seed) {
    // test_seed() records the seed before `f` runs, so the report has the seed even if `f` throws.
    f(test_seed(seed));
    if (testing::Test::HasFailure()) return;
  }
}

/// A scope guard that prints the last `lines` entries of a simulation's timeline if the test has
/// failed when the scope ends.
class timeline_on_failure {
 public:
  /// Watches `sim`, which must outlive this object.
  explicit timeline_on_failure(const simulation& sim, std::size_t lines = 200)
      : sim_(sim), lines_(lines) {}
  ~timeline_on_failure() {
    if (testing::Test::HasFailure()) std::printf("%s", sim_.timeline().text(lines_).c_str());
  }
  timeline_on_failure(const timeline_on_failure&) = delete;
  timeline_on_failure& operator=(const timeline_on_failure&) = delete;

 private:
  const simulation& sim_;
  std::size_t lines_;
};

}  // namespace understudy

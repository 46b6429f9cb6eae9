// Runs `lab simulate` as a child process and checks the summary, determinism, the trace and history
// files, and the rejection of invalid configurations.
#include "tests/apps/lab/lab_program.hpp"

#include <gmock/gmock.h>

namespace lab {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class lab_simulate : public lab_check {
 protected:
  ~lab_simulate() override {
    for (const auto* name : {"t.html", "h.jsonl"}) std::remove((folder_ + name).c_str());
  }
  outcome simulate(const std::string& config, const std::string& arguments) const {
    return run("simulate --config " + file(config) + " " + arguments);
  }
};

const std::string small = R"([simulation]
nodes = 3
clients = 5
requests_per_second = 50
[generate]
intensity = "rough"
length = "2s"
)";

TEST_F(lab_simulate, SweepsSeedsAndPrintsASummary) {
  const auto result = simulate(small, "--seeds 3 --jobs 2");
  EXPECT_EQ(result.exit_code, 0) << result.out << result.errors;
  EXPECT_THAT(result.out, HasSubstr("seeds         1 to 3 on 2 threads, 0 failed"));
  EXPECT_THAT(result.out, HasSubstr("% answered"));
  EXPECT_THAT(result.errors, HasSubstr("3 of 3 seeds, 0 failed"));
}

TEST_F(lab_simulate, PassesWithAPartitionedService) {
  auto config = small;
  config.insert(config.find("clients"), "partitions = 4\n");
  const auto result = simulate(config, "--seeds 4 --jobs 2");
  EXPECT_EQ(result.exit_code, 0) << result.out << result.errors;
  EXPECT_THAT(result.out, HasSubstr("seeds         1 to 4 on 2 threads, 0 failed"));
}

TEST_F(lab_simulate, ProducesTheSameTraceForTheSameSeed) {
  const auto hash = [&](const std::string& seed) {
    const auto result = simulate(small, "--seed " + seed);
    EXPECT_EQ(result.exit_code, 0) << result.out << result.errors;
    const auto at = result.out.find("trace hash ");
    return at == std::string::npos ? result.out : result.out.substr(at, 27);
  };
  const auto first = hash("7");
  EXPECT_EQ(first, hash("7"));
  EXPECT_NE(first, hash("8"));
}

TEST_F(lab_simulate, WritesATracePageAndAClientHistory) {
  const auto page = folder_ + "t.html", history = folder_ + "h.jsonl";
  const auto result = simulate(small, "--seed 7 --trace " + page + " --history " + history);
  ASSERT_EQ(result.exit_code, 0) << result.out << result.errors;
  EXPECT_THAT(contents_of(page), StartsWith("<!doctype html>"));
  EXPECT_THAT(contents_of(page), HasSubstr("\"leader\""));
  const auto checked = run("check --model register " + history);
  EXPECT_EQ(checked.exit_code, 0) << checked.errors;
  EXPECT_THAT(checked.out, StartsWith("linearizable: true"));
}

TEST_F(lab_simulate, RejectsInvalidConfigsWithAOneLineError) {
  const auto expect_rejected = [&](const std::string& config, const std::string& expected_error) {
    const auto result = simulate(config, "--seeds 1");
    EXPECT_EQ(result.exit_code, 2) << config;
    EXPECT_THAT(result.errors, HasSubstr(expected_error));
    EXPECT_EQ(std::count(result.errors.begin(), result.errors.end(), '\n'), 1) << result.errors;
  };
  expect_rejected("[simulation]\nnods = 3\n", "h.json:2: simulation.nods");
  expect_rejected("[simulation]\nnodes = 0\n", "h.json:2: simulation.nodes");
  expect_rejected("[generate]\nintensity = \"wild\"\nlength = \"1s\"\n",
                  "h.json:2: generate.intensity");
  expect_rejected("[simulation\n", "h.json:1");
  const auto missing = run("simulate --config /does/not/exist");
  EXPECT_EQ(missing.exit_code, 2);
  EXPECT_THAT(missing.errors, HasSubstr("/does/not/exist"));
}

TEST_F(lab_simulate, RejectsAPlanWithAnUnknownNode) {
  const auto result = simulate(
      "[[fault]]\nat = \"1s\"\nlasts = \"1s\"\nkind = \"crash\"\nnodes = [\"z\"]\n", "--seed 1");
  EXPECT_NE(result.exit_code, 0);
  EXPECT_THAT(result.out + result.errors, HasSubstr("there is no node z"));
}

TEST_F(lab_simulate, RequiresASeedForATrace) {
  EXPECT_EQ(run("simulate --trace x.html").exit_code, 2);
}

}  // namespace
}  // namespace lab

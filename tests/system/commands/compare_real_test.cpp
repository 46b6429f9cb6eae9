// Runs `lab compare --real`, which injects a fault into real node processes and prints the results
// next to the simulated results.
#include "tests/apps/lab/lab_program.hpp"

#include <gmock/gmock.h>

#include <vector>

namespace lab {
namespace {

using testing::HasSubstr;

class lab_compare_real : public lab_check {
 protected:
  /// Returns the values of the row `name` in each of the four tables: benefits, outages, latencies
  /// and costs. A cell with "-" becomes -1.
  static std::vector<std::vector<double>> rows_of(const std::string& tables,
                                                  const std::string& name) {
    std::vector<std::vector<double>> rows;
    std::istringstream lines{tables};
    for (std::string line; std::getline(lines, line);) {
      if (!line.starts_with(name)) continue;
      std::istringstream words{line.substr(name.size())};
      auto& row = rows.emplace_back();
      for (std::string word; words >> word;) {
        if (word.starts_with('!')) word.erase(0, 1);
        row.push_back(word == "-" ? -1 : std::stod(word));
      }
    }
    return rows;
  }
};

TEST_F(lab_compare_real, AgreesWithTheSimulationWhenTheLeaderIsKilled) {
  const auto plan = file(
      "length = \"6s\"\n[[fault]]\nat = \"1s\"\nlasts = \"4s\"\nkind = \"kill\"\nnodes = "
      "[\"leader\"]\n");
  const auto result =
      run("compare --real --plan " + plan + " --only 'follower quorum, active-active'");
  ASSERT_EQ(result.exit_code, 0) << result.errors;
  const auto real = result.out.substr(result.out.find("With processes on this machine"));
  EXPECT_THAT(real, HasSubstr("longest outages agree"));
  EXPECT_THAT(real, HasSubstr("1 of 1 numbers of lost writes"));

  enum { answered, in_time, outage, p50, p99, p999, stale, stalest, lost, journaled, twice };
  const auto own = rows_of(real, "leader-follower quorum, active-active");
  ASSERT_EQ(own.size(), 4u) << real;
  EXPECT_GT(own[0].at(answered), 50) << real;
  EXPECT_GT(own[0].at(p50), 0) << real;
  for (const auto harm : {stale, lost, twice}) EXPECT_EQ(own[0].at(harm), 0) << real;
  // The cost table has six columns: nodes, disk, memory, bytes sent, syncs and CPU.
  EXPECT_EQ(own[3].size(), 6u) << real;
  for (const auto price : own[3]) EXPECT_GT(price, 0) << real;
}

TEST_F(lab_compare_real, RejectsFaultsThatCanOnlyBeSimulated) {
  const auto plan = file(
      "[[fault]]\nat = \"1s\"\nlasts = \"1s\"\nkind = \"slow_disk\"\namount = 10\nnodes = "
      "[\"a\"]\n");
  const auto result = run("compare --real --only 'quorum, active-active' --plan " + plan);
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("slow_disk can only be simulated"));
}

TEST_F(lab_compare_real, RejectsGeneratedFaults) {
  const auto plan = file("[generate]\nintensity = \"calm\"\nlength = \"1s\"\n");
  const auto result = run("compare --real --only 'follower quorum, active-active' --plan " + plan);
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("[generate] can only be simulated"));
}

}  // namespace
}  // namespace lab

// Runs `lab compare` (simulated) as a child process and checks the result table, the differences
// between replication configurations under faults, and the rejection of invalid input.
#include "tests/apps/lab/lab_program.hpp"

#include <gmock/gmock.h>

#include <map>

namespace lab {
namespace {

using testing::HasSubstr;

class lab_compare : public lab_check {
 protected:
  /// Runs `lab compare` and returns the rows of the first table, keyed by configuration name. A
  /// cell with "-" becomes -1.
  std::map<std::string, std::vector<double>> table(const std::string& arguments) const {
    const auto result = run("compare " + arguments);
    EXPECT_EQ(result.exit_code, 0) << result.out << result.errors;
    std::map<std::string, std::vector<double>> rows;
    std::istringstream lines{result.out};
    std::string line;
    for (int head = 0; head < 2; ++head) std::getline(lines, line);
    while (std::getline(lines, line) && !line.empty()) {
      std::istringstream words{line.substr(39)};
      std::string word;
      auto& row = rows[line.substr(0, line.find("  "))];
      while (words >> word) row.push_back(word == "-" ? -1 : std::stod(word));
    }
    return rows;
  }
  enum column : std::size_t {
    answered,
    in_time,
    outage,
    p50,
    p99,
    p999,
    stale,
    stalest,
    lost,
    journaled,
    twice,
    conflicts,
    columns
  };
};

TEST_F(lab_compare, ReportsFullAvailabilityWithoutFaults) {
  const auto rows = table("--faults nothing");
  EXPECT_EQ(rows.size(), 14u);
  for (const auto& [name, row] : rows) {
    ASSERT_EQ(row.size(), columns) << name;
    EXPECT_EQ(row[answered], 100) << name;
    EXPECT_LE(row[lost], 0) << name;
    EXPECT_LE(row[twice], 0) << name;
  }
}

// With async acknowledgement, an isolated leader stays available but later loses the writes.
TEST_F(lab_compare, DistinguishesAsyncFromQuorumWhenTheLeaderIsIsolated) {
  auto rows =
      table("--faults split --seeds 3 --only 'async, active-passive' 'quorum, active-passive'");
  const auto& async = rows["leader-follower async, active-passive"];
  const auto& quorum = rows["leader-follower quorum, active-passive"];
  ASSERT_EQ(async.size(), columns);
  EXPECT_GT(async[answered], quorum[answered]);
  EXPECT_GT(async[lost], 0);
  EXPECT_EQ(async[journaled], async[lost]);
  EXPECT_EQ(quorum[lost], 0);
  EXPECT_EQ(quorum[stale], 0);
}

TEST_F(lab_compare, PrintsTheSameTableForTheSameSeed) {
  const std::string arguments =
      "compare --faults leader-dies,one-way --only async 'leader-leader, active-active' --seed ";
  const auto first = run(arguments + "5 --jobs 1").out;
  EXPECT_EQ(first, run(arguments + "5 --jobs 4").out);
  EXPECT_NE(first, run(arguments + "6").out);
}

TEST_F(lab_compare, RunsACustomFaultPlan) {
  const auto plan = file(
      "length = \"3s\"\n[[fault]]\nat = \"1s\"\nlasts = \"1s\"\nkind = \"pause\"\nnodes = [\"a\", "
      "\"b\", \"c\"]\n");
  for (const auto& [name, row] : table("--only quorum --plan " + plan)) {
    EXPECT_LT(row.at(in_time), 80) << name;
    EXPECT_GT(row.at(outage), 0.9) << name;
  }
}

TEST_F(lab_compare, ReadsNodesClientsAndFaultsFromAFile) {
  const auto config = file(R"(
[compare]
nodes = 5
clients = 3
only = ["follower quorum"]
[[ask]]
request = "PutNote"
body = '{"name":"note-{1..3}"}'
[racks]
cellar = ["a", "b", "c"]
[[fault]]
at = "1s"
lasts = "2s"
kind = "crash"
nodes = ["cellar"]
)");
  const auto rows = table("--config " + config);
  EXPECT_EQ(rows.size(), 2u);
  for (const auto& [name, row] : rows) {
    EXPECT_GT(row.at(outage), 1.5) << name << ": three of five nodes are down";
    EXPECT_EQ(row.at(lost), 0) << name;
  }
}

// The HTML report must be one small file without external resources.
TEST_F(lab_compare, WritesASelfContainedHtmlReport) {
  const auto page = folder_ + "page.html";
  ASSERT_EQ(run("compare --faults split --html " + page).exit_code, 0);
  const auto text = contents_of(page);
  std::remove(page.c_str());
  EXPECT_TRUE(text.starts_with("<!doctype html>"));
  EXPECT_TRUE(text.ends_with("</html>\n"));
  EXPECT_LT(text.size(), 150'000u)
      << "size limit for one plan; nine plans must stay below a megabyte";
  EXPECT_EQ(text.find("http"), std::string::npos);
  EXPECT_EQ(text.find("@data@"), std::string::npos);
  EXPECT_THAT(text, HasSubstr("leader-follower async"));
}

TEST_F(lab_compare, EscapesThePlansDescriptionInTheHtmlReport) {
  const auto plan = file("# </script>\"\nlength = \"1s\"\n");
  const auto page = folder_ + "page.html";
  ASSERT_EQ(run("compare --only stateless --plan " + plan + " --html " + page).exit_code, 0);
  EXPECT_THAT(contents_of(page), HasSubstr(R"("\u003c/script\u003e\u0022")"));
  std::remove(page.c_str());
}

TEST_F(lab_compare, RejectsInvalidFaultsPlansAndFilters) {
  auto result = run("compare --faults leader-smiles");
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("leader-dies"));
  result = run("compare --plan " + file("[[fault]]\nkind = \"x\"\n"));
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("h.json:"));
  result = run("compare --plan /no/such/file");
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("/no/such/file"));
  result = run("compare --only asink");
  EXPECT_EQ(result.exit_code, 2);
  EXPECT_THAT(result.errors, HasSubstr("no combination has \"asink\" in its name"));
  EXPECT_THAT(result.errors, HasSubstr("\n  leader-follower async"));
  const std::string crash = "[[fault]]\nat = \"1s\"\nkind = \"crash\"\n";
  for (const auto& [text, expected_error] :
       {std::pair{crash + "nodes = [\"cellar\"]\nlasts = \"1s\"\n", "there is no node cellar"},
        std::pair{crash + "nodes = [\"a\"]\n", "ends after 1s, before this fault begins"}}) {
    result = run("compare --config " + file(text));
    EXPECT_EQ(result.exit_code, 2) << text;
    EXPECT_THAT(result.errors, HasSubstr(expected_error));
  }
}

// The built-in fault plans refer to three nodes.
TEST_F(lab_compare, SkipsPlansThatNeedMoreNodes) {
  const auto result = run("compare --nodes 2 --faults nothing,rolling-restart --only async,");
  EXPECT_EQ(result.exit_code, 0) << result.errors;
  EXPECT_THAT(result.errors, HasSubstr("rolling-restart is skipped: there is no node c"));
}

}  // namespace
}  // namespace lab

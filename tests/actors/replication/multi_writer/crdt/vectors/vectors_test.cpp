// Runs test vectors against the conflict resolution of actors/replication/multi_writer/crdt. The
// vectors are scenarios from the documentation and tests of other systems. cases.hpp describes the
// file format.
//
// The test reads every .tsv file in tests/data/vectors, or in the folder that the environment
// variable UNDERSTUDY_VECTORS names.
#include "tests/actors/replication/multi_writer/crdt/vectors/cases.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <set>
#include <sstream>

namespace understudy::test::vectors {
namespace {

using testing::ElementsAre;

using counts_by_type = std::map<std::string, std::size_t>;

std::set<std::filesystem::path> tsv_files_in(const std::filesystem::path& folder) {
  std::set<std::filesystem::path> files;
  for (const auto& entry : std::filesystem::directory_iterator{folder})
    if (entry.path().extension() == ".tsv") files.insert(entry.path());
  return files;
}

/// Returns the cases of a file. Fails the test and returns no cases if the file is unreadable.
std::vector<recorded_case> load_cases(const std::filesystem::path& file) {
  std::ifstream in{file, std::ios::binary};
  EXPECT_TRUE(in) << file << " cannot be opened";
  auto cases = read_cases(in, file.string());
  if (cases) return std::move(*cases);
  ADD_FAILURE() << cases.error().text;
  return {};
}

TEST(Vectors, AllFilesGiveTheExpectedResults) {
  const char* chosen = std::getenv("UNDERSTUDY_VECTORS");
  const std::string folder = chosen != nullptr && *chosen != '\0' ? chosen : VECTORS_FOLDER;
  const auto files = tsv_files_in(folder);
  ASSERT_FALSE(files.empty()) << folder << " has no .tsv file";
  for (const auto& file : files) {
    std::size_t executed = 0;
    counts_by_type skipped;
    for (const auto& each : load_cases(file)) {
      if (each.run == nullptr) {
        ++skipped[each.type];
        continue;
      }
      EXPECT_EQ(each.run(), "") << file << ": " << each.id << " (" << each.type << ")";
      ++executed;
    }
    std::cout << file.filename().string() << ": " << executed
              << " cases run; skipped as not implemented: " << testing::PrintToString(skipped)
              << '\n';
  }
}

// Cases of an unknown type are skipped, so fixed counts guard against skipping too much.
TEST(Vectors, NoCheckedInCaseIsSkippedByAccident) {
  const auto runnable = [](const std::string& name) {
    counts_by_type counts;
    for (const auto& each : load_cases(VECTORS_FOLDER "/" + name))
      if (each.run != nullptr) ++counts[each.type];
    return counts;
  };
  const counts_by_type leader_leader{{"counter", 7},  {"existence", 1}, {"expiry", 5},
                                     {"map", 5},      {"register", 13}, {"set", 14},
                                     {"siblings", 3}, {"zset", 5}};
  const counts_by_type leaderless{{"story", 9}, {"vector.merge", 5}, {"vector.order", 7}};
  EXPECT_EQ(runnable("leader-leader.tsv"), leader_leader);
  EXPECT_EQ(runnable("leaderless.tsv"), leaderless);
}

/// Runs the cases in `text`. Returns each case's failure message, which is empty if the case
/// passed.
std::vector<std::string> failures_of(const std::string& text) {
  std::istringstream in{text};
  const auto all = read_cases(in, "f");
  if (!all) return {all.error().text};
  std::vector<std::string> messages;
  for (const auto& each : *all) messages.push_back(each.run == nullptr ? "not built" : each.run());
  return messages;
}

const std::string timelines = "# of\nid\ttype\tsteps\texpect\tours\tsource\n";
const std::string suites = "suite\tcase\tinput\texpected\tchecked\tsource\n";

TEST(Vectors, FailureMessagesDescribeTheMismatch) {
  const auto run = [](const std::string& steps, const std::string& want) {
    return failures_of(timelines + "a\tregister\t" + steps + "\t" + want + "\t=\tnobody\n").front();
  };
  EXPECT_EQ(run("A set k 1", "k=1"), "");
  EXPECT_EQ(run("A set k 1", "k=2"), "want k=2, got k=1 at A");
  EXPECT_EQ(run("A set k 1; B? k=1", "k=1"), "want k=1, got k=nil at B");
  EXPECT_EQ(run("A fly k", "k=1"), "cannot be run: fly of k");
  EXPECT_EQ(run("A set @5", "k=1"), "cannot be run: set of nothing");
  EXPECT_EQ(run("A set k 1; X>B", "k=1"), "cannot be run: X>B");
  EXPECT_EQ(run("A waits 99999999999999999999", "k=1"), "cannot be run: A waits");
  EXPECT_EQ(run("A set k 1", ""), "the timeline has no expected values");
  EXPECT_THAT(failures_of(suites + "vector.order\ta\t[{}]\tequal\t-\tnobody\n"),
              ElementsAre(testing::StartsWith("cannot be run: ")));
  EXPECT_THAT(failures_of(suites + "vector.order\ta\t[{},{}]\tbefore\t-\tnobody\n"),
              ElementsAre("want before, got equal"));
}

TEST(Vectors, MalformedFilesAndLinesAreReported) {
  const std::string columns =
      "the columns must be id, type, steps, expect, ours, source, or suite, case, input, expected, "
      "checked, source, separated by tabs";
  EXPECT_THAT(failures_of("a b c\n"), ElementsAre("f:1: " + columns));
  EXPECT_THAT(failures_of(""), ElementsAre("f: there are no cases in it"));
  EXPECT_THAT(
      failures_of(timelines + "a\tregister\n" + "b\tregister\tA set k 1\tk=1\t=\tx\n" +
                  "c\tjson\tx\ty\t=\tx\n"),
      ElementsAre("a line has 6 columns, separated by tabs; this one has 2", "", "not built"));
}

}  // namespace
}  // namespace understudy::test::vectors

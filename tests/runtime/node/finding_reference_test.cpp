// Compares docs/reference/findings.md with the table of findings.
#include "runtime/node/findings/finding.hpp"

#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>

namespace understudy {
namespace {

TEST(FindingReference, ListsEachCodeWithItsLevelInTheOrderOfTheRanks) {
  const char* root = std::getenv("UNDERSTUDY_SOURCE_DIR");
  ASSERT_NE(root, nullptr);
  std::ifstream page{std::string{root} + "/docs/reference/findings.md"};
  std::string documented;  // The first two columns of each row.
  for (std::string line; std::getline(page, line);)
    if (line.starts_with("| `"))
      documented += line.substr(0, line.find('|', line.find('|', 1) + 1)) + "\n";
  std::string expected;
  for (const auto& each : finding_kinds())
    expected += std::string{"| `"} + each.name + "` | " + name_of(each.level) +
                (each.makes_unready ? ", unready \n" : " \n");
  EXPECT_EQ(documented, expected);
}

}  // namespace
}  // namespace understudy

// The main() of all GoogleTest programs. A program has the tests of many folders, and the option
// --folder=PATH selects those of tests/PATH, without its subfolders. --gtest_filter overrides it.
// The tests of a suite whose name ends in "Soak" run only in a soak (soak.hpp).
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <string>
#include <string_view>

namespace {

/// Returns a filter that names each test of tests/`folder`, or "" if that folder has no test.
std::string filter_of(std::string_view folder) {
  const auto& all = *testing::UnitTest::GetInstance();
  const auto directory = "tests/" + std::string{folder};
  std::string filter;
  for (int s = 0; s < all.total_test_suite_count(); ++s) {
    const auto& suite = *all.GetTestSuite(s);
    for (int t = 0; t < suite.total_test_count(); ++t) {
      const auto& test = *suite.GetTestInfo(t);
      const std::string_view file = test.file();
      if (file.substr(0, file.rfind('/')).ends_with(directory))
        filter += std::string{suite.name()} + "." + test.name() + ":";
    }
  }
  return filter;
}

}  // namespace

int main(int argc, char** argv) {
  constexpr std::string_view option = "--folder=";
  testing::InitGoogleMock(&argc, argv);
  auto filter = GTEST_FLAG_GET(filter);
  if (argc > 2 || (argc == 2 && !std::string_view{argv[1]}.starts_with(option))) {
    std::fprintf(stderr, "usage: %s [--folder=PATH] [--gtest_...]\n", argv[0]);
    return 2;
  }
  if (filter != "*") return RUN_ALL_TESTS();
  if (argc == 2) filter = filter_of(argv[1] + option.size());
  if (filter.empty()) {
    std::fprintf(stderr, "%s has no test in tests/%s\n", argv[0], argv[1] + option.size());
    return 2;
  }
  GTEST_FLAG_SET(filter, understudy::test::is_soak() ? filter : filter + "-*Soak.*");
  return RUN_ALL_TESTS();
}

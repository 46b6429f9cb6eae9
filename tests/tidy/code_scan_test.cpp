// Unit tests of the C++ scanner that the tidy checks use.
#include "tests/tidy/source_tree.hpp"

#include <gtest/gtest.h>

namespace understudy::tidy {
namespace {

TEST(CodeScan, BlanksCommentsAndLiterals) {
  EXPECT_EQ(blank_comments_and_literals("a // b\nc"), "a     \nc");
  EXPECT_EQ(blank_comments_and_literals("a /* b\n */ c"), "a     \n    c");
  EXPECT_EQ(blank_comments_and_literals(R"x(f("\"{", '{') 1'000)x"), "f(     ,    ) 1'000");
  EXPECT_EQ(blank_comments_and_literals("R\"(a\")\" b"), "        b");
}

}  // namespace
}  // namespace understudy::tidy

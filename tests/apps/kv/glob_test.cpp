// Unit tests for the glob patterns of KEYS and SCAN: compatibility with Redis and worst-case cost.
#include "apps/kv/scans/glob.hpp"

#include <gtest/gtest.h>

#include <string>

namespace kv {
namespace {

struct golden {
  const char* pattern;
  const char* text;
  bool matches;
};

// redis_differential_test also compares glob matching with a Redis 7.0 server.
constexpr golden table[] = {
    {"*", "a", true},
    {"*", "", false},
    {"", "", true},
    {"", "a", false},
    {"a", "a", true},
    {"a", "b", false},
    {"a*c", "abbc", true},
    {"a*c", "abb", false},
    {"a**c", "ac", true},
    {"a*", "a", true},
    {"?", "a", true},
    {"?", "ab", false},
    {"h[ae]llo", "hello", true},
    {"h[ae]llo", "hillo", false},
    {"h[^e]llo", "hallo", true},
    {"h[^e]llo", "hello", false},
    {"h[a-b]llo", "hbllo", true},
    {"h[b-a]llo", "hallo", true},
    {"[a", "a", true},
    {"[", "a", false},
    {"[^", "a", true},
    {"[]", "]", false},
    {"[\\]]", "]", true},
    {"[a-]", "a", true},
    {"\\*", "*", true},
    {"\\*", "a", false},
    {"\\", "\\", true},
    {"*a*b*c", "xaxbxc", true},
    {"*a*b*c", "xaxcxb", false},
    {"[a-c]*[x-z]", "bz", true},
    {"key:??", "key:12", true},
    {"key:??", "key:1", false},
    {"*[0-9]", "ab9", true},
};

TEST(Glob, MatchesAsRedisDoes) {
  for (const auto& each : table)
    EXPECT_EQ(glob_matcher{}.matches(each.pattern, each.text), each.matches)
        << each.pattern << " on " << each.text;
}

TEST(Glob, ManyStarsDoNotCauseExponentialBacktracking) {
  std::string pattern;
  for (int i = 0; i < 500; ++i) pattern += "a*";
  glob_matcher glob;
  EXPECT_FALSE(glob.matches(pattern + "b", std::string(20'000, 'a')));
  EXPECT_LT(glob.steps(), 50'000u);
}

TEST(Glob, StopsAtItsBudgetOfSteps) {
  glob_matcher glob;
  EXPECT_FALSE(glob.matches("*[" + std::string(1000, 'x') + "]", std::string(60'000, 'a')));
  EXPECT_NE(glob.error(), nullptr);
  EXPECT_LT(glob.steps(), glob_matcher::steps_max + 250'000);
  EXPECT_FALSE(glob.matches("a", "a"));
}

}  // namespace
}  // namespace kv

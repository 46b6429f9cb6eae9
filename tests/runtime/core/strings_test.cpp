// Tests the parsing of numbers, and the comparisons of ASCII text.

#include "runtime/core/strings.hpp"

#include <gtest/gtest.h>

#include <cstdint>

namespace understudy {
namespace {

TEST(Strings, ParseOnlyAWholeNumberThatFits) {
  EXPECT_EQ(parse_number<std::uint16_t>("065535"), 65'535);
  EXPECT_EQ(parse_number<int>("-7"), -7);
  EXPECT_EQ((parse_number<int, 16>("fF")), 255);
  EXPECT_EQ(parse_number<double>("1.5e1"), 15.0);
  for (const auto* text : {"", "65536", "-1", "+1", " 1", "1 ", "1x", "0x1", "1.0"})
    EXPECT_FALSE(parse_number<std::uint16_t>(text).has_value()) << text;
}

TEST(Strings, TakeTheDigitsEvenOfANumberThatIsTooLarge) {
  std::string_view text = "65536-a";
  EXPECT_FALSE(take_number<std::uint16_t>(text).has_value());
  EXPECT_EQ(text, "-a");
  EXPECT_FALSE(take_number<int>(text).has_value());
  EXPECT_EQ(text, "-a");

  EXPECT_EQ(leading_number<int>("12ms"), 12);
  EXPECT_EQ(leading_number<int>("ms"), 0);
}

TEST(Strings, FoldOnlyAsciiLetters) {
  EXPECT_EQ(to_lower("@AZ[\xc4"), "@az[\xc4");
  EXPECT_TRUE(equals_ignoring_case("Content-Type", "content-TYPE"));
  EXPECT_FALSE(equals_ignoring_case("[", "{"));
  EXPECT_FALSE(equals_ignoring_case("a", "ab"));
}

TEST(Strings, AcceptOnlyTheGivenPunctuationInAPlainName) {
  EXPECT_TRUE(is_plain_name("node-1", "-"));
  for (const auto* name : {"", "Node", "node_1", "\xe4"})
    EXPECT_FALSE(is_plain_name(name, "-")) << name;
}

}  // namespace
}  // namespace understudy

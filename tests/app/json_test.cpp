// Unit tests for the conversion between JSON and Cap'n Proto messages: exact 64-bit integers,
// binary data, escapes and error messages.
#include "runtime/json/json.hpp"

#include <capnp/message.h>
#include <gtest/gtest.h>

#include <limits>

#include "messages/status.capnp.h"
#include "tests/app/json_test.capnp.h"

namespace {

using json_test::Everything;

struct parsed {
  capnp::MallocMessageBuilder memory;
  understudy::status outcome = understudy::done{};

  explicit parsed(std::string_view text,
                  understudy::unknown_fields unknown = understudy::unknown_fields::reject)
      : outcome(understudy::from_json(text, memory.initRoot<Everything>(), unknown)) {}
  Everything::Reader value() { return memory.getRoot<Everything>(); }
  std::string error() const { return outcome ? "accepted" : outcome.error().text; }
};

TEST(Json, WritesSixtyFourBitIntegersAsExactNumbers) {
  capnp::MallocMessageBuilder memory;
  auto value = memory.initRoot<Everything>();
  value.setSigned(std::numeric_limits<std::int64_t>::min());
  value.setUnsigned(std::numeric_limits<std::uint64_t>::max());
  auto list = value.initList(2);
  list.set(0, 1'000'000'000'000'000);
  list.set(1, 9'007'199'254'740'993);
  value.initInner().setRenamed(7);
  auto text = understudy::to_json(value.asReader());
  EXPECT_NE(text.find("\"signed\":-9223372036854775808,"), std::string::npos) << text;
  EXPECT_NE(text.find("\"unsigned\":18446744073709551615,"), std::string::npos) << text;
  EXPECT_NE(text.find("\"list\":[1000000000000000,9007199254740993]"), std::string::npos) << text;
  EXPECT_NE(text.find("\"inner\":{\"other_name\":7}"), std::string::npos) << text;
}

TEST(Json, ReplacesInvalidUtf8) {
  EXPECT_EQ(understudy::to_json(std::string_view{"a\xff \xc3\xab"}), "\"a\xef\xbf\xbd \xc3\xab\"");
}

TEST(Json, ReadsIntegersFromNumbersAndStrings) {
  parsed p{R"({"signed":-5,"unsigned":"18446744073709551615","list":[3,"9007199254740993"]})"};
  ASSERT_TRUE(p.outcome) << p.error();
  EXPECT_EQ(p.value().getSigned(), -5);
  EXPECT_EQ(p.value().getUnsigned(), std::numeric_limits<std::uint64_t>::max());
  EXPECT_EQ(p.value().getList()[0], 3u);
  EXPECT_EQ(p.value().getList()[1], 9'007'199'254'740'993u);
}

TEST(Json, RejectsIntegersThatCannotBeRepresentedExactly) {
  const std::string wanted = "signed: must be an integer (beyond 2^53 in double quotes), is ";
  EXPECT_EQ(parsed{R"({"signed":1.5})"}.error(), wanted + "1.5");
  EXPECT_EQ(parsed{R"({"signed":1e300})"}.error(), wanted + "1e300");
  EXPECT_FALSE(parsed{R"({"signed":9007199254740993})"}.outcome) << "would be rounded to 2^53";
  EXPECT_TRUE(parsed{R"({"signed":9007199254740991})"}.outcome);
  EXPECT_EQ(parsed{R"({"signed":"12x"})"}.error(), wanted + "\"12x\"");
  EXPECT_EQ(parsed{R"({"unsigned":-1})"}.error(),
            "unsigned: must be an integer of at least 0 (beyond 2^53 in double quotes), is -1");
  EXPECT_FALSE(parsed{R"({"unsigned":"-1"})"}.outcome);
  EXPECT_EQ(parsed{R"({"small":5e9})"}.error(),
            "small: must be an integer from -2147483648 to 2147483647, is 5000000000");
}

// The JSON library's own error is a failed condition that names neither the field nor the type.
TEST(Json, NamesTheFieldAndTheExpectedTypeInErrors) {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {R"({"text":7})", "text: must be a string, is 7"},
      {R"({"small":"many"})",
       "small: must be an integer from -2147483648 to 2147483647, is \"many\""},
      {R"({"number":true})", "number: must be a number, is true"},
      {R"({"inner":[]})", "inner: must be an object, is []"},
      {R"({"list":{}})", "list: must be an array, is {}"},
      {R"({"list":[1,"x"]})",
       "list[1]: must be an integer of at least 0 (beyond 2^53 in double quotes), is \"x\""},
      {R"({"inner":{"other_name":null}})",
       "inner.other_name: must be an integer of at least 0 (beyond 2^53 in double quotes), is "
       "null"},
      {R"({"data":[256]})", "data: must be a string or an array of bytes (0 to 255), is [256]"},
      {"[]", "the request: must be an object, is []"},
  };
  for (const auto& [text, error] : cases) EXPECT_EQ(parsed{text}.error(), error);
}

TEST(Json, ReportsThePositionOfSyntaxErrors) {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"", "empty input: expected a JSON object, {...}"},
      {"{text:1}", "line 1, column 3: syntax error while parsing object key - invalid literal"},
      {"{'text':1}", "line 1, column 2: syntax error while parsing object key - invalid literal"},
      {R"({"text" "x"})",
       "line 1, column 11: syntax error while parsing object separator - unexpected string "
       "literal; expected ':'"},
      {R"({"text":x})", "line 1, column 9: syntax error while parsing value - invalid literal"},
      {R"({"text":"x})",
       "line 1, column 12: syntax error while parsing value - invalid string: missing closing "
       "quote"},
      {"{\"small\":1,\n \"list\":[1 2]}",
       "line 2, column 12: syntax error while parsing array - unexpected number literal; expected "
       "']'"},
      {"{} {}",
       "line 1, column 4: syntax error while parsing value - unexpected '{'; expected end of "
       "input"},
      {"{\xc3\xa9:1}", "line 1, column 2: syntax error while parsing object key - invalid literal"},
  };
  for (const auto& [text, error] : cases) EXPECT_EQ(parsed{text}.error(), error);
}

TEST(Json, CarriesDataAsTextOrBytes) {
  parsed p{R"({"data":"h\u00e9","blobs":["SET",[0,255]]})"};
  ASSERT_TRUE(p.outcome) << p.error();
  EXPECT_EQ(p.value().getData().size(), 3u);
  EXPECT_EQ(p.value().getBlobs()[1].size(), 2u);
  auto text = understudy::to_json(p.value());
  EXPECT_NE(text.find("\"blobs\":[\"SET\",[0,255]]"), std::string::npos) << text;
}

TEST(Json, ReadsEscapedCharactersAsUtf8) {
  parsed p{R"({"text":"\u00e9\u4e2d\ud83d\ude00\u0041\\u00e9\ud83d!"})"};
  ASSERT_TRUE(p.outcome) << p.error();
  EXPECT_EQ(std::string_view{p.value().getText().cStr()},
            "\xc3\xa9\xe4\xb8\xad\xf0\x9f\x98\x80"
            "A\\u00e9\xef\xbf\xbd!");
}

TEST(Json, RejectsUnknownFieldsUnlessSkippingIsEnabled) {
  parsed refused{R"({"sined":1})"};
  EXPECT_NE(refused.error().find("sined"), std::string::npos) << refused.error();
  parsed skipped{R"({"sined":1,"small":2})", understudy::unknown_fields::skip};
  ASSERT_TRUE(skipped.outcome);
  EXPECT_EQ(skipped.value().getSmall(), 2);
}

TEST(Json, RejectsInvalidInputWithAOneLineError) {
  for (auto text : {"", "{", "[]", "7", "{\"signed\":}", "{\"text\":7}", "\xff", "{} {}"}) {
    parsed p{text};
    EXPECT_FALSE(p.outcome) << text;
    EXPECT_EQ(p.error().find('\n'), std::string::npos) << p.error();
  }
}

TEST(Json, RejectsExcessiveNesting) {
  EXPECT_FALSE(parsed{std::string(100'000, '[')}.outcome);
  EXPECT_FALSE(parsed{"{\"list\":" + std::string(100'000, '[')}.outcome);
}

TEST(Json, QuotesText) {
  EXPECT_EQ(understudy::to_json(std::string_view{"a\"b\n"}), R"("a\"b\n")");
}

}  // namespace

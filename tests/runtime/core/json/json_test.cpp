// Unit tests for the conversion between JSON and Cap'n Proto messages: exact 64-bit integers,
// binary data, escapes and error messages.
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/capnp_body.hpp"

#include <capnp/message.h>
#include <capnp/schema-loader.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>

#include "messages/status.capnp.h"
#include "tests/runtime/core/json/json_test.capnp.h"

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

TEST(Json, WritesIntegersBeyondTheRangeOfJavaScriptAsStrings) {
  capnp::MallocMessageBuilder memory;
  auto value = memory.initRoot<Everything>();
  value.setSigned(std::numeric_limits<std::int64_t>::min());
  value.setUnsigned(std::numeric_limits<std::uint64_t>::max());
  auto list = value.initList(2);
  list.set(0, 9'007'199'254'740'991);
  list.set(1, 9'007'199'254'740'992);
  value.initInner().setRenamed(7);
  auto text = understudy::to_json(value.asReader());
  EXPECT_NE(text.find("\"signed\":\"-9223372036854775808\","), std::string::npos) << text;
  EXPECT_NE(text.find("\"unsigned\":\"18446744073709551615\","), std::string::npos) << text;
  EXPECT_NE(text.find("\"list\":[9007199254740991,\"9007199254740992\"]"), std::string::npos)
      << text;
  EXPECT_NE(text.find("\"inner\":{\"other_name\":7}"), std::string::npos) << text;
}

TEST(Json, StopsEncodingAtTheBound) {
  capnp::MallocMessageBuilder memory;
  auto value = memory.initRoot<Everything>();
  auto data = value.initData(1000);
  const auto fits_with = [&](kj::byte filling, kj::byte last) {
    std::ranges::fill(data, filling);
    data[999] = last;
    return understudy::to_bounded_json(value.asReader(), 1800).has_value();
  };
  EXPECT_TRUE(fits_with('z', 'z'));
  EXPECT_FALSE(fits_with('z', 0xff)) << "one invalid byte turns the string into an array";
  EXPECT_FALSE(fits_with('"', '"'));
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

TEST(Json, WritesAFloat32WithoutFurtherDigits) {
  const auto text = understudy::to_json(parsed{R"({"single":0.1})"}.value());
  EXPECT_NE(text.find(R"("single":0.1,)"), std::string::npos) << text;

  for (const float each : {7.038531e-26F, -7.038531e-26F, 1e-45F, 16'777'216.0F}) {
    capnp::MallocMessageBuilder memory;
    auto value = memory.initRoot<Everything>();
    value.setSingle(each);
    EXPECT_EQ(parsed{understudy::to_json(value.asReader())}.value().getSingle(), each);
  }
}

TEST(Json, AcceptsAMissingBodyOnlyForAStructWithoutFields) {
  capnp::MallocMessageBuilder memory;
  EXPECT_FALSE(understudy::from_json_body("", memory.initRoot<Everything>()));
  EXPECT_TRUE(understudy::from_json_body("{}", memory.initRoot<Everything>()));
  EXPECT_TRUE(understudy::from_json_body("", memory.initRoot<json_test::Nothing>()));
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
            "small: must be an integer from -2147483648 to 2147483647, is 5e9");
}

TEST(Json, NeverRoundsANumberToAnInteger) {
  for (const std::string text : {"4503599627370496.5", "0.99999999999999999999", "1e-400",
                                 "-1.00000000000000000001", "15e-1", "1e-99999999999"}) {
    EXPECT_TRUE(parsed{"{\"signed\":" + text + "}"}.error().ends_with(", is " + text)) << text;
    EXPECT_FALSE(parsed{"{\"data\":[" + text + "]}"}.outcome) << text;
  }
  const std::pair<std::string, std::int64_t> exact[] = {
      {"1.0", 1}, {"-1.20e3", -1200}, {"1200E-2", 12}, {"0.05e+2", 5}, {"-0", 0}, {"0e999", 0}};
  for (const auto& [text, number] : exact) {
    parsed p{"{\"signed\":" + text + "}"};
    ASSERT_TRUE(p.outcome) << p.error();
    EXPECT_EQ(p.value().getSigned(), number);
  }
}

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
      {R"({"text":[65]})", "text: must be a string, is [65]"},
      {R"({"single":1e39})", "single: must be a number from -3.4e38 to 3.4e38, is 1e39"},
      {R"({"color":"darkBlue"})",
       "color: must be one of the strings red, dark blue, is \"darkBlue\""},
      {R"({"hex":"0g"})", "hex: must be a string of hexadecimal digits, is \"0g\""},
      {R"({"flag":{"a":[1],"b":2}})", R"(flag: must be true or false, is {"a":[1],"b":2})"},
      {"[]", "the request: must be an object, is []"},
  };
  for (const auto& [text, error] : cases) EXPECT_EQ(parsed{text}.error(), error);
}

TEST(Json, ReportsTheCauseAndThePositionOfSyntaxErrors) {
  const std::pair<std::string_view, std::string> cases[] = {
      {"", "empty input: expected a JSON object, {...}"},
      {"{text:1}", "line 1, column 2: a value, a comma, a colon, a bracket or a double quote is"},
      {R"({"text":x})", "line 1, column 9: expected a value; a string needs double quotes"},
      {"{\"small\":1,\n \"list\":[1 2]}", "line 2, column 12: "},
      {R"({"number":1e999})", "line 1, column 11: the number is too large"},
      {"{} {}", "line 1, column 4: "},
      {R"({"text":"\x"})", "a string has an invalid escape"},
      {R"({"text":"x})", "a string lacks its closing quote"},
      {"{\"text\":\"caf\xe9\"}", "the text is not UTF-8"},
      {std::string_view{"{}\0x", 4}, "byte 3: a zero byte must be written as \\u0000"},
  };
  for (const auto& [text, error] : cases)
    EXPECT_THAT(parsed{text}.error(), testing::HasSubstr(error));
}

TEST(Json, IsOneValueWhateverFollowsIt) {
  for (const auto* text : {"{},{}", "{}]", "{}],[{}", "]", "{},"})
    EXPECT_THAT(parsed{text}.error(), testing::StartsWith("line 1")) << text;
}

TEST(Json, ValidatesTheValuesThatItSkips) {
  const auto skips = [](const std::string& value) {
    return !!parsed{R"({"unknown":)" + value + "}", understudy::unknown_fields::skip}.outcome;
  };
  for (const auto* value : {"01", "1.", "-", "1e", "1e999", "tru", "[1 2]", "[1,]", R"("\udc00")"})
    EXPECT_FALSE(skips(value)) << value;
  for (const auto* value : {"123456789012345678901234567890", "1e-99999999999", R"([{"a":null}])"})
    EXPECT_TRUE(skips(value)) << value;
}

TEST(Json, SkipsAByteOrderMark) {
  EXPECT_EQ(parsed{"\xef\xbb\xbf{\"small\":3}\r\n"}.value().getSmall(), 3);
}

// The second loader may place its schema where that of the first has been.
TEST(Json, ConvertsSchemasThatAreLoadedAndFreed) {
  const auto convert = []<class Struct>(Struct*) {
    capnp::SchemaLoader loader;
    loader.loadCompiledTypeAndDependencies<Struct>();
    capnp::MallocMessageBuilder memory;
    const auto schema = loader.get(capnp::typeId<Struct>()).asStruct();
    return understudy::to_json(memory.initRoot<capnp::DynamicStruct>(schema).asReader());
  };
  for (int i = 0; i < 3; ++i) {
    EXPECT_EQ(convert(static_cast<Everything::Inner*>(nullptr)), R"({"other_name":0})");
    EXPECT_EQ(convert(static_cast<json_test::Nothing*>(nullptr)), "{}");
  }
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
  parsed p{R"({"text":"\u00e9\u4e2d\ud83d\ude00\u0041\\u00e9!"})"};
  ASSERT_TRUE(p.outcome) << p.error();
  EXPECT_EQ(std::string_view{p.value().getText().cStr()},
            "\xc3\xa9\xe4\xb8\xad\xf0\x9f\x98\x80"
            "A\\u00e9!");
  EXPECT_FALSE(parsed{R"({"text":"\ud83d!"})"}.outcome) << "half of a surrogate pair";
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

TEST(Json, DecodesEveryEscapeInBothCasesOfTheDigits) {
  for (unsigned code = 0; code < 0x80; ++code) {
    parsed p{fmt::format(R"({{"text":"\u{0:04x}\u{0:04X}","data":"\u{0:04x}\u{0:04X}"}})", code)};
    ASSERT_TRUE(p.outcome) << p.error();
    const std::string expected(2, static_cast<char>(code));
    EXPECT_EQ(std::string(p.value().getText().begin(), p.value().getText().end()), expected);
    EXPECT_EQ(std::string(p.value().getData().begin(), p.value().getData().end()), expected);
  }
}

TEST(Json, WritesWhatItHasRead) {
  for (const std::string member : {R"("signed":"637831257272814404")",
                                   R"("text":"\u0000\u001b\u007f\u009b")",
                                   R"("text":[97,255])",
                                   R"("number":-0)",
                                   R"("number":0.1)",
                                   R"("number":5e-324)",
                                   R"("number":"NaN")",
                                   R"("single":"-Infinity")",
                                   R"("single":3.4028235e+38)",
                                   R"("flag":false)",
                                   R"("greeting":"")",
                                   R"("color":"dark blue")",
                                   R"("color":7)",
                                   R"("pay":{"nothing":null})",
                                   R"("pay":{"split":null})",
                                   R"("pay":{"card":""})",
                                   R"("place":{"x":0})",
                                   R"("grid":[[],["a"]])",
                                   R"("base64":"AP8=")",
                                   R"("hex":"00ff")"}) {
    parsed p{"{" + member + "}"};
    ASSERT_TRUE(p.outcome) << p.error();
    EXPECT_THAT(understudy::to_json(p.value()), testing::HasSubstr(member));
    if (member == R"("color":7)") continue;  // A request has no unknown enumerant.
    capnp::MallocMessageBuilder arena;
    auto copy = arena.initRoot<Everything>();
    ASSERT_TRUE(understudy::from_capnp(*understudy::to_bounded_capnp(p.value(), 4096), copy));
    EXPECT_TRUE(capnp::canonicalize(copy.asReader()).asBytes() ==
                capnp::canonicalize(p.value()).asBytes())
        << member;
  }
}

TEST(Json, ShowsTheDefaultsThatAReaderShows) {
  EXPECT_THAT(
      understudy::to_json(Everything::Reader{}),
      testing::HasSubstr(
          R"("flag":true,"greeting":"hello","color":"red","pay":{"cash":0},"place":{"x":-1})"));
  EXPECT_EQ(understudy::to_json(json_test::Endless::Reader{}), R"({"next":null})");
}

TEST(Json, IgnoresNoPartOfARequest) {
  EXPECT_EQ(parsed{R"({"pay":{"cash":5,"card":"x"}})"}.error(),
            "pay: has both cash and card, but a union takes only one member");
  EXPECT_EQ(parsed{R"({"small":1,"children":[{"small":2}],"small":3})"}.error(),
            "the request: has the field small twice");
  EXPECT_FALSE(parsed{R"({"small\u0000x":1})"}.outcome);
}

TEST(Json, RejectsARequestThatWouldExpandBeyondTheLimitBeforeAllocating) {
  std::string text = R"({"children":[{})";
  for (int i = 0; i < 100'000; ++i) text += ",{}";
  parsed p{text + "]}"};
  EXPECT_EQ(
      p.error(),
      "children: the objects of the request exceed the limit of 8 MiB as Cap'n Proto structs");
  EXPECT_LT(p.value().totalSize().wordCount, 100u);
}

TEST(Json, QuotesText) {
  EXPECT_EQ(understudy::to_json(std::string_view{"a\"b\n"}), R"("a\"b\n")");
}

}  // namespace

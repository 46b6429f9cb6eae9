// Tests the JSON schemas of the OpenAPI document. tests/system/orders/openapi_test.py checks real
// responses.
#include <understudy/entity.hpp>

#include "actors/service_api/openapi.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "tests/runtime/core/json/json_test.capnp.h"

namespace understudy {
namespace {

TEST(OpenApi, DescribesUnionsGroupsRenamedFieldsAndRecursion) {
  using json_test::Everything;
  service described{"s"};
  described.on<Everything, Everything>(
      [](Everything::Reader) { return std::string{"k"}; },
      [](record<Everything>&, Everything::Reader, Everything::Builder) {});
  const auto document = nlohmann::json::parse(openapi_document("program", "1.2", {described}));
  const auto at = [&](const std::string& path) {
    return document.at(nlohmann::json::json_pointer{"/components/schemas/" + path}).dump();
  };
  EXPECT_TRUE(document["paths"].contains("/api/v1/services/s/Everything"));
  EXPECT_EQ(
      at("Everything/required"),
      R"(["signed","unsigned","small","number","single","flag","greeting","color","pay","place"])");
  EXPECT_EQ(at("EverythingInput/additionalProperties"), "false");
  EXPECT_EQ(at("Everything/properties/signed/type"), R"(["integer","string"])");
  EXPECT_EQ(at("EverythingInput/properties/signed/minimum"), "-9007199254740991");
  EXPECT_EQ(at("EverythingInput/properties/signed/maximum"), "9007199254740991");
  EXPECT_EQ(at("EverythingInput/properties/unsigned/minimum"), "0");
  EXPECT_EQ(at("Everything/properties/color/enum"), R"(["red","dark blue"])");
  EXPECT_EQ(at("Everything/properties/place/properties/x/minimum"), "-128");
  EXPECT_EQ(at("Everything/properties/hex/contentEncoding"), R"("base16")");
  EXPECT_EQ(at("Everything.Inner/required"), R"(["other_name"])");
  EXPECT_EQ(at("Everything/properties/pay/properties/split/oneOf"),
            R"([{"$ref":"#/components/schemas/Everything"},{"type":"null"}])");
}

struct waiting_room : entity<json_test::Everything> {
  using requests = list<json_test::Everything>;
  void on(json_test::Everything::Reader, responder<no_reply>) {}
};

TEST(OpenApi, RequiresTheIdOfAnAcceptedRequestAndHasTheCodeOfARejection) {
  const auto document = openapi_document("program", "", {service{"s"}.add<waiting_room>("room")});
  const auto schemas = nlohmann::json::parse(document)["components"]["schemas"];
  EXPECT_EQ(schemas.at("AcceptedRequest").at("required").dump(), R"(["outcome","id"])");
  EXPECT_TRUE(schemas.at("HttpOutcome").at("properties").contains("code"));
}

}  // namespace
}  // namespace understudy

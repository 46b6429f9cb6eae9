// Tests the Cap'n Proto bodies of HTTP calls with the messages that JSON cannot express.
#include "runtime/core/transport/capnp_body.hpp"

#include <gmock/gmock.h>

#include <cstring>

#include "messages/entity.capnp.h"
#include "tests/runtime/core/json/json_test.capnp.h"

namespace understudy::capnp_body_test {
namespace {

using json_test::Everything;
using testing::HasSubstr;
using testing::Not;

class CapnpBody : public testing::Test {
 protected:
  ~CapnpBody() noexcept override = default;

  /// Returns the error, or an empty string.
  template <class Root = Everything>
  std::string decode(const std::string& bytes) {
    const auto decoded = from_capnp(bytes, received.initRoot<Root>());
    return decoded ? "" : decoded.error().text;
  }
  /// Returns the pointer of a field of `request`, without its type.
  capnp::AnyPointer::Builder pointer(const char* name) {
    const auto field = capnp::Schema::from<Everything>().getFieldByName(name);
    return sent.getRoot<capnp::AnyStruct>()
        .getPointerSection()[field.getProto().getSlot().getOffset()];
  }

  capnp::MallocMessageBuilder sent{1u << 14}, received;
  Everything::Builder request = sent.initRoot<Everything>();
};

TEST_F(CapnpBody, IsExactlyOneMessageOfTheRightTypes) {
  request.setText("\xff");  // As in JSON, a Text need not be UTF-8.
  const auto bytes = to_bytes(sent);
  EXPECT_EQ(decode(bytes), "");
  for (const auto& other : {std::string{}, bytes + 'x', bytes + bytes, bytes.substr(0, 24)})
    EXPECT_NE(decode(other), "");
  pointer("inner").setAs<capnp::Text>("no struct");
  EXPECT_THAT(decode(to_bytes(sent)), HasSubstr("is invalid"));
  sent.initRoot<message::Invoke>().getBody().setAs<capnp::Text>("untyped");
  EXPECT_THAT(decode<message::Invoke>(to_bytes(sent)), HasSubstr("AnyPointer"));
}

TEST_F(CapnpBody, HasTheNestingLimitOfJson) {
  for (int level = 1; level < 32; ++level) request = request.getPay().initSplit();
  EXPECT_EQ(decode(to_bytes(sent)), "");
  request.getPay().initSplit();
  EXPECT_THAT(decode(to_bytes(sent)), HasSubstr("nested"));
}

TEST_F(CapnpBody, CannotBeAmplifiedByOverlappingObjects) {
  request.initBlobs(2).init(0, 8192);
  auto bytes = to_bytes(sent);
  EXPECT_EQ(decode(bytes), "");
  // Copies the first pointer over the second, with the offset 0 instead of 1.
  auto* second = &bytes[bytes.size() - 8192 - 8];
  std::memcpy(second, second - 8, 8);
  second[0] = 1;
  EXPECT_THAT(decode(bytes), HasSubstr("traversal limit"));
}

TEST_F(CapnpBody, MayHaveManyPointersIntoOtherSegments) {
  capnp::MallocMessageBuilder segments;
  for (auto each : segments.initRoot<Everything>().initChildren(3000)) {
    each.setText("text");
    each.initInner();
  }
  ASSERT_GT(segments.getSegmentsForOutput().size(), 2u);
  EXPECT_EQ(decode(to_bytes(segments)), "");
}

TEST_F(CapnpBody, CannotBeAmplifiedBySmallElements) {
  pointer("children").initAsListOfAnyStruct(0, 0, 500);
  EXPECT_EQ(decode(to_bytes(sent)), "");
  pointer("children").initAsListOfAnyStruct(0, 0, 1000);
  EXPECT_THAT(decode(to_bytes(sent)), HasSubstr("traversal limit"));
  pointer("children").initAs<capnp::Data>(100'000);  // Each byte reads as a struct.
  EXPECT_THAT(decode(to_bytes(sent)), HasSubstr("8 MiB"));
  EXPECT_LT(received.getRoot<Everything>().totalSize().wordCount, 100u);
  EXPECT_FALSE(to_bounded_capnp(request.asReader(), 1u << 20));
}

TEST_F(CapnpBody, DropsTheFormerMemberOfAUnion) {
  request.getPay().setCard("secret");
  request.getPay().setNothing();
  ASSERT_THAT(to_bytes(sent), HasSubstr("secret"));
  EXPECT_THAT(*to_bounded_capnp(request.asReader(), 4096), Not(HasSubstr("secret")));
  EXPECT_EQ(decode(to_bytes(sent)), "");
  EXPECT_THAT(to_bytes(received), Not(HasSubstr("secret")));
}

TEST_F(CapnpBody, KeepsAnUnknownUnionMemberOnlyInAReply) {
  const auto pay = capnp::Schema::from<Everything::Pay>().getProto().getStruct();
  sent.getRoot<capnp::AnyStruct>().getDataSection()[2 * pay.getDiscriminantOffset()] = 9;
  EXPECT_THAT(decode(to_bytes(sent)), HasSubstr("a union member of Everything"));
  EXPECT_EQ(to_bounded_capnp(request.asReader(), 4096), to_bytes(sent));
}

TEST_F(CapnpBody, MustNameItsRecord) {
  service::request_type type{};
  type.request = capnp::Schema::from<Everything>();
  type.keys_of = [](capnp::AnyPointer::Reader body) {
    return key_set{.keys = {body.getAs<Everything>().getText()}};
  };
  EXPECT_FALSE(request_from_capnp(to_bytes(sent), type, received));
  request.setText("");
  EXPECT_TRUE(request_from_capnp(to_bytes(sent), type, received));
}

}  // namespace
}  // namespace understudy::capnp_body_test

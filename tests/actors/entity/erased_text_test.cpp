// Tests that the test kit fails a handler that uses a text after it has replaced that text.
#include <understudy/testing.hpp>

#include <gmock/gmock.h>

#include "tests/support/fragile.capnp.h"

namespace understudy::fragile {
namespace {

/// Sets the name, and returns the old one, which is erased unless the request asks for a copy.
std::string replace_name(Names::Builder names, Rename::Reader request) {
  const auto old = names.asReader().getName();
  const std::string copy{old.begin(), old.size()};
  names.setName(request.getName());
  return request.getCopies() ? copy : std::string{old.begin(), old.size()};
}

struct name_tag : entity<Names> {
  using requests = list<Rename>;
  using messages = list<Names>;
  using tables = list<table<Names, "names">>;
  void on(Rename::Reader request, Names::Builder reply) {
    auto names = request.getUse() == Rename::Use::ROW ? rows<Names>().edit("k") : edit();
    const auto old = "was " + replace_name(names, request);
    if (request.getUse() == Rename::Use::REPLY) names = reply;
    if (request.getUse() == Rename::Use::TIMER) names = timer<Names>(std::chrono::hours{1});
    names.setPrevious({old.c_str(), old.size()});
  }
  void on(Names::Reader) {}
};

auto renaming(const std::string& name, Rename::Use use, bool copies) {
  return [name, use, copies](Rename::Builder out) {
    out.setName({name.c_str(), name.size()});
    out.setUse(use);
    out.setCopies(copies);
  };
}

TEST(ErasedText, FailsAnEntityThatStoresSendsOrReturnsIt) {
  using Use = Rename::Use;
  for (const auto use : {Use::STORE, Use::REPLY, Use::TIMER, Use::ROW}) {
    alone<name_tag> tag{"k"};
    for (const auto& name :
         {std::string{"bob"}, std::string(3, '\0'), std::string{"eve"}, std::string{"ann"}})
      EXPECT_TRUE(tag.call<Rename>(renaming(name, use, true)).done()) << "a client may send NUL";
    EXPECT_THAT(tag.call<Rename>(renaming("carol", use, false)).error_message(),
                testing::HasSubstr("3 NUL bytes to Names.previous"));
  }
}

TEST(ErasedText, FailsEntitiesAndRecordHandlersInTheSimulator) {
  service tags{"tags"};
  tags.add<name_tag>("tag").on<Rename, Names>(
      [](Rename::Reader) { return std::string{"k"}; },
      [](record<Names>& stored, Rename::Reader request, Names::Builder) {
        const auto old = replace_name(stored.edit(), request);
        stored.edit().setPrevious({old.c_str(), old.size()});
      });
  simulated_cluster cluster{{}, tags};
  cluster.allow_failure("copy the old text");
  auto& client = cluster.client_at("a");
  for (const bool copies : {true, true, false}) {
    const auto fill = renaming("ann", Rename::Use::STORE, copies);
    EXPECT_EQ(client.call<Rename>(ref<name_tag>{"k"}, fill).wait().done(), copies);
    EXPECT_EQ((client.call<Rename, Names>(service_ref{"tags"}, fill).wait().done()), copies);
  }
}

}  // namespace
}  // namespace understudy::fragile

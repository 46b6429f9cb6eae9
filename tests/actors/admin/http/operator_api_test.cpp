// Tests how an operator's request reaches all partitions, against a fake gateway.
#include <understudy/entity.hpp>

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "tests/actors/admin/http/admin_fixture.hpp"
#include "tests/runtime/live/net/raw_http.hpp"

#include "messages/inspection.capnp.h"

namespace understudy::test {
namespace {

constexpr std::uint32_t partition_count = 10;
constexpr unsigned attempts_max =
    8;  // The first burst, its rest, and one after each of six pauses.

struct item : entity<Everything> {
  using requests = list<Everything>;
  void on(Everything::Reader) {}
};

struct OperatorApi : AdminApi {
  OperatorApi() : AdminApi{long_timeout} {
    service shop{"shop"};
    shop.add<item>("item");
    std::const_pointer_cast<node_context>(node)->entity_host =
        std::make_shared<entities::entity_host>(
            entities::entity_host::settings{{{shop, partition_count}}});
  }

  /// Makes the partition with the number n reject its first `rejections(n)` requests as overloaded.
  void overload(std::function<unsigned(std::uint32_t)> rejections) {
    const auto reply = [this, rejections](const local_message& received) {
      for (const auto& each : received.get<execute_batch>()->requests) {
        const auto partition = each.body->getRoot<message::OperatorRequest>().getPartition();
        each.callback(
            attempts[partition]++ < rejections(partition)
                ? call_outcome{outcome_kind::rejected, message::Reason::OVERLOADED, "busy"}
                : call_outcome{.kind = outcome_kind::done,
                               .reply = entities::serialize<message::OperatorReply>([](auto) {})});
      }
    };
    const auto run = [](const task& work) { work(); };
    // CAF 0.17 binds a null reference if a function-based actor has no arguments.
    actors.push_back(system.spawn([reply, run](int) { return caf::behavior{reply, run}; }, 0));
    node->registry->add(gateway_key("shop"), actors.back());
  }
  http_response park() {
    return send_request({"POST",
                         "/api/v1/pending/shop/item/park",
                         "",
                         {{"all_types", "true"}, {"all_keys", "true"}}});
  }

  std::array<std::atomic<unsigned>, partition_count> attempts = {};
};

TEST_F(OperatorApi, AsksOnlyTheOverloadedPartitionsAgain) {
  overload([](std::uint32_t partition) { return partition / 4; });
  const auto response = park();
  EXPECT_EQ(response.status, 200) << response.body;
  for (std::uint32_t i = 0; i < partition_count; ++i) EXPECT_EQ(attempts[i], i / 4 + 1) << i;
}

TEST_F(OperatorApi, OutlastsAnOverloadThatRejectsWholeBursts) {
  overload([](std::uint32_t partition) { return partition < 7 ? 0 : 3; });
  const auto response = park();
  EXPECT_EQ(response.status, 200) << response.body;
}

TEST_F(OperatorApi, ReportsALastingOverload) {
  overload([](std::uint32_t partition) { return partition < 7 ? 0 : 100; });
  EXPECT_THAT(park().body, HasSubstr("7 of 10 partitions have confirmed the request; repeat it to "
                                     "complete it (shop/7: busy)"));
  EXPECT_EQ(attempts[7], attempts_max);
}

// A receiver that a release has removed may have work in the partition that has not replied.
TEST_F(OperatorApi, DeniesAReceiverOnlyIfAllPartitionsHaveReplied) {
  overload([](std::uint32_t partition) { return partition == 7 ? attempts_max : 0; });
  const auto park_removed = [this] {
    return send_request({"POST",
                         "/api/v1/pending/shop/removed/park",
                         "",
                         {{"all_types", "true"}, {"all_keys", "true"}}});
  };
  EXPECT_THAT(park_removed().body, HasSubstr("a partition has not replied: shop/7: busy"));
  EXPECT_EQ(park_removed().status, 404);
}

}  // namespace
}  // namespace understudy::test

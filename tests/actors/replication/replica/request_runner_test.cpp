// Tests the order of the refusals that all replication patterns share, for every combination of
// their causes.
#include "actors/replication/replica/requests/request_runner.hpp"
#include "tests/runtime/storage/log/log_harness.hpp"

#include <gmock/gmock.h>

#include <bit>

namespace understudy {
namespace {

class RequestRunner : public testing::Test {
 protected:
  static constexpr std::int64_t gibibyte = 1 << 30;

  struct empty_memory final : memory_probe {
    memory_sample sample() override { return {.limit = gibibyte}; }
  };
  struct view_with_a_put {
    bool has_changes() const { return true; }
    bool counts_as_delete() const { return false; }
    bool adds_data() const { return true; }
    std::size_t bytes() const { return 100; }
  };

  RequestRunner() {
    context.ports.clock = std::make_shared<test::log_clock>();
    context.memory = std::make_shared<memory_limit>("a", std::make_shared<empty_memory>());
    request.setType(1);  // Work without a type runs in the background, and may use the reserves.
    request.setIdempotencyKey(1);
  }

  static std::string text_or_none(const std::optional<rejection>& refused) {
    return refused ? refused->text : "none";
  }

  node_context context;
  service target{"any"};
  handler_timer timer;
  request_runner runner{context, target, timer, {}};
  std::shared_ptr<capnp::MessageBuilder> builder = std::make_shared<capnp::MallocMessageBuilder>();
  message::Request::Builder request = builder->initRoot<message::Request>();
};

TEST_F(RequestRunner, RefusesAWriteForTheFirstCauseInItsOrder) {
  const std::array expected{"too large",    "the log",          "memory limit",
                            "the disks of", "idempotency keys", "none"};
  const auto peer = node_id_of("b");
  for (unsigned causes = 0; causes < 32; ++causes) {
    const auto has = [causes](unsigned cause) { return (causes >> cause & 1u) != 0; };
    runner.limits.bytes_max = has(0) ? 99 : 100;
    std::optional<rejection> log_refusal;
    if (has(1)) log_refusal = rejection{message::Reason::DISK_FULL, "the log is full"};
    context.memory->on_peer_report(peer, "b",
                                   {.limit = gibibyte,
                                    .room = has(2) ? 0 : gibibyte / 2,
                                    .key_share = has(4) ? 0u : 1u << 28});
    context.disk_space->on_peer_report(peer, has(3) ? -gibibyte : gibibyte);

    const auto refused =
        runner.admit_write(request.asReader(), view_with_a_put{}, /*reply=*/"", /*bytes=*/100,
                           log_refusal, [](node_id) { return true; }, {&peer, 1});
    const auto first = static_cast<std::size_t>(std::countr_zero(causes | 32u));
    EXPECT_THAT(text_or_none(refused), testing::HasSubstr(expected.at(first))) << causes;
  }
}

TEST_F(RequestRunner, RefusesARequestForTheFirstCauseInItsOrder) {
  const std::array expected{"no turn", "a restore", "replies to this batch", "none"};
  const rejection late{message::Reason::OVERLOADED, "no turn"};
  runner.replied_bytes_max = 100;
  for (unsigned causes = 0; causes < 8; ++causes) {
    runner.marker_reason = (causes & 2u) != 0 ? "a restore" : nullptr;
    runner.replied_bytes = (causes & 4u) != 0 ? 100 : 99;
    const auto refused = runner.admit(request.asReader(), (causes & 1u) != 0 ? &late : nullptr);
    const auto first = static_cast<std::size_t>(std::countr_zero(causes | 8u));
    EXPECT_THAT(text_or_none(refused), testing::HasSubstr(expected.at(first))) << causes;
  }
}

}  // namespace
}  // namespace understudy

// Unit tests for dispatch_table, which routes a frame to the handlers for the frame's message type.
#include "messages/handlers.hpp"
#include "tests/messages/frame_samples.hpp"

#include <gtest/gtest.h>

#include <stdexcept>

namespace understudy::test {
namespace {

TEST(DispatchTable, CallsTheHandlerForTheMessageType) {
  std::string calls;
  dispatch_table table{{
      on<message::Heartbeat>(
          [&](message::Heartbeat::Reader, const sender&) { calls += "heartbeat"; }),
      on<message::Hello>([&](message::Hello::Reader hello, const sender& from) {
        calls += std::string{hello.getNode().cStr()};
        EXPECT_EQ(from.reply_address(), (address{node_id{11}, actor_key{12}}));
        EXPECT_EQ(from.epoch, epoch{14});
      }),
  }};
  EXPECT_TRUE(table.dispatch(hello_frame("a")));
  EXPECT_EQ(calls, "a");
}

// Several clients in one actor register shared handlers, because a reply may be for any of the
// clients.
TEST(DispatchTable, CallsAllSharedHandlers) {
  std::string calls;
  dispatch_table table;
  for (const char* each : {"a", "b"})
    table.add(on<message::Hello>([&calls, each](auto, const sender&) { calls += each; }));
  auto shared = on<message::Heartbeat>([&](auto, const sender&) { calls += "x"; });
  shared.is_shared = true;
  table.add(shared);
  table.add(shared);
  EXPECT_TRUE(table.dispatch(hello_frame("a")));
  EXPECT_EQ(calls, "a") << "only the first unshared handler runs";
  EXPECT_TRUE(table.dispatch(make_frame<message::Heartbeat>(sample_envelope(), [](auto) {})));
  EXPECT_EQ(calls, "axx");
}

TEST(DispatchTable, PassesTheFrameToAFrameHandlerWithoutCopying) {
  frame kept;
  dispatch_table table{
      {on_frame<message::Hello>([&](const frame& f, const sender&) { kept = f; })}};
  const auto sent = hello_frame("a");
  EXPECT_TRUE(table.dispatch(sent));
  EXPECT_EQ(kept.payload().data(), sent.payload().data());
}

TEST(DispatchTable, ReportsAnUnknownMessageType) {
  EXPECT_FALSE(dispatch_table{}.dispatch(hello_frame("a")));
}

TEST(DispatchTable, PropagatesExceptionsFromHandlers) {
  dispatch_table table{{on<message::Hello>(
      [](message::Hello::Reader, const sender&) { throw std::runtime_error{"boom"}; })}};
  EXPECT_THROW((void)table.dispatch(hello_frame("a")), std::runtime_error);
}

}  // namespace
}  // namespace understudy::test

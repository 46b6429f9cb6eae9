// Tests the turns, the alarms and the wake-ups of an HTTP socket thread.
#include "runtime/live/net/http/http_exchange.hpp"
#include "runtime/live/net/http/socket_events.hpp"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <thread>

namespace understudy {
namespace {

struct SocketEvents : testing::Test {
  /// A descriptor that takes a turn whenever it becomes readable, and then notes its name.
  struct reader {
    reader(SocketEvents& test, char name)
        : watch(
              test.events, descriptor.get(),
              [this](std::uint32_t flags) {
                if ((flags & EPOLLIN) != 0) watch.wake();
              },
              [&test, name] { test.turns += name; }) {}

    void make_readable() const { (void)::eventfd_write(descriptor.get(), 1); }

    const owned_socket descriptor{::eventfd(0, EFD_CLOEXEC)};
    socket_events::watch watch;
  };

  /// Polls without waiting, and returns the names of the readers that take a turn.
  std::string serve() {
    events.poll(events.now());
    while (events.has_turns()) events.run_next_turn();
    return std::exchange(turns, {});
  }

  socket_events events;
  std::string turns;
};

TEST_F(SocketEvents, GiveEachWatchOneTurnInTheOrderOfTheWakeUps) {
  reader a{*this, 'a'};
  reader b{*this, 'b'};
  reader c{*this, 'c'};
  b.watch.wake();
  a.watch.wake();
  b.watch.wake();
  a.make_readable();
  c.make_readable();
  EXPECT_EQ(serve(), "bac");
  EXPECT_EQ(serve(), "") << "the events are edge-triggered";
}

TEST_F(SocketEvents, RingOnlyTheEarliestAlarmOfAWatch) {
  reader a{*this, 'a'};
  reader b{*this, 'b'};
  const auto later = events.now() + std::chrono::hours{1};
  a.watch.wake_by(later);
  b.watch.wake_by(later);
  b.watch.wake_by(events.now());
  b.watch.wake_by(later);
  EXPECT_EQ(serve(), "b");
  EXPECT_EQ(serve(), "");
}

TEST_F(SocketEvents, WaitNoLongerThanUntilTheNextAlarm) {
  reader a{*this, 'a'};
  const auto due = events.now() + std::chrono::milliseconds{2};
  a.watch.wake_by(due);
  while (!events.has_turns()) events.poll(time_point::max());
  EXPECT_TRUE(events.now() >= due);
}

TEST_F(SocketEvents, ForgetTheEventTheAlarmAndTheTurnOfADestroyedWatch) {
  const owned_socket descriptor{::eventfd(1, EFD_CLOEXEC)};
  std::optional<socket_events::watch> gone;
  gone.emplace(
      events, descriptor.get(), [this](std::uint32_t) { turns += "event"; },
      [this] { turns += "turn"; });
  gone->wake();
  gone->wake_by(events.now());
  gone.reset();
  EXPECT_EQ(serve(), "");
}

TEST(HttpMailbox, WakesTheSocketThreadOnlyForTheWorkOfOtherThreads) {
  http_mailbox mailbox;
  const auto is_woken = [&] { return is_readable_within({}, mailbox.wakeup_descriptor()); };
  mailbox.run_posted();
  mailbox.post([] {});
  EXPECT_TRUE(mailbox.has_posted_items());
  EXPECT_FALSE(is_woken());

  mailbox.run_posted();
  EXPECT_FALSE(mailbox.has_posted_items());
  std::thread{[&] { mailbox.post([] {}); }}.join();
  EXPECT_TRUE(mailbox.has_posted_items());
  EXPECT_TRUE(is_woken());
}

}  // namespace
}  // namespace understudy

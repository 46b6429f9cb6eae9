// Tests the role change protocol of basic_role_supervisor and supervised_role with two toy roles.
#include "actors/replication/replica/basic_role_supervisor.hpp"
#include "tests/support/manual_node.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <stdexcept>
#include <vector>

#include "messages/leader_follower.capnp.h"

namespace understudy::test::toy {
namespace {

using testing::ElementsAre;

enum class toy_role { first, second };
std::string to_string(toy_role r) {
  return r == toy_role::first ? "first" : "second";
}
bool is_valid_transition(toy_role from, toy_role to) {
  return from != to;
}

struct toy_ended {
  toy_role next;
  std::string reason = {};
};
struct start_command {};
struct change_command {
  toy_role next;
};
struct crash_command {};
using received_list = std::shared_ptr<std::vector<std::string>>;

/// Records each string that the role receives, prefixed with the role's name.
class toy_actor final : public supervised_role {
 public:
  toy_actor(caf::actor_config& config, node_ptr node, caf::actor parent, toy_role kind,
            received_list received)
      : supervised_role(config, std::move(node), std::move(parent), {}),
        kind_(kind),
        received_(std::move(received)) {}

 private:
  caf::behavior make_role_behavior() override {
    return serve(
        {},
        {[this](const std::string& text) { received_->push_back(to_string(kind_) + " " + text); },
         [this](change_command command) { hand_over(local_message{toy_ended{command.next}}); },
         [](crash_command) { throw std::runtime_error{"crash"}; }});
  }
  void on_late_message(const local_message& msg) override { defer_to_next_role(msg); }

  toy_role kind_;
  received_list received_;
};

class toy_supervisor final : public basic_role_supervisor<toy_ended> {
 public:
  toy_supervisor(caf::actor_config& config, node_ptr node, received_list received)
      : basic_role_supervisor(config, std::move(node), {"group", "toy"}, toy_role::first),
        received_(std::move(received)) {}

 private:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("toy"));
    return supervise({}, {[this](start_command) { start_role({toy_role::first}); }});
  }
  caf::actor spawn_role(toy_ended previous) override {
    return system().spawn<toy_actor>(shared_node(), handle(), previous.next, received_);
  }
  void on_role_exited(toy_ended ended) override { start_role(std::move(ended)); }

  received_list received_;
};

class RoleSupervision : public testing::Test {
 protected:
  ~RoleSupervision() override {
    caf::anon_send_exit(supervisor_, caf::exit_reason::kill);
    node_.run();
  }
  /// Sends all `messages` to the supervisor before any actor runs.
  template <class... Messages>
  void send(Messages... messages) {
    (post(supervisor_, std::move(messages)), ...);
    node_.run();
  }
  bool is_supervisor_alive() {
    return static_cast<bool>(node_.node()->registry->find(actor_key_of("toy")));
  }

  manual_node node_;
  received_list received_ = std::make_shared<std::vector<std::string>>();
  caf::actor supervisor_ = node_.system().spawn<toy_supervisor>(node_.node(), received_);
};

TEST_F(RoleSupervision, HoldsLocalMessagesUntilFirstRoleStarts) {
  send(std::string{"a"}, std::string{"b"});
  EXPECT_TRUE(received_->empty());
  send(start_command{}, std::string{"c"});
  EXPECT_THAT(*received_, ElementsAre("first a", "first b", "first c"));
}

TEST_F(RoleSupervision, DeliversMessagesInOrderAcrossRoleChanges) {
  send(start_command{}, std::string{"a"}, change_command{toy_role::second}, std::string{"b"},
       change_command{toy_role::first}, std::string{"c"}, std::string{"d"});
  EXPECT_THAT(*received_, ElementsAre("first a", "second b", "first c", "first d"));
  EXPECT_TRUE(is_supervisor_alive());
}

TEST_F(RoleSupervision, FailsOnInvalidTransition) {
  send(start_command{}, change_command{toy_role::first});
  EXPECT_FALSE(is_supervisor_alive());
}

TEST_F(RoleSupervision, FailsWhenRoleCrashes) {
  send(start_command{}, crash_command{});
  EXPECT_FALSE(is_supervisor_alive());
  EXPECT_EQ(node_.log().matching("role_crashed").size(), 1u);
}

TEST(DeferredMessages, DropOldestFrameBeforeAnyLocalMessage) {
  deferred_messages queue;
  queue.push(local_message{7});
  for (std::uint64_t i = 1; i <= deferred_messages::size_max; ++i)
    queue.push(local_message{make_frame<message::VoteReply>({0, {}, {}, {i}}, [](auto) {})});
  const auto kept = queue.take();
  ASSERT_EQ(kept.size(), deferred_messages::size_max);
  EXPECT_NE(kept[0].get<int>(), nullptr);
  EXPECT_EQ(kept[1].get<frame>()->head().epoch, epoch{2});
}

TEST(DeferredMessages, StayBoundedWithoutFrames) {
  deferred_messages queue;
  for (std::size_t i = 0; i <= deferred_messages::size_max; ++i) queue.push(local_message{i});
  const auto kept = queue.take();
  ASSERT_EQ(kept.size(), deferred_messages::size_max);
  EXPECT_EQ(*kept.front().get<std::size_t>(), 1u);
}

}  // namespace
}  // namespace understudy::test::toy

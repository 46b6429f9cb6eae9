// Tests actor::monitor() and caf_context::instance_of().
#include <understudy/caf.hpp>

#include "runtime/caf/post.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "tests/actors/application/plain/puppet.hpp"

#include "messages/entity.capnp.h"

namespace plain::monitors {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre, testing::HasSubstr, testing::IsEmpty;

/// Replies to Locate, and throws for an Add.
struct subject : us::actor {
  using requests = us::list<Add, Locate>;
  void on(Add::Reader) { throw std::runtime_error{"on purpose"}; }
  void on(Locate::Reader, Location::Builder reply) { reply.setNode(node().name); }
};
struct leader : subject {};

/// Three nodes with a puppet and a `subject` each, and with the singleton `leader` on node c.
struct Monitors : testing::Test {
  explicit Monitors(std::vector<us::app_actor> further = {})
      : cluster({.seed = us::test_seed(), .priorities = {{"c", 100}}},
                us::app_factory{[&, further] {
                  us::app made{.name = "monitors", .actors = further};
                  made.actors.push_back(us::on_each_node<puppet>("puppet", scripts));
                  made.actors.push_back(us::on_each_node<subject>("subject"));
                  made.actors.push_back(us::on_one_node<leader>("leader"));
                  return made;
                }}) {
    cluster.allow_failure("on purpose");
    cluster.advance(5s);
  }

  void run(script f) {
    cluster.client_at("a")
        .call<Play>(us::ref<puppet>{"a"}, request_for(scripts, std::move(f)))
        .wait();
  }
  /// Lets the puppet on node a monitor `target`.
  template <class T>
  void watch(const us::ref<T>& target) {
    run([this, target](puppet& it) {
      it.monitor(target).then([this](const us::instance_end& end) {
        ends.push_back(to_string(end.reason) + ": " + end.text);
      });
    });
    cluster.advance(50ms);
  }
  template <class T>
  void fail(const us::ref<T>& target, const char* from = "b") {
    cluster.client_at(from).call<Add>(target).wait();
  }
  std::size_t held_bytes() {
    return us::memory_account_of(&*cluster.node("a").context())->held(us::memory_use::connections);
  }

  script_list scripts = std::make_shared<std::vector<script>>();
  std::vector<std::string> ends;
  us::simulated_cluster cluster;
};

TEST_F(Monitors, ReportAFailureOnceWithItsText) {
  for (const auto* node : {"a", "b"}) {
    watch(us::ref<subject>{node});
    for (int i = 0; i < 2; ++i) fail(us::ref<subject>{node});
  }
  watch(us::ref<leader>{});
  fail(us::ref<leader>{});
  cluster.advance(5s);
  EXPECT_EQ(ends, std::vector<std::string>(3, "failed: on purpose"));
  EXPECT_EQ(held_bytes(), 0u);
}

TEST_F(Monitors, ReportAShutdownAsStopped) {
  watch(us::ref<subject>{"c"});
  watch(us::ref<leader>{});
  ASSERT_TRUE(cluster.node("c").stop());
  cluster.advance(10s);
  EXPECT_THAT(ends, testing::UnorderedElementsAre("stopped: subject on c has stopped",
                                                  "stopped: leader on c has stopped"));
}

TEST_F(Monitors, ReportANodeThatIsCutOffOrRestartsAsUnreachable) {
  watch(us::ref<subject>{"b"});
  cluster.network().isolate({"b"});
  cluster.advance(3s);
  EXPECT_THAT(ends, ElementsAre(HasSubstr("unreachable: subject on b is unreachable")));
  cluster.network().heal();
  cluster.advance(3s);

  watch(us::ref<subject>{"b"});
  cluster.node("b").crash();
  cluster.node("b").start();
  cluster.advance(3s);
  ASSERT_EQ(ends.size(), 2u);
  EXPECT_THAT(ends[1], HasSubstr("unreachable"));
}

TEST_F(Monitors, ReportAKilledInstanceAsFailed) {
  watch(us::ref<subject>{"b"});
  ASSERT_TRUE(us::sim::crash_actor(cluster.node("b"), "subject"));
  cluster.advance(1s);
  EXPECT_THAT(ends, ElementsAre("failed: subject on b was ended without its stop()"));
}

// A paused node does not blame the others for their silence, so only they can tell it.
TEST_F(Monitors, CompleteOnceIfTheOtherNodeHasGivenUpOnTheirs) {
  watch(us::ref<subject>{"b"});
  cluster.node("a").pause();
  cluster.advance(3s);
  cluster.node("a").resume();
  cluster.advance(1s);
  EXPECT_THAT(ends, ElementsAre("unreachable: node b has lost contact with node a"));

  watch(us::ref<subject>{"b"});
  cluster.advance(3s);
  fail(us::ref<subject>{"b"});
  cluster.advance(1s);
  EXPECT_THAT(ends, ElementsAre(testing::_, "failed: on purpose"));
}

TEST_F(Monitors, DoNotFailTheLaterCallsOfTheirActor) {
  cluster.node("b").crash();
  cluster.advance(3s);
  std::optional<us::call_result<Location>> located;
  run([&](puppet& it) {
    it.monitor(us::ref<subject>{"b"}).cancel();
    located = it.call<Locate>(us::ref<subject>{"b"}, [](auto) {}, {.timeout = 60s});
  });
  cluster.advance(10s);
  cluster.node("b").start();
  cluster.advance(3s);
  EXPECT_TRUE(located->done()) << located->error_message();
}

TEST_F(Monitors, WaitForAnInstanceAsACallDoes) {
  cluster.node("b").crash();
  cluster.advance(3s);
  watch(us::ref<subject>{"b"});
  watch(us::ref<subject>{"nowhere"});
  EXPECT_THAT(ends, ElementsAre(HasSubstr("the cluster has no node named")));
  cluster.advance(1s);
  cluster.node("b").start();
  cluster.advance(10s);
  EXPECT_EQ(ends.size(), 1u);
  fail(us::ref<subject>{"b"});
  cluster.advance(1s);
  EXPECT_EQ(ends.back(), "failed: on purpose");
}

TEST_F(Monitors, RepeatANoticeThatIsLost) {
  watch(us::ref<subject>{"b"});
  cluster.network().cut_for("b", "a", 20ms);
  fail(us::ref<subject>{"b"});
  cluster.advance(10ms);
  EXPECT_THAT(ends, IsEmpty());
  cluster.advance(3s);
  EXPECT_THAT(ends, ElementsAre("failed: on purpose"));
}

TEST_F(Monitors, CompleteIfTheNoticeOvertakesTheAttachment) {
  cluster.client_at("a").call<Locate>(us::ref<subject>{"b"}).wait();
  cluster.network().cut_for("b", "a", 5ms);
  run([this](puppet& it) {
    it.monitor(us::ref<subject>{"b"}).then([this](auto& end) { ends.push_back(end.text); });
  });
  cluster.advance(6ms);
  fail(us::ref<subject>{"b"});
  cluster.advance(3s);
  EXPECT_THAT(ends, ElementsAre("on purpose"));
}

TEST_F(Monitors, SendNothingWhileIdleOrAfterTheirEnd) {
  for (int i = 0; i < 20; ++i) watch(us::ref<subject>{"b"});
  watch(us::ref<subject>{"c"});
  fail(us::ref<subject>{"c"});
  cluster.advance(3s);
  int frames = 0;
  cluster.network().set_observer([&](const us::sim::frame_event& sent) {
    frames += sent.type == capnp::typeId<us::message::ActorRequest>() ||
              sent.type == capnp::typeId<us::message::InstanceEnded>();
  });
  cluster.advance(20s);
  cluster.network().set_observer(nullptr);
  EXPECT_EQ(frames, 0);
  EXPECT_EQ(ends.size(), 1u);
}

TEST_F(Monitors, EndWithTheirActorOrByCancel) {
  std::optional<us::monitor_handle> handle;
  run([&](puppet& it) {
    handle = it.monitor(us::ref<subject>{"b"});
    handle->then([this](auto&) { ends.emplace_back("callback"); });
    it.spawn(
        [](us::monitor_handle awaited, std::vector<std::string>* to) -> us::coroutine<> {
          const auto end = co_await awaited;
          to->push_back(to_string(end.reason));
        },
        *handle, &ends);
  });
  run([&](puppet&) { handle->cancel(); });
  EXPECT_EQ(held_bytes(), 0u);

  watch(us::ref<subject>{"b"});
  EXPECT_GT(held_bytes(), 0u);
  run([](puppet&) { throw std::runtime_error{"on purpose"}; });
  fail(us::ref<subject>{"b"});
  cluster.advance(1s);
  EXPECT_EQ(held_bytes(), 0u);
  EXPECT_THAT(ends, ElementsAre("cancelled"));
}

TEST_F(Monitors, AreBoundedByTheMemoryAccount) {
  us::memory_claim ballast{&*cluster.node("a").context(), us::memory_use::connections};
  ballast.set(ballast.limit() - 10'000);
  for (int i = 0; i < 10; ++i) watch(us::ref<subject>{"b"});
  ASSERT_THAT(ends, testing::SizeIs(testing::AllOf(testing::Gt(0u), testing::Lt(10u))));
  EXPECT_THAT(ends.front(), HasSubstr("too many monitors"));
}

TEST_F(Monitors, NeedOneInstance) {
  run([](puppet& it) {
    EXPECT_THAT([&] { (void)it.monitor(us::ref<subject>{}); },
                testing::ThrowsMessage<std::invalid_argument>(HasSubstr("name its node")));
    EXPECT_THROW((void)it.monitor(us::ref<leader>{"a"}), std::invalid_argument);
  });
}

TEST_F(Monitors, ReportASingletonThatHasMovedAwayFromAHangingNode) {
  watch(us::ref<leader>{});
  cluster.client_at("c").call<Play>(us::ref<puppet>{"c"},
                                    request_for(scripts, [](puppet&) { us::simulate_work(8s); }));
  cluster.advance(6s);
  EXPECT_THAT(ends, ElementsAre("unreachable: leader on c has been replaced"));
}

TEST(MonitorsAlone, EndWhenTheTestEndsTheInstance) {
  lone_puppet alone;
  const auto probe = alone.it.probe(us::ref<leader>{});
  std::string text;
  alone.run([&](puppet& it) {
    it.monitor(us::ref<leader>{}).cancel();
    it.monitor(us::ref<leader>{}).then([&](auto& end) { text += end.text; });
  });
  EXPECT_EQ(probe.monitor_count(), 1u);
  probe.end_instance({us::end_reason::failed, "no database"});
  EXPECT_EQ(text, "no database");
  EXPECT_THROW(probe.end_instance(), std::logic_error);
}

TEST(MonitorsAlone, NeedOneInstance) {
  lone_puppet alone;
  bool is_refused = false;
  alone.run([&](puppet& it) {
    try {
      it.monitor(us::ref<puppet>{"any"}).cancel();
    } catch (const std::invalid_argument&) {
      is_refused = true;
    }
  });
  EXPECT_TRUE(is_refused);
}

// -- Ordinary CAF actors

using observer = us::caf_actor<Location(Locate)>;
std::vector<std::string> exit_reasons;

/// Passes each request to the first instance of `leader`.
caf::behavior observe(caf::event_based_actor* self, const us::caf_context& context) {
  const auto instance = context.instance_of(us::ref<leader>{});
  self->set_down_handler([self, is_on_a = context.node == "a"](const caf::down_msg& down) {
    if (is_on_a) exit_reasons.push_back(us::exit_reason_text(self->system(), down.reason));
  });
  self->monitor(instance);
  return {[self, instance](us::caf_message<Locate> locate) {
    return self->delegate(instance, locate);
  }};
}

struct InstanceHandles : Monitors {
  InstanceHandles()
      : Monitors({us::on_each_node<observer>("observer", observe, us::caf_context{})}) {
    exit_reasons.clear();
  }
  auto locate() { return cluster.client_at("a").call<Locate>(us::ref<observer>{"a"}); }
};

TEST_F(InstanceHandles, ExitWithTheirInstance) {
  EXPECT_EQ(locate().wait().reply().getNode(), "c");
  fail(us::ref<leader>{});
  cluster.advance(1s);
  EXPECT_THAT(exit_reasons, ElementsAre("on purpose"));
  EXPECT_TRUE(locate().wait().rejected());
}

TEST_F(InstanceHandles, NeverReachTheSuccessor) {
  // The notice is lost, and the call finds the next instance before its repetition.
  cluster.network().cut_for("c", "a", 20ms);
  fail(us::ref<leader>{}, "c");
  cluster.advance(100ms);
  ASSERT_THAT(exit_reasons, IsEmpty());
  EXPECT_THAT(locate().wait().error_message(), HasSubstr("that instance of leader has ended"));
}

using finisher = us::caf_actor<>;

caf::behavior finish_later(caf::event_based_actor* self) {
  self->delayed_send(self, 10s, 1);
  return {[self](int) { self->quit(); }};
}

struct MonitorsOfCafActors : Monitors {
  MonitorsOfCafActors() : Monitors({us::on_each_node<finisher>("finisher", finish_later)}) {}
};

TEST_F(MonitorsOfCafActors, ReportOneThatQuitsOrHasQuit) {
  watch(us::ref<finisher>{"b"});
  EXPECT_THAT(ends, IsEmpty());
  cluster.advance(10s);
  watch(us::ref<finisher>{"b"});
  EXPECT_EQ(ends, std::vector<std::string>(2, "stopped: finisher on b has finished"));
}

}  // namespace
}  // namespace plain::monitors

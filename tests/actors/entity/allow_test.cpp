// Tests allow() of entities and plain actors, alone and in a cluster of each pattern.
// tests/system/site/access_test.py follows it through the HTTP API.
#include <understudy/alone.hpp>

#include "tests/actors/entity/backup_cluster.hpp"
#include "tests/actors/entity/flows.hpp"

#include <gmock/gmock.h>

#include <optional>
#include <string>
#include <vector>

namespace courier::allowing {
namespace {

using flows::Ask;
using flows::Notes;
using flows::Page;
using flows::Release;
using flows::Reset;
using testing::ElementsAre;
using us::message::Reason;

/// The text of the state is the name of the owner, which Release sets.
struct diary : us::entity<Notes> {
  using requests = us::list<Release, Page>;
  using messages = us::list<Reset>;
  static constexpr bool tolerates_repeats = true;

  bool allow(const us::principal& who) const {
    return exists() && who.name == read().getText().cStr();
  }
  bool allow(const us::principal& who, Release::Reader claim) const {
    return allow(who) || (!exists() && !who.name.empty() && who.name == claim.getText().cStr());
  }

  void on(Release::Reader claim) { edit().setText(claim.getText()); }
  Notes::Reader on(Page::Reader) const { return read(); }
  void on(Reset::Reader) { edit().setCount(read().getCount() + 1); }
};

/// Replies late, and only to the program.
struct vault : us::entity<flows::Fill> {
  using requests = us::list<Ask, Page>;
  bool allow(const us::principal&) const { return false; }
  void on(Ask::Reader, us::responder<Ask>) { edit(); }
  void on(Page::Reader, Page::Builder out) { out.setKey("the program's secret"); }
};

/// Serves only the group `staff`, except that it reads a diary for anybody.
struct porter : us::actor {
  using requests = us::list<Reset, Page>;
  bool allow(const us::principal& who) const { return who.is_in(group); }
  bool allow(const us::principal&, Page::Reader) const { return true; }

  us::coroutine<> on(Reset::Reader) { co_await after(1ms); }
  us::coroutine<> on(Page::Reader) {
    const us::submit_options as_caller{.on_behalf_of = caller()};
    (void)(co_await call<Page>(us::ref<diary>{"d"}, {}, as_caller)).reply();
  }

  std::string group = "staff";
};

auto owned_by(const std::string& name) {
  return [name](Release::Builder claim) { claim.setText(name); };
}

/// An empty name is that of a visitor.
us::submit_options as(const std::string& name, const std::vector<std::string>& groups = {}) {
  return {.on_behalf_of = us::principal{name, groups}};
}

struct diaries : courier_cluster {
  explicit diaries(replication_pattern pattern = replication_pattern::leader_follower)
      : courier_cluster(
            {.seed = us::test_seed(), .partitions = 4, .replication = pattern}, [pattern] {
              auto service = us::service{"diaries"}.add<diary>("diary").last_write_wins<Notes>();
              if (pattern == replication_pattern::leader_follower) service.add<vault>("vault");
              return us::app{.name = "test",
                             .services = {service},
                             .actors = {us::on_each_node<porter>("porter")}};
            }) {
    advance(3s);
  }

  /// Lets ann claim the diary `own`, and waits until all replicas know.
  void give_to_ann() {
    ASSERT_TRUE(client_at("a").call<Release>(own, owned_by("ann"), as("ann")).wait().done());
    advance(1s);
  }

  const us::ref<diary> own{"d"};
};

TEST(Allow, RunsBeforeEachRequestAndReadForSomebody) {
  for (const auto pattern : backup_patterns) {
    diaries cluster{pattern};
    auto& client = cluster.client_at("b");
    const auto& own = cluster.own;
    EXPECT_EQ(client.call<Page>(own, {}, as("")).wait().http_status(), 403) << "an empty owner";
    EXPECT_EQ(client.call<Release>(own, owned_by("ann"), as("eve")).wait().http_status(), 403);
    cluster.give_to_ann();

    for (const std::string name : {"ann", "eve", ""}) {
      const int expected = name == "ann" ? 200 : 403;
      EXPECT_EQ(client.call<Page>(own, {}, as(name)).wait().http_status(), expected) << name;
      EXPECT_EQ(client.call<Reset>(own, {}, as(name)).wait().http_status(), expected) << name;
      EXPECT_EQ(client.read(own, as(name)).wait().http_status(), expected) << name;
    }
    EXPECT_TRUE(client.call<Reset>(own).wait().done()) << "the program's own call";
    EXPECT_EQ(client.read(own).wait().reply().getCount(), 2u);
  }
}

TEST(Allow, EndsAWatchAtTheFirstEventThatItRefuses) {
  diaries cluster;
  cluster.give_to_ann();
  std::vector<std::string> seen;
  const auto watch_as = [&](const std::string& watcher, const us::named_end_user& who) {
    const auto note = [&seen, watcher](const us::update<Notes>& update) {
      seen.push_back(watcher + " " +
                     (update.has_ended() ? "refused" : update.state().getText().cStr()));
    };
    cluster.client_at("b").watch<Page>(cluster.own, Page::Reader{}, note, who);
    cluster.advance(1s);
  };
  watch_as("program", {});
  watch_as("visitor", us::principal{});
  watch_as("ann", us::principal{"ann"});
  EXPECT_THAT(std::exchange(seen, {}), ElementsAre("program ann", "visitor refused", "ann ann"));

  ASSERT_TRUE(cluster.client_at("a").call<Release>(cluster.own, owned_by("bob")).wait().done());
  cluster.advance(1s);
  EXPECT_THAT(seen, testing::UnorderedElementsAre("program bob", "ann refused"));
}

TEST(Allow, TakesAFailedLoginForAVisitor) {
  diaries cluster;
  auto& client = cluster.client_at("a");
  const us::ref<vault> safe{"v"};
  const std::optional<us::principal> failed_login;
  EXPECT_EQ(client.call<Page>(safe, {}, {.on_behalf_of = failed_login}).wait().reason(),
            Reason::FORBIDDEN);
  EXPECT_TRUE(client.call<Page>(safe, {}, {.on_behalf_of = {}}).wait().done());
}

TEST(Allow, KeepsTheRepliesOfTheProgramFromVisitors) {
  diaries cluster;
  auto& client = cluster.client_at("a");
  const us::ref<vault> safe{"v"};
  auto guessed = as("");
  guessed.idempotency_key = 7;
  ASSERT_TRUE(client.call<Page>(safe, {}, {.idempotency_key = 7}).wait().done());
  EXPECT_EQ(client.call<Page>(safe, {}, guessed).wait().reason(), Reason::FORBIDDEN);

  const auto open = client.call<Ask>(safe, {}, {.idempotency_key = 8, .timeout = 1s}).wait();
  ASSERT_TRUE(open.accepted());
  EXPECT_TRUE(client.resume<Ask>(safe, open.id(), us::principal{}).wait().unknown());
  EXPECT_TRUE(client.resume<Ask>(safe, open.id()).wait().accepted());
}

TEST(Allow, OfAnActorRunsOnEachNodeAndFollowsTheCaller) {
  diaries cluster;
  cluster.give_to_ann();
  auto& client = cluster.client_at("a");
  for (const auto* node : {"a", "b"}) {
    const us::ref<porter> door{node};
    EXPECT_TRUE(client.call<Reset>(door).wait().done()) << "the program's own call";
    EXPECT_TRUE(client.call<Reset>(door, {}, as("bob", {"staff"})).wait().done());
    EXPECT_TRUE(client.call<Page>(door, {}, as("ann")).wait().done());
    for (const std::string name : {"eve", ""}) {
      EXPECT_EQ(client.call<Reset>(door, {}, as(name)).wait().reason(), Reason::FORBIDDEN);
      EXPECT_EQ(client.call<Page>(door, {}, as(name)).wait().reason(), Reason::FORBIDDEN);
    }
  }
}

TEST(Allow, RunsForAnEntityAlone) {
  us::alone<diary> it{"d"};
  EXPECT_EQ(it.call<Page>().reason(), Reason::FORBIDDEN) << "a request comes from a visitor";
  EXPECT_TRUE(it.as("ann").call<Release>(owned_by("ann")).done());
  EXPECT_TRUE(it.call<Page>().done());
  EXPECT_EQ(it.as("eve").call<Reset>().reason(), Reason::FORBIDDEN);
  EXPECT_TRUE(us::alone<diary>{"d"}.call<Reset>().done()) << "a message comes from the program";
}

TEST(Allow, RunsForAnActorAlone) {
  us::alone<porter> it{"a"};
  EXPECT_EQ(it.call<Reset>().wait().reason(), Reason::FORBIDDEN);
  EXPECT_TRUE(it.deliver<Reset>("a send of an entity").wait().done());
  EXPECT_TRUE(it.as("bob", {"staff"}).call<Reset>().wait().done());
  it->group = "guards";
  EXPECT_EQ(it.call<Reset>().wait().reason(), Reason::FORBIDDEN);
}

}  // namespace
}  // namespace courier::allowing

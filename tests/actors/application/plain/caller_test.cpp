// Tests caller() in a plain actor: where it holds, and how a call passes it on.
#include "tests/actors/application/plain/puppet.hpp"

namespace plain::callers {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

void log_caller(puppet& self) {
  self.log(self.caller().name);
}

TEST(CallerOfAnActor, OutlastsTheReplyInCallbacksAndCoroutines) {
  lone_puppet lone;
  for (const auto* name : {"ann", "bob", ""}) {
    lone.it.as(name);
    lone.run([](puppet& self) {
      self.after(1s, [&self] { self.run_job([] {}).then([&self](auto) { log_caller(self); }); });
      self.spawn(
          [](puppet& own) -> us::coroutine<> {
            co_await own.after(2s);
            log_caller(own);
          },
          self);
    });
    lone.it.advance(1ms);
  }
  lone.it.advance(3s);
  EXPECT_THAT(lone.it.log_lines(), ElementsAre("ann", "bob", "", "ann", "bob", ""));
}

TEST(CallerOfAnActor, IsEmptyOutsideARequest) {
  lone_puppet lone;
  lone.it.as("ann");
  lone.run([](puppet& self) { self.poster()([&self] { log_caller(self); }); });
  lone.it.advance(1s);
  EXPECT_THAT(lone.it.log_lines(), ElementsAre(""));
}

TEST(CallerOfAnActor, ReachesAnotherNodeOnlyWithTheOption) {
  puppet_cluster puppets;
  std::vector<us::principal> seen;
  const auto record = [&seen](puppet& self) { seen.push_back(self.caller()); };
  const auto pass_on = [&](puppet& self) {
    const us::submit_options as_caller{.on_behalf_of = self.caller()};
    self.call<Play>(us::ref<puppet>{"c"}, request_for(puppets.scripts, record), as_caller);
    self.call<Play>(us::ref<puppet>{"c"}, request_for(puppets.scripts, record));
  };

  const us::principal ann{"ann", {"staff"}};
  const us::principal visitor;
  for (const auto& each : {ann, visitor}) {
    const us::submit_options options{.on_behalf_of = each};
    auto& client = puppets.cluster.client_at("a");
    client.call<Play>(us::ref<puppet>{"b"}, request_for(puppets.scripts, pass_on), options);
    puppets.cluster.advance(1s);
  }
  EXPECT_THAT(seen, ElementsAre(ann, visitor, visitor, visitor));
}

}  // namespace
}  // namespace plain::callers

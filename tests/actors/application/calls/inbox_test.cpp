// Tests what the inboxes of plain actors promise to the calls within one node.
#include <understudy/simulated_cluster.hpp>

#include "runtime/node/context.hpp"
#include "runtime/node/telemetry/telemetry.hpp"
#include "tests/actors/application/plain/puppet.hpp"

#include <cmath>
#include <string>

namespace plain::inboxes {
namespace {

using namespace std::chrono_literals;

/// Writes its letter into the trace for each Locate, and throws for an Add.
struct scribe : us::actor {
  using requests = us::list<Add, Locate, Weigh, End>;
  scribe(std::string* shared_trace, char own_letter) : trace(shared_trace), letter(own_letter) {}

  void on(Add::Reader) { throw std::runtime_error{"on purpose"}; }
  void on(Locate::Reader, Location::Builder) { *trace += letter; }
  void on(Weigh::Reader) { *trace += 'w'; }
  void on(End::Reader) { *trace += 'e'; }
  void stop() { *trace += '.'; }

  std::string* trace;
  char letter;
};
struct second_scribe : scribe {
  using scribe::scribe;
};

/// Calls the first scribe from its stop().
struct parting_guest : us::actor {
  void stop() {
    for (int i = 0; i < 3; ++i) (void)call<Locate>(us::ref<scribe>{node().name});
  }
};

struct Inboxes : testing::Test {
  Inboxes() {
    cluster.allow_failure("on purpose");
    cluster.advance(3s);
  }
  ~Inboxes() noexcept override {}  // NOLINT(modernize-use-equals-default)

  us::app make_app() {
    return {.name = "inboxes",
            .actors = {us::on_each_node<puppet>("puppet", scripts),
                       us::on_each_node<scribe>("first", &trace, 'x'),
                       us::on_each_node<second_scribe>("second", &trace, 'y'),
                       us::on_each_node<parting_guest>("guest")}};
  }
  void run(script f) {
    (void)cluster.client_at("a")
        .call<Play>(us::ref<puppet>{"a"}, request_for(scripts, std::move(f)))
        .wait();
    cluster.advance(100ms);
  }

  const us::ref<scribe> first{"a"};
  std::string trace;
  script_list scripts = std::make_shared<std::vector<script>>();
  us::simulated_cluster cluster{{.nodes = 1, .seed = us::test_seed()},
                                us::app_factory{[this] { return make_app(); }}};
};

TEST_F(Inboxes, LetNoBacklogOfOneActorDelayAnother) {
  run([this](puppet& it) {
    for (int i = 0; i < 4; ++i) (void)it.call<Locate>(first);
    (void)it.call<Locate>(us::ref<second_scribe>{"a"});
  });
  EXPECT_EQ(trace, "xyxxx");
}

TEST_F(Inboxes, PassOnTheRepliesOfAnInstanceBeforeItsEnd) {
  std::string seen;
  run([&](puppet& it) {
    it.monitor(first).then([&](const us::instance_end&) { seen += '!'; });
    for (int i = 0; i < 3; ++i)
      it.call<Locate>(first).then([&](const auto& result) { seen += result.done() ? 'd' : '?'; });
    (void)it.call<Add>(first);
  });
  EXPECT_EQ(seen, "ddd!");
}

TEST_F(Inboxes, RunNothingMoreOfAnActorWhoseCallbackHasThrown) {
  int callbacks = 0;
  run([&](puppet& it) {
    const auto throw_once = [&](const auto&) {
      ++callbacks;
      throw std::runtime_error{"on purpose"};
    };
    for (int i = 0; i < 3; ++i) it.call<Locate>(first).then(throw_once);
    it.after(1ms, [&] { ++callbacks; });
  });
  EXPECT_EQ(callbacks, 1);
  EXPECT_EQ(trace, "xxx");

  // The supervisor has learned of the failure, and starts a new object.
  cluster.advance(5s);
  run([&](puppet&) { ++callbacks; });
  EXPECT_EQ(callbacks, 2);
}

TEST_F(Inboxes, RunTheLastCallsOfAStoppedActorBeforeTheReceiversStop) {
  ASSERT_TRUE(cluster.node("a").stop());
  EXPECT_EQ(trace, "xxx..");
}

TEST_F(Inboxes, RefuseNaNFromAnActorOfTheSameNode) {
  for (const double grams : {1.0, std::nan("")})
    run([&](puppet& it) {
      const auto fill = [grams](Weigh::Builder out) { out.initParcels(1)[0].setGrams(grams); };
      it.call<Weigh>(first, fill).then([this](const auto& result) {
        if (result.rejected()) trace += '!';
      });
    });
  EXPECT_EQ(trace, "w!");
}

TEST_F(Inboxes, RefuseAnUnknownEnumerantFromAnActorOfTheSameNode) {
  for (const auto how : {Ending::REPLY, static_cast<Ending>(1000)})
    run([&](puppet& it) {
      it.call<End>(first, [how](End::Builder out) {
          out.setHow(how);
        }).then([this](const auto& result) {
        if (result.rejected()) trace += '!';
      });
    });
  EXPECT_EQ(trace, "e!");
}

TEST_F(Inboxes, CountEachCall) {
  // The calls start after the request's reply, which would bring the metrics up to date by itself.
  run([this](puppet& it) {
    it.after(1ms, [&] {
      for (int i = 0; i < 5; ++i) (void)it.call<Locate>(first);
    });
  });
  const auto totals = cluster.node("a").context()->telemetry->totals();
  const auto& counted = totals.at({"first", "Locate"});
  EXPECT_EQ(counted.count(us::request_result::done), 5u);
  EXPECT_EQ(counted.latency.count(), 5u);
}

}  // namespace
}  // namespace plain::inboxes

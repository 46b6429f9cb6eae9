// What a beginner makes of the tutorial: what would go wrong on real machines goes wrong here too,
// or is refused.
#include <understudy/actor.hpp>
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/client/service_client.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "apps/counter/counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

const auto name_in = [](auto request) { return request.getName(); };

/// Counts beside its records.
service forgetful() {
  service s{"counter"};
  s.on<Add, Total>(
      name_in, [n = std::make_shared<int>()](record<Total>&, Add::Reader, Total::Builder reply) {
        reply.setValue(++*n);
      });
  return s;
}

service adding(const std::string& name, std::int64_t factor) {
  service s{name};
  s.on<Add, Total>(name_in, [factor](record<Total>& total, Add::Reader add, Total::Builder reply) {
    total.edit().setValue(total.read().getValue() + factor * add.getAmount());
    reply.setValue(total.read().getValue());
  });
  return s;
}

app two_services() {
  return {.name = "shop", .services = {adding("seats", 1), adding("till", 100)}, .frontends = {}};
}

void a_visitor(Add::Builder add) {
  add.setName("visitors");
  add.setAmount(1);
}

std::int64_t add_at(simulated_client& client, simulated_cluster& cluster) {
  auto call = client.call<Add, Total>(a_visitor);
  cluster.advance(2s);
  return call.done() ? call.reply().getValue() : -1;
}

TEST(Beginner, WhoKeepsStateBesideTheRecordsFindsItGoneAfterACrash) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, forgetful};
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  EXPECT_EQ(add_at(cluster.client_at("a"), cluster), 1);
  cluster.node("a").crash();
  EXPECT_EQ(add_at(cluster.client_at("b"), cluster), 1);
}

TEST(Beginner, WhoGivesOneServiceForAllNodesIsToldWhyNot) {
  EXPECT_THROW((simulated_cluster{{.nodes = 1}, forgetful()}), std::invalid_argument);
}

TEST(Beginner, HasAClientOfEachServiceAndIsToldOfAWrongName) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, two_services};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  EXPECT_EQ(add_at(cluster.client_for("till", "a"), cluster), 100);
  EXPECT_EQ(add_at(cluster.client_for("seats", "b"), cluster), 1);
  EXPECT_THROW((void)cluster.client_for("tills", "a"), std::invalid_argument);
}

TEST(Beginner, IsToldWhichServiceANodeLeads) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, two_services};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  const auto told = cluster.world().timeline().text(1000);
  EXPECT_THAT(told, testing::HasSubstr("is leader of seats, epoch"));
  EXPECT_THAT(told, testing::HasSubstr("is leader of till, epoch"));
}

TEST(Beginner, WhoseServiceHasTwoHandlersForARequestIsToldAtTheStart) {
  const auto twice = [] {
    auto s = adding("counter", 1);
    s.on<Add, Total>([](records<Total>&, Add::Reader, Total::Builder) {});
    return s;
  };
  EXPECT_THROW((simulated_cluster{{.nodes = 1}, twice}), std::invalid_argument);
}

/// An actor of the program's own, with two clients of one service and one of another.
class asker final : public node_actor {
 public:
  asker(caf::actor_config& config, node_ptr node, std::shared_ptr<std::vector<std::string>> into)
      : node_actor(config, std::move(node)), into_(std::move(into)) {}

  void on_exit() override {
    node_actor::on_exit();
    clients_.clear();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("asker"));
    dispatch_table table;
    for (const char* of : {"seats", "seats", "till"}) {
      clients_.push_back(service_client::make(
          shared_node(), handle(), key(), {.service = of},
          [into = into_, of](auto, const outcome& o) {
            into->push_back(of + std::string{o.kind == outcome_kind::done ? " done" : o.text});
          }));
      clients_.back()->submit(1, [](auto, message::Request::Builder to) {
        to.setType(capnp::typeId<Add>());
        a_visitor(to.getBody().initAs<Add>());
      });
      for (const auto& each : clients_.back()->handlers()) table.add(each);
    }
    return serve(std::move(table));
  }

 private:
  std::vector<std::shared_ptr<service_client>> clients_;
  std::shared_ptr<std::vector<std::string>> into_;
};

TEST(Beginner, MayHaveAnActorOnEachNodeAndSeveralClientsInIt) {
  const auto ended = std::make_shared<std::vector<std::string>>();
  const auto program = [ended] {
    auto made = two_services();
    made.actors.push_back({"asker", [ended](caf::actor_system& system, const node_ptr& node) {
                             return caf::actor_cast<caf::actor>(system.spawn<asker>(node, ended));
                           }});
    return made;
  };
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, program};
  cluster.advance(10s);
  EXPECT_EQ(std::ranges::count(*ended, "seats done"), 6);
  EXPECT_EQ(std::ranges::count(*ended, "till done"), 3);
  EXPECT_EQ(ended->size(), 9u);
}

}  // namespace
}  // namespace understudy

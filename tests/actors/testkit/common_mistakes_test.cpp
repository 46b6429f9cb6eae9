// Tests typical beginner's mistakes in a simulated cluster. Code that would fail on real machines
// must also fail in the simulation, or be rejected.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/client/service_client.hpp"
#include "runtime/node/node_actor.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

const auto name_in = [](auto request) { return request.getName(); };

/// Returns a faulty service that keeps a count outside the replicated records.
service service_with_hidden_state() {
  service s{"counter"};
  s.on<Add, Total>(
      name_in, [n = std::make_shared<int>()](record<Total>&, Add::Reader, Total::Builder reply) {
        reply.setValue(++*n);
      });
  return s;
}

service adder_service(const std::string& name, std::int64_t factor) {
  service s{name};
  s.on<Add, Total>(name_in, [factor](record<Total>& total, Add::Reader add, Total::Builder reply) {
    total.edit().setValue(total.read().getValue() + factor * add.getAmount());
    reply.setValue(total.read().getValue());
  });
  return s;
}

app two_services() {
  return {.name = "shop",
          .services = {adder_service("rooms", 1), adder_service("till", 100)},
          .frontends = {}};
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

TEST(CommonMistakes, StateOutsideTheRecordsIsLostInACrash) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, service_with_hidden_state};
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  EXPECT_EQ(add_at(cluster.client_at("a"), cluster), 1);
  cluster.node("a").crash();
  EXPECT_EQ(add_at(cluster.client_at("b"), cluster), 1);
}

TEST(CommonMistakes, SharingAStatefulServiceBetweenNodesIsRejected) {
  EXPECT_THROW((simulated_cluster{{.nodes = 1}, service_with_hidden_state()}),
               std::invalid_argument);
}

TEST(CommonMistakes, ClientsSelectAServiceByNameAndUnknownNamesThrow) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, two_services};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  EXPECT_EQ(add_at(cluster.client_for("till", "a"), cluster), 100);
  EXPECT_EQ(add_at(cluster.client_for("rooms", "b"), cluster), 1);
  EXPECT_THROW((void)cluster.client_for("tills", "a"), std::invalid_argument);
}

TEST(CommonMistakes, TimelineNamesTheServiceOfEachLeader) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, two_services};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  const auto timeline = cluster.world().timeline().text(1000);
  EXPECT_THAT(timeline, testing::HasSubstr("is leader of rooms, epoch"));
  EXPECT_THAT(timeline, testing::HasSubstr("is leader of till, epoch"));
}

TEST(CommonMistakes, DuplicateHandlerIsRejectedAtStartup) {
  const auto twice = [] {
    auto s = adder_service("counter", 1);
    s.on<Add, Total>([](records<Total>&, Add::Reader, Total::Builder) {});
    return s;
  };
  EXPECT_THROW((simulated_cluster{{.nodes = 1}, twice}), std::invalid_argument);
}

/// An application actor with two clients of one service and one client of another service.
class client_actor final : public node_actor {
 public:
  client_actor(caf::actor_config& config, node_ptr node,
               std::shared_ptr<std::vector<std::string>> outcomes)
      : node_actor(config, std::move(node)), outcomes_(std::move(outcomes)) {}

  void on_exit() override {
    node_actor::on_exit();
    clients_.clear();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("asker"));
    dispatch_table table;
    for (const char* service_name : {"rooms", "rooms", "till"}) {
      clients_.push_back(service_client::make(
          shared_node(), handle(), key(), {.service = service_name},
          [outcomes = outcomes_, service_name](auto, const outcome& o) {
            outcomes->push_back(service_name +
                                std::string{o.kind == outcome_kind::done ? " done" : o.text});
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
  std::shared_ptr<std::vector<std::string>> outcomes_;
};

TEST(CommonMistakes, ApplicationActorCanHoldSeveralClients) {
  const auto ended = std::make_shared<std::vector<std::string>>();
  const auto program = [ended] {
    auto application = two_services();
    application.actors.push_back(
        {"asker", [ended](caf::actor_system& system, const node_ptr& node) {
           return caf::actor_cast<caf::actor>(system.spawn<client_actor>(node, ended));
         }});
    return application;
  };
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, program};
  cluster.advance(10s);
  EXPECT_EQ(std::ranges::count(*ended, "rooms done"), 6);
  EXPECT_EQ(std::ranges::count(*ended, "till done"), 3);
  EXPECT_EQ(ended->size(), 9u);
}

}  // namespace
}  // namespace understudy

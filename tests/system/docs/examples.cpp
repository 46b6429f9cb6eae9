// The C++ examples of the documentation that no sample or test contains. examples_test.sh compiles
// this file against the installed package. Nothing links or runs it.
#include <understudy/app.hpp>
#include <understudy/client.hpp>
#include <understudy/embedded.hpp>
#include <understudy/steps.hpp>

#include "apps/samples/counter/counter.hpp"
#include "apps/samples/orders/orders.hpp"

#include <algorithm>
#include <cstdio>
#include <iostream>

#include "tests/apps/docs/bank.capnp.h"

// docs/write/flows.md and docs/write/tables.md
namespace flow_examples {

namespace us = understudy;
using namespace bank;
using namespace std::chrono_literals;

struct product : us::entity<::Total> {
  using messages = us::list<Reserve>;
  void on(Reserve::Reader) {}
};

struct cart : us::entity<Cart> {
  using requests = us::list<Put>;
  using messages = us::list<us::answer<Reserve>>;

  void on(Put::Reader put, us::responder<Added> client) {
    send<Reserve>(us::ref<product>{put.getSku()}, {.name = client.id()});
  }
  void on(us::answer<Reserve> reserve) {
    reply<Added>(reserve.name()).setIsAvailable(reserve.done());
  }
};

struct waiting_list : us::entity<Cart> {
  using requests = us::list<Reserve>;
  using messages = us::list<us::cancelled<Reserve>>;
  using tables = us::list<us::table<Reserve, "waiting">>;

  void on(Reserve::Reader, us::responder<Added> sender) { rows<Reserve>().edit(sender.id()); }
  void on(us::cancelled<Reserve> request) { rows<Reserve>().erase(request.id()); }
};

struct delivery : us::steps<delivery, Delivery> {
  using requests = us::list<Put, Confirm>;
  using messages = us::list<Overdue>;
  static auto plan() {
    return std::array{step{"fill", &delivery::fill}.within(10min),
                      step{"confirm", &delivery::confirm}};
  }
  void on(Put::Reader) { start_steps(); }

  void fill() { send<Put>(us::ref<cart>{key()}).setSku("tea"); }
  void on(Overdue::Reader) { fail("too late"); }

  void confirm() {
    if (!read().getIsConfirmed()) timer<Overdue>(24h);
  }
  void on(Confirm::Reader) {
    edit().setIsConfirmed(true);
    if (current_step() == "confirm") next();
  }
};

struct model : us::effect {
  using messages = us::list<Prompt>;
  static constexpr bool in_order = false;
  void on(Prompt::Reader prompt, Completion::Builder out) {
    const auto response = http().post("https://model.example.com/complete", prompt.getText());
    if (response.status == 400) throw us::rejected{response.body};
    if (!response.ok()) throw std::runtime_error{response.body};
    out.setText(response.body);
  }
};

struct board : us::entity<Cart> {
  using tables = us::list<us::table<Score, "scores">>;
  using messages = us::list<Score>;

  void on(Score::Reader score) {
    rows<Score>().edit(us::key(score.getPoints(), score.getPlayer())).setPlayer(score.getPlayer());
    for (const auto& best : rows<Score>().before("", 10)) log(best.value.getPlayer().cStr());
  }
};

struct inbox : us::entity<Cart> {
  using messages = us::list<Publish>;
  void on(Publish::Reader) {}
};

struct author : us::entity<Cart> {
  using tables = us::list<us::table<Follower, "followers">>;
  using requests = us::list<Publish>;

  void on(Publish::Reader post) {
    send_each<Publish, inbox>(rows<Follower>()).setText(post.getText());
    send<Prompt>(us::ref<model>{}, {.name = "think", .attempts = 3, .within = 2min});
    cancel<Prompt>("think");
  }
};

}  // namespace flow_examples

// docs/write/entities.md
namespace list_examples {

namespace us = understudy;
using bank::Count;
using bank::Customer;

struct customer : us::entity<Customer> {
  using requests = us::list<Count>;

  void on(Count::Reader) {
    edit().setTickets(us::append(read().getTickets(), "a1"));
    edit().setTickets(us::erase_if(read().getTickets(), [](auto one) { return one == "a1"; }));
    edit().setPayments(us::append(read().getPayments(), [](auto pay) { pay.setAmount(5); }));
  }
};

}  // namespace list_examples

// docs/write/services.md, docs/patterns/conflicts.md and docs/operate/upgrades.md
namespace service_examples {

using bank::Count;
using bank::Pay;
using bank::Total;

understudy::service tickets();
understudy::service payments();
void show(std::int64_t value);

struct greeter : understudy::actor {
  using requests = understudy::list<Count>;

  void on(Count::Reader) {
    call<Pay, Total>(understudy::service_ref{"bank"}, [](auto pay) {
      pay.setTo("ann");
    }).then([](auto result) {
      if (result.done()) show(result.reply().getValue());
    });
  }
};

understudy::app shop() {
  return {.name = "shop",
          .services = {tickets(), payments()},
          .actors = {understudy::on_each_node<greeter>("greeter")}};
}

understudy::app observed_bank() {
  understudy::app program{.name = "bank", .services = {payments()}, .version = "2.0"};
  program.on_commit = [](const understudy::commit_event& event) {
    if (event.is_reset) std::puts("any record may have changed");
    for (const auto& change : event.changes) std::puts(change.value ? "written" : "erased");
  };
  return program;
}

void keep_the_maximum(understudy::service& s) {
  s.merge<Total>([](const std::vector<Total::Reader>& versions, Total::Builder merged) {
    for (auto one : versions) merged.setValue(std::max(merged.getValue(), one.getValue()));
  });
}

}  // namespace service_examples

// docs/write/calling.md and docs/patterns/leaderless.md
namespace client_examples {

void call_and_watch() {
  understudy::client cluster{"counter.toml"};
  const understudy::ref<counter> visitors{"visitors"};
  cluster.watch(visitors, [](Total::Reader total) { std::cout << total.getValue() << '\n'; });

  auto added = cluster.call<Add>(visitors, [](auto add) { add.setAmount(7); }).wait();
  if (!added.done()) std::cerr << added.error_message() << '\n';

  auto total = cluster.read(visitors).wait();
  if (total.done() && total.exists()) std::cout << total.reply().getValue() << '\n';
}

void read_from_one_replica() {
  auto cluster = understudy::client::from_addresses({"10.0.0.1:8101", "10.0.0.2:8101"},
                                                    {.timeout = std::chrono::seconds{10}});
  const understudy::submit_options one_replica{
      .acknowledge = understudy::acknowledgement::async,
      .reads = {.mode = understudy::read_policy::kind::local}};
  cluster.read(understudy::ref<counter>{"visitors"}, one_replica).wait();
}

}  // namespace client_examples

// docs/write/embedding.md
void embed_a_node(const understudy::ref<counter>& visitors) {
  using namespace std::chrono_literals;
  // clang-format off
  understudy::embedded_node node{counter_service,
                                 {.config_file = "counter.toml",
                                  .name = "a",
                                  .records_crashes = true,
                                  .on_log = [](auto, auto& line) { std::clog << line << '\n'; },
                                  .on_failure = [](auto&) { std::quick_exit(1); }}};
  if (auto ready = node.wait_until_ready(30s); !ready) std::clog << ready.error().text << '\n';

  const understudy::submit_options options{.idempotency_key = understudy::idempotency_key("visit-17"),
                                           .on_behalf_of = understudy::principal{"ann"},
                                           .timeout = 300ms};
  auto added = node.call<Add>(visitors, [](auto add) { add.setAmount(1); }, options).wait();
  if (added.done()) std::cout << understudy::to_json(added.reply()) << '\n';
  // clang-format on
}

understudy::coroutine<> show_total(understudy::caller& cluster, std::string key) {
  const auto total = co_await cluster.read(understudy::ref<counter>{key});
  if (total.done()) std::cout << total.reply().getValue() << '\n';
}

void show_visitors(understudy::caller& cluster) {
  cluster.spawn(show_total, cluster, "visitors");
}

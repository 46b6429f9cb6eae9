#pragma once
/// A program whose requests can crash or hang their node, in each kind of the application's code.

#include <understudy/app.hpp>
#include <understudy/caf.hpp>
#include <understudy/connection.hpp>

#include "tests/support/fragile.capnp.h"

namespace understudy::fragile {

/// Commits `bug`, with a real fault or a simulated one. Each test program defines this function.
void strike(Bug bug);

struct vase : entity<Runs> {
  using requests = list<Provoke>;
  void on(Provoke::Reader request, Runs::Builder reply) {
    strike(request.getBug());
    edit().setCount(read().getCount() + 1);
    reply.setCount(read().getCount());
  }
};

struct juggler : actor {
  using requests = list<Provoke>;
  void on(Provoke::Reader request, responder<Runs> client) {
    const auto finish = [client, bug = request.getBug()](const auto&...) {
      strike(bug);
      client.reply();
    };
    switch (request.getPlace()) {
      case Place::JOB: (void)run_job([finish] { finish(); }); break;
      case Place::JOB_CALLBACK: run_job([] { return 0; }).then(finish); break;
      case Place::TIMER: after(std::chrono::milliseconds{1}, finish); break;
      case Place::CALL_CALLBACK: call<Provoke>(ref<juggler>{}).then(finish); break;
      default: finish();
    }
  }
};

/// Echoes its input, and crashes at a '!'.
struct parrot : connection {
  void on_bytes(std::string_view bytes) override {
    if (bytes.find('!') != bytes.npos) strike(Bug::DIVISION);
    write(bytes);
  }
};

inline caf::behavior clown_behavior(caf::event_based_actor*) {
  return {[](const caf_message<Provoke>& request) { strike(request->getBug()); }};
}

/// Adds the entity `vase`, and a record-level handler for the same request.
inline void add_fragile_handlers(service& target) {
  const auto key_of = [](Provoke::Reader request) {
    if (request.getPlace() == Place::KEY_FUNCTION) strike(request.getBug());
    return request.getKey();
  };
  target.add<vase>("vase").on<Provoke, Runs>(
      key_of, [](record<Names>& stored, Provoke::Reader request, Runs::Builder) {
        strike(request.getBug());
        stored.edit();
      });
  target.last_write_wins<Runs>().last_write_wins<Names>();
}

inline app make_fragile_app() {
  service shop{"shop"};
  add_fragile_handlers(shop);
  detail::service_access::receivers(shop).back().is_parallel = true;
  shop.on<Survey, Runs>([](records<Names>&, Survey::Reader request, Runs::Builder) {
        strike(request.getInHandler());
      })
      .declare_keys<Survey>([](Survey::Reader) {
        return all_partitions<Runs>(
            [](const auto& replies, Runs::Builder out) { out.setCount(std::ssize(replies)); });
      });
  service other{"other"};
  other.on<Provoke, Runs>(
      [](Provoke::Reader request) { return request.getKey(); },
      [](record<Runs>& stored, Provoke::Reader, Runs::Builder) { stored.edit(); });
  return {.name = "fragile",
          .services = {shop, other},
          .actors = {on_one_node<juggler>("juggler"),
                     on_each_node<caf_actor<void(Provoke)>>("clown", clown_behavior),
                     on_each_connection<parrot>("parrot")}};
}

}  // namespace understudy::fragile

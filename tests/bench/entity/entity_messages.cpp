// Counters that differ only in whether, and where, they pass each addition on as a message.
#include <understudy/app.hpp>
#include <understudy/entity.hpp>

#include "apps/samples/counter/counter.capnp.h"

namespace {

struct plain_counter : understudy::entity<Total> {
  using requests = understudy::list<Add>;

  void on(Add::Reader add, Total::Builder reply) {
    edit().setValue(read().getValue() + add.getAmount());
    reply.setValue(read().getValue());
  }
};

struct receiving_counter : understudy::entity<Total> {
  using messages = understudy::list<Add>;

  void on(Add::Reader add) { edit().setValue(read().getValue() + add.getAmount()); }
};

/// Entities with the same key are in the same partition.
struct near_sender : plain_counter {
  void on(Add::Reader add, Total::Builder reply) {
    plain_counter::on(add, reply);
    send(understudy::ref<receiving_counter>{key()}, add);
  }
};

/// The receiver has another key, and so may be in any partition.
struct far_sender : plain_counter {
  void on(Add::Reader add, Total::Builder reply) {
    plain_counter::on(add, reply);
    send(understudy::ref<receiving_counter>{"r" + std::string{key()}}, add);
  }
};

understudy::app counters_app() {
  return {.name = "counters",
          .services = {understudy::service{"counters"}
                           .add<plain_counter>("plain")
                           .add<near_sender>("near")
                           .add<far_sender>("far")
                           .add<receiving_counter>("receiver")}};
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv, counters_app);
}

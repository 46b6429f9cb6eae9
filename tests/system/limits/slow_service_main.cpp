// The program that slow_handler_test runs. The Add handler blocks for `amount` milliseconds, like a
// handler that calls a payment gateway, and logs each execution to stderr.
#include <understudy/app.hpp>

#include "tests/support/stub_frontend.hpp"
#include "tests/support/waiting.hpp"

#include <cstdio>

#include "tests/support/record_counter.capnp.h"

namespace {

understudy::service slow_service() {
  understudy::service slow{"kv"};
  slow.on<counter::Add, counter::Total>(
      [](auto add) { return add.getName(); },
      [](understudy::record<counter::Total>& total, counter::Add::Reader add,
         counter::Total::Builder reply) {
        std::fprintf(stderr, "charged %s\n", add.getName().cStr());
        understudy::test::pause_thread(std::chrono::milliseconds{add.getAmount()});
        total.edit().setValue(total.read().getValue() + 1);
        reply.setValue(total.read().getValue());
      });
  slow.on<counter::Get, counter::Total>([](auto get) { return get.getName(); },
                                        [](understudy::record<counter::Total>& total,
                                           counter::Get::Reader, counter::Total::Builder reply) {
                                          total.read_only();
                                          reply.setValue(total.read().getValue());
                                        });
  return slow;
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv,
                          understudy::app{.name = "slow",
                                          .services = {slow_service()},
                                          .frontends = {understudy::test::stub_redis_frontend()}});
}

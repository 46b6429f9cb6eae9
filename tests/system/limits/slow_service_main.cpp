// The program that slow_handler_test runs. The Add handler blocks for `amount` milliseconds, like a
// handler that calls a payment gateway, and logs each execution to stderr.
#include <understudy/app.hpp>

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

/// Returns a stub frontend that accepts the `redis` key, which process_cluster writes for every
/// node.
understudy::frontend no_redis() {
  return {
      .config_key = "redis", .service = "kv", .start = [](caf::actor_system& system, auto&&...) {
        // Without an argument, CAF 0.17 dereferences a null pointer to an empty tuple.
        return understudy::result<caf::actor>{
            system.spawn([](int) -> caf::behavior { return {[](const std::string&) {}}; }, 0)};
      }};
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(
      argc, argv,
      understudy::app{.name = "slow", .services = {slow_service()}, .frontends = {no_redis()}});
}

// The program that outside_client_test runs. The service's name and the stub frontend match the
// configuration that process_cluster writes.
#include <understudy/app.hpp>

#include "tests/system/actors/tally.hpp"

#include <cstdlib>

int main(int argc, char** argv) {
  understudy::service kv{"kv"};
  kv.add<tally::counter>("counter");
  kv.add<tally::safe>("safe");
  // Other tests run the program with several writers, which have no late replies.
  if (std::getenv("UNDERSTUDY_TEST_GATE") != nullptr) kv.add<tally::gate>("gate");
  kv.on<tally::Echo, tally::Echo>([](auto echo) { return echo.getName(); },
                                  [](understudy::record<tally::Count>& count,
                                     tally::Echo::Reader echo, tally::Echo::Builder reply) {
                                    count.edit().setValue(1);
                                    reply.setName(echo.getName());
                                  });
  const understudy::frontend no_redis{
      .config_key = "redis", .service = "kv", .start = [](caf::actor_system& system, auto&&...) {
        // Without an argument, CAF 0.17 dereferences a null pointer to an empty tuple.
        return understudy::result<caf::actor>{
            system.spawn([](int) -> caf::behavior { return {[](const std::string&) {}}; }, 0)};
      }};
  return understudy::main(
      argc, argv, understudy::app{.name = "tally", .services = {kv}, .frontends = {no_redis}});
}

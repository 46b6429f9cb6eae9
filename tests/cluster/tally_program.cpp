// The program that outside_client_test runs. The service's name and the stub frontend match the
// configuration that process_cluster writes.
#include <understudy/app.hpp>

#include "tests/cluster/tally.hpp"

int main(int argc, char** argv) {
  understudy::service kv{"kv"};
  kv.add<tally::counter>("counter");
  kv.add<tally::safe>("safe");
  kv.on<tally::Echo, tally::Echo>([](auto echo) { return echo.getName(); },
                                  [](understudy::record<tally::Count>& count,
                                     tally::Echo::Reader echo, tally::Echo::Builder reply) {
                                    count.edit().setValue(1);
                                    reply.setName(echo.getName());
                                  });
  const understudy::frontend no_redis{
      .config_key = "redis", .service = "kv", .start = [](caf::actor_system& system, auto&&...) {
        return understudy::result<caf::actor>{system.spawn(
            [](caf::event_based_actor*) -> caf::behavior { return {[](const std::string&) {}}; })};
      }};
  return understudy::main(
      argc, argv, understudy::app{.name = "tally", .services = {kv}, .frontends = {no_redis}});
}

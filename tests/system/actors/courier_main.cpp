// The courier program for tests with real processes. The service is named "kv", and
// the program accepts the key `redis`, because process_cluster writes configuration files for kv.
#include <understudy/app.hpp>

#include "tests/actors/entity/courier.hpp"
#include "tests/support/stub_frontend.hpp"

#include <caf/actor_system.hpp>

namespace courier {
namespace {

us::app courier_program() {
  auto built = courier_service("kv");
  built.add<archive>("archive");
  // A record with a number crashes the periodic task.
  built.on<Ping, Pong>([](Ping::Reader) { return std::string{"poison"}; },
                       [](us::record<Pong>& poison, Ping::Reader ping, Pong::Builder) {
                         poison.edit().setNumber(ping.getNumber());
                       });
  if (std::getenv("COURIER_PERIODIC_TASK") != nullptr)
    built.every(std::chrono::milliseconds{50}, [](us::records<Pong>& all) {
      if (all["poison"].read().getNumber() != 0) crash_process();
    });
  return {.name = "courier", .services = {built}, .frontends = {us::test::stub_redis_frontend()}};
}

}  // namespace
}  // namespace courier

int main(int argc, char** argv) {
  return understudy::main(argc, argv, courier::courier_program);
}

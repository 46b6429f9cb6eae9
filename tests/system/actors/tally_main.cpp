// The program that outside_client_test runs. The service's name and the stub frontend match the
// configuration that process_cluster writes.
#include <understudy/app.hpp>

#include "tests/support/stub_frontend.hpp"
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
  kv.last_write_wins<tally::Count>();
  return understudy::main(argc, argv,
                          understudy::app{.name = "tally",
                                          .services = {kv},
                                          .frontends = {understudy::test::stub_redis_frontend()}});
}

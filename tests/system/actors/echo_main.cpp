// Runs the echo service as a separate program, so that router tests can pause, stop and kill nodes.
#include <understudy/app.hpp>

#include "tests/actors/failover/active_active/router/echo_service.hpp"

#include <unistd.h>

int main(int argc, char** argv) {
  return understudy::main(argc, argv,
                          understudy::test::echo_service(std::to_string(getpid()), nullptr));
}

// The routers' test service as a program of its own: a node that cluster tests stop and kill.
#include <understudy/app.hpp>

#include "tests/router/echo_service.hpp"

#include <unistd.h>

int main(int argc, char** argv) {
  return understudy::main(argc, argv,
                          understudy::test::echo_service(std::to_string(getpid()), nullptr));
}

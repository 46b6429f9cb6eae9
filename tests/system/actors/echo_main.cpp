// Runs the echo actor as a separate program, so that tests can pause, stop and kill its nodes.
#include <understudy/app.hpp>

#include "tests/actors/failover/active_active/balancer/echo_actor.hpp"

int main(int argc, char** argv) {
  const auto echo = understudy::on_each_node<understudy::test::echo_actor>("echo");
  return understudy::main(argc, argv, understudy::app{.name = "echo", .actors = {echo}});
}

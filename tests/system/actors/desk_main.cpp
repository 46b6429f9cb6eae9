// Runs the ticket desk singleton as a separate program, for tests with real processes.
#include <understudy/app.hpp>

#include "tests/actors/singleton/desk_service.hpp"

int main(int argc, char** argv) {
  understudy::app desk{
      .name = "desk",
      .actors = {understudy::on_one_node<understudy::test::ticket_desk>("tickets")}};
  return understudy::main(argc, argv, std::move(desk));
}

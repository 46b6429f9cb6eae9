// The counter with the protocols of docs/write/connections.md, for measure.py.
#include "tests/apps/docs/counter_protocols.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, counter_protocols::counter_app);
}

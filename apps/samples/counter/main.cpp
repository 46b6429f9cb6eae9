#include <understudy/app.hpp>

#include "apps/samples/counter/counter.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, counter_service);
}

#include <understudy/app.hpp>

#include "apps/samples/throttle/throttle.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, throttle_app);
}

#include <understudy/app.hpp>

#include "apps/throttle/throttle.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, throttle_app);
}

#include <understudy/app.hpp>

#include "apps/samples/workers/workers.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, primes::workers_app);
}

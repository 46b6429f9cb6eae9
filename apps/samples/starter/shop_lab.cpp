#include <understudy/lab.hpp>

#include "shop.hpp"

int main(int argc, char** argv) {
  return understudy::compare::main(argc, argv, {.service = shop_service});
}

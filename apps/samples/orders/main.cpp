#include <understudy/app.hpp>

#include "apps/samples/orders/orders.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, order_shop::orders);
}

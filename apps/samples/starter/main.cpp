#include <understudy/app.hpp>

#include "shop.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, shop_service);
}

// Typical beginner's mistakes in handlers. This file must fail to compile, with a helpful message
// for each mistake (see package_test.cmake).
#include <understudy/service.hpp>

#include "shop.capnp.h"

understudy::service wrong_handlers() {
  using shop::Order;
  using shop::Sold;
  const auto item = [](Order::Reader order) { return order.getItem(); };
  understudy::service s{"shop"};
  s.on<Order, Sold>(item, [](auto& sold, auto order, auto reply) {});
  s.on<Order, Sold>(
      item, [n = 0](understudy::record<Sold>&, Order::Reader, Sold::Builder) mutable { ++n; });
  s.on<Order, Sold>([](understudy::record<Sold>&, Order::Reader, Sold::Builder) {});
  return s;
}

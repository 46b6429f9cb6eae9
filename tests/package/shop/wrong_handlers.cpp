// Mistakes of one's first hour: the compiler says what would be right.
#include <understudy/service.hpp>

#include "shop.capnp.h"

understudy::service target_node() {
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

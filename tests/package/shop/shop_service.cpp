#include "shop_service.hpp"

#include "shop.capnp.h"

using shop::Count;
using shop::Order;
using shop::Sold;

understudy::service shop_service() {
  understudy::service s{"shop"};
  s.on<Order, Sold>([](Order::Reader order) { return order.getItem(); },
                    [](understudy::record<Sold>& sold, Order::Reader order, Sold::Builder reply) {
                      sold.edit().setPieces(sold.read().getPieces() + order.getPieces());
                      reply.setPieces(sold.read().getPieces());
                    });
  s.on<Count, Sold>([](Count::Reader count) { return count.getItem(); },
                    [](understudy::record<Sold>& sold, Count::Reader, Sold::Builder reply) {
                      sold.read_only();
                      reply.setPieces(sold.read().getPieces());
                    });
  return s;
}

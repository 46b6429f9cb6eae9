#pragma once
/// An order as a saga: reserve the stock, wait for an approval, charge, and ship. If a step fails,
/// the earlier steps are undone. `Place` returns the final outcome, even days and failovers later.

#include <understudy/steps.hpp>

#include <kj/encoding.h>

#include <cstdio>

#include "apps/orders/orders.capnp.h"

namespace order_shop {

namespace us = understudy;

/// The stock of one product. The key is the product's SKU.
struct product : us::entity<Product> {
  using requests = us::list<Restock>;
  using messages = us::list<Reserve>;
  static constexpr bool public_state = true;

  void on(Restock::Reader in) {
    if (in.getCount() > UINT32_MAX - read().getStock()) throw us::rejected{"too much stock"};
    edit().setStock(read().getStock() + in.getCount());
  }
  void on(Reserve::Reader in) {
    if (read().getStock() < in.getCount()) throw us::rejected{"sold out"};
    edit().setStock(read().getStock() - in.getCount());
  }
};

/// Stands for the bank and the warehouse, and prints what they would do. A real effect would call
/// `http().post(url, json)`, which passes id() as the idempotency key. A real bank must remember a
/// refund, because an abandoned charge can arrive after it.
struct partners : us::effect {
  using messages = us::list<Charge, Refund, Ship>;

  void on(Charge::Reader in) {
    if (in.getAmount() > 100'000) throw us::rejected{"the card's limit is 100000"};
    print("charge " + std::to_string(in.getAmount()), in.getOrder());
  }
  void on(Refund::Reader in) { print("refund", in.getOrder()); }
  void on(Ship::Reader in) { print("ship", in.getOrder()); }

  /// Escapes the key, which a client has chosen: a line break could forge a line of the node.
  void print(const std::string& action, capnp::Text::Reader order) {
    std::printf("%s: %s for %s\n", id().c_str(), action.c_str(), kj::encodeCEscape(order).cStr());
    std::fflush(stdout);
  }
};

/// One order. The client chooses the key.
struct order : us::steps<order, Order> {
  using requests = us::list<Place, Decide>;
  using messages = us::list<Timeout>;

  static auto plan() {
    return std::array{step{"reserve", &order::reserve, /*undo*/ &order::release},
                      step{"approve", &order::ask_manager},
                      step{"charge", &order::charge, /*undo*/ &order::refund},
                      step{"ship", &order::ship}};
  }

  void on(Place::Reader place, us::responder<Placed> client) {
    if (exists()) throw us::rejected{"the order exists"};
    if (place.getCount() == 0) throw us::rejected{"the count must be positive"};
    edit().setSku(place.getSku());
    edit().setCount(place.getCount());
    edit().setTotal(place.getTotal());
    edit().setCustomer(caller().name);
    edit().setRequest(client.id());
    start_steps();
  }

  // A step succeeds once its messages are done, and fails if one of them is not.
  void reserve() { send<Reserve>(us::ref<product>{read().getSku()}).setCount(read().getCount()); }
  void release() { send<Restock>(us::ref<product>{read().getSku()}).setCount(read().getCount()); }

  void ask_manager() {
    if (read().getTotal() > 1000) timer<Timeout>(std::chrono::hours{24});  // The step waits.
  }
  void on(Decide::Reader decide) {
    require_step("approve");
    if (const auto name = caller().name; !name.empty() && name == read().getCustomer().cStr())
      throw us::forbidden{"customers cannot decide on their own orders"};
    decide.getApprove() ? next() : fail("a manager has declined the order");
  }
  void on(Timeout::Reader) { fail("the order was not approved in time"); }

  void charge() {
    auto payment =
        send<Charge>(us::ref<partners>{}, {.attempts = 5, .within = std::chrono::minutes{2}});
    payment.setOrder(key());
    payment.setAmount(read().getTotal());
  }
  void refund() { send<Refund>(us::ref<partners>{}).setOrder(key()); }

  void ship() { send<Ship>(us::ref<partners>{}).setOrder(key()); }

  void finished(const us::ending& end) {
    auto placed = reply<Placed>(read().getRequest());
    if (end.done()) return placed.setOutcome(Placed::Outcome::SHIPPED);
    placed.setOutcome(end.step == "reserve" ? Placed::Outcome::SOLD_OUT
                                            : Placed::Outcome::DECLINED);
    placed.setReason(end.reason);
    log("not shipped: " + end.reason);
  }
};

/// Creates the service. The names appear in URLs: /api/v1/services/orders/order/KEY.
inline us::service orders() {
  us::service service{"orders"};
  service.add<order>("order").add<product>("product").add<partners>("partners");
  return service;
}

}  // namespace order_shop

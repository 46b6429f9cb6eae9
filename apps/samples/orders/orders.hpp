#pragma once
/// An order as a saga: reserve the stock, wait for an approval, charge, and ship. If a step fails,
/// the earlier steps are undone. `Place` returns the final outcome, even days and failovers later.

#include <understudy/app.hpp>
#include <understudy/steps.hpp>

#include <kj/encoding.h>

#include <cstdio>
#include <cstdlib>

#include "apps/samples/orders/orders.capnp.h"

namespace order_shop {

namespace us = understudy;
using std::chrono_literals::operator""h, std::chrono_literals::operator""min,
    std::chrono_literals::operator""s;

/// The stock and the price of one product. The key is the product's SKU.
struct product : us::entity<Product> {
  using requests = us::list<Restock>;
  using messages = us::list<Reserve>;
  static constexpr bool public_state = true;

  // Anybody may look at a product, and only a manager may change it.
  bool allow(const us::principal&) const { return true; }
  bool allow(const us::principal& who, Restock::Reader) const { return who.is_in("managers"); }

  void on(Restock::Reader in) {
    if (in.getCount() > UINT32_MAX - read().getStock()) throw us::rejected{"too much stock"};
    edit().setStock(read().getStock() + in.getCount());
    if (in.getPrice() > 0) edit().setPrice(in.getPrice());
  }
  void on(Reserve::Reader in) {
    if (read().getStock() < in.getCount()) throw us::rejected{"sold out"};
    // The customer has only agreed to the total. A lower one could even skip the approval.
    const auto total = std::uint64_t{read().getPrice()} * in.getCount();
    if (total == 0) throw us::rejected{"the product has no price"};
    if (total != in.getTotal()) throw us::rejected{"the total must be " + std::to_string(total)};
    edit().setStock(read().getStock() - in.getCount());
  }
};

/// Calls the bank and the warehouse at `url`, or prints the calls if that is empty. The bank must
/// accept a refund without a charge and remember it, because an abandoned charge can arrive later.
struct partners : us::effect {
  using messages = us::list<Charge, Refund, Ship>;
  static constexpr bool in_order = false;
  explicit partners(std::string url) : url_(std::move(url)) {}

  void on(Charge::Reader in) {
    if (in.getAmount() > 100'000) throw us::rejected{"the card's limit is 100000", "declined"};
    post("charge", in.getOrder(), std::to_string(in.getAmount()));
  }
  void on(Refund::Reader in) { post("refund", in.getOrder()); }
  void on(Ship::Reader in) { post("ship", in.getOrder()); }

 private:
  void post(const std::string& action, capnp::Text::Reader order, const std::string& amount = {}) {
    if (url_.empty()) return print(amount.empty() ? action : action + " " + amount, order);
    const auto url = url_ + "/" + action + "?order=" + kj::encodeUriComponent(order).cStr();
    const auto json = amount.empty() ? "{}" : R"({"amount":)" + amount + "}";
    const auto response = http().post(url, json);
    // Reject only if the response proves that nothing has happened. Status 409, for example, can
    // mean that an earlier attempt is still running.
    if (response.status == 402) throw us::rejected{response.body, "declined"};
    if (!response.ok()) throw std::runtime_error{"status " + std::to_string(response.status)};
  }
  /// Escapes the key, which a client has chosen: a line break could forge a line of the node.
  void print(const std::string& action, capnp::Text::Reader order) {
    std::printf("%s: %s for %s\n", id().c_str(), action.c_str(), kj::encodeCEscape(order).cStr());
    std::fflush(stdout);
  }

  std::string url_;
};

/// Checks large orders for fraud. It runs on each node, and any instance can take an order.
struct screener : us::actor {
  using messages = us::list<Screen>;

  void on(Screen::Reader in) {
    if (in.getTotal() / in.getCount() > 1'000'000) throw us::rejected{"the price is implausible"};
  }
};

/// One order. The client chooses the key.
struct order : us::steps<order, Order> {
  using requests = us::list<Place, Decide, Cancel>;
  using messages = us::list<Timeout>;

  static auto plan() {
    return std::array{step{"reserve", &order::reserve, /*undo*/ &order::release},
                      step{"approve", &order::ask_manager},
                      step{"charge", &order::charge, /*undo*/ &order::refund},
                      step{"ship", &order::ship}.as_final()};
  }

  // Anybody may place an order. The customer may cancel it, and a manager decides on it.
  bool allow(const us::principal& who) const { return is_customer(who); }
  bool allow(const us::principal&, Place::Reader) const { return true; }
  bool allow(const us::principal& who, Decide::Reader) const {
    return who.is_in("managers") && !is_customer(who);
  }
  // A visitor's name is empty, and so is the customer of an order that does not exist.
  bool is_customer(const us::principal& who) const {
    return !who.name.empty() && who.name == read().getCustomer().cStr();
  }

  void on(Place::Reader place, us::responder<Placed> client) {
    if (exists()) throw us::rejected{"the order exists"};
    if (place.getSku().size() == 0) throw us::rejected{"the SKU must not be empty"};
    if (place.getCount() == 0) throw us::rejected{"the count must be positive"};
    edit().setSku(place.getSku());
    edit().setCount(place.getCount());
    edit().setTotal(place.getTotal());
    edit().setCustomer(caller().name);
    edit().setRequest(client.id());
    start_steps();
  }
  void on(Cancel::Reader) {
    fail("the customer has cancelled the order");  // Rejects the request once "ship" has started.
  }

  // A step succeeds once its messages are done, and fails if one of them is not.
  void reserve() {
    auto wanted = send<Reserve>(us::ref<product>{read().getSku()});
    wanted.setCount(read().getCount());
    wanted.setTotal(read().getTotal());
  }
  void release() { send<Restock>(us::ref<product>{read().getSku()}).setCount(read().getCount()); }

  void ask_manager() {
    if (read().getTotal() <= 1000) return;
    auto screen = send<Screen>(us::ref<screener>{});
    screen.setCount(read().getCount());
    screen.setTotal(read().getTotal());
    timer<Timeout>(24h);  // The step waits.
  }
  void on(Decide::Reader decide) {
    require_step("approve");
    if (decide.getApprove())
      next();
    else
      fail("a manager has declined the order");
  }
  void on(Timeout::Reader) { fail("the order was not approved in time"); }

  void charge() {
    auto payment =
        send<Charge>(us::ref<partners>{}, {.attempts = 5, .within = 2min, .backoff = {5s}});
    payment.setOrder(key());
    payment.setAmount(read().getTotal());
  }
  void refund() { send<Refund>(us::ref<partners>{}).setOrder(key()); }

  void ship() { send<Ship>(us::ref<partners>{}).setOrder(key()); }

  void finished(const us::ending& end) {
    auto placed = reply<Placed>(read().getRequest());
    if (end.done()) return placed.setOutcome(Placed::Outcome::SHIPPED);
    placed.setOutcome(end.abandoned()            ? Placed::Outcome::UNDER_REVIEW
                      : end.is_cancelled         ? Placed::Outcome::CANCELLED
                      : end.reason == "sold out" ? Placed::Outcome::SOLD_OUT
                                                 : Placed::Outcome::DECLINED);
    // The error of a failed call would tell the customer a partner's address.
    const bool is_of_partner = (end.step == "charge" || end.step == "ship") && !end.is_cancelled;
    placed.setReason(is_of_partner && end.code != "declined" ? "a partner has failed" : end.reason);
    log("not shipped: " + end.reason);
  }
};

/// Creates the program. The names appear in URLs: /api/v1/services/orders/order/KEY.
inline us::app orders_with(std::string partners_url) {
  us::service service{"orders"};
  service.add<order>("order").add<product>("product").add<partners>("partners", partners_url);
  return {
      .name = "orders", .services = {service}, .actors = {us::on_each_node<screener>("screener")}};
}

inline us::app orders() {
  const char* url = std::getenv("ORDERS_PARTNERS_URL");
  return orders_with(url != nullptr ? url : "");
}

}  // namespace order_shop

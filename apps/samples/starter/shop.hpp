#pragma once
/// A ticket shop. A customer holds a ticket, and then has 30 seconds to buy the ticket. Each ticket
/// is sold at most once, and its buyer receives exactly one receipt, even if nodes fail.

#include <understudy/entity.hpp>

#include <chrono>

#include "shop.capnp.h"

struct customer : understudy::entity<Customer> {
  using messages = understudy::list<Receipt>;  // Only from inside the cluster.
  static constexpr bool public_state = true;

  void on(Receipt::Reader receipt) {
    edit().setTickets(understudy::append(read().getTickets(), receipt.getTicket()));
  }
};

struct ticket : understudy::entity<Ticket> {
  using requests = understudy::list<Hold, Buy>;  // From any client, also over HTTP.
  using messages = understudy::list<Release>;
  static constexpr bool public_state = true;

  void on(Hold::Reader hold) {
    if (exists()) throw understudy::rejected{"the ticket is taken"};
    edit().setCustomer(hold.getCustomer());
    timer<Release>(std::chrono::seconds{30});
  }

  void on(Buy::Reader buy) {
    if (!exists() || read().getIsSold() || read().getCustomer() != buy.getCustomer())
      throw understudy::rejected{"the customer does not hold the ticket"};
    edit().setIsSold(true);
    cancel<Release>();
    send<Receipt>(understudy::ref<customer>{buy.getCustomer()}).setTicket(key());
  }

  void on(Release::Reader) { erase(); }
};

inline understudy::service shop_service() {
  return understudy::service{"shop"}.add<ticket>("ticket").add<customer>("customer");
}

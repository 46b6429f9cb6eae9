#pragma once
/// An auction house. Each lot closes at its deadline, and the winner pays exactly once, even if
/// nodes crash. A handler's changes, messages and timers are committed together or not at all.

#include <understudy/entity.hpp>

#include <cinttypes>
#include <cstdio>

#include "apps/samples/auction/auction.capnp.h"

namespace auction_house {

namespace us = understudy;

/// The money of one bidder. The key is the bidder's name.
struct account : us::entity<Account> {
  using requests = us::list<Deposit>;         // From any client, also over HTTP.
  using messages = us::list<Pay>;             // Only from inside the cluster.
  static constexpr bool public_state = true;  // The owner may read and watch the balance.
  static constexpr std::int64_t balance_max = 1'000'000'000;

  bool allow(const us::principal& who) const { return who.name == key() || who.is_in("cashiers"); }
  // A deposit creates money, so only somebody who has received that money may send it.
  bool allow(const us::principal& who, Deposit::Reader) const { return who.is_in("cashiers"); }

  void on(Deposit::Reader deposit) {
    if (deposit.getAmount() <= 0) throw us::rejected{"the amount must be positive"};
    if (deposit.getAmount() > balance_max - read().getBalance())
      throw us::rejected{"the balance would exceed " + std::to_string(balance_max)};
    edit().setBalance(read().getBalance() + deposit.getAmount());
  }
  void on(Pay::Reader pay) {
    if (read().getBalance() < pay.getAmount()) throw us::rejected{"not enough money"};
    edit().setBalance(read().getBalance() - pay.getAmount());
  }
};

/// Pays the seller. An effect may block, and runs at least once. A real gateway would pass id(),
/// which is the same for every attempt, to the bank as an idempotency key.
struct gateway : us::effect {
  using messages = us::list<Payout>;
  static constexpr bool in_order = false;

  void on(Payout::Reader payout) {
    std::printf("payout %s: %" PRId64 "\n", id().c_str(), payout.getAmount());
    std::fflush(stdout);
  }
};

/// An index of the lots by their deadline. The only key is "all".
struct catalog : us::entity<Catalog> {
  using tables = us::list<us::table<Listing, "lots">>;
  using requests = us::list<Latest>;
  using messages = us::list<Listing>;

  void on(Listing::Reader in) {
    auto row = rows<Listing>().edit(us::key(in.getEndsMs(), in.getLot()));
    row.setLot(in.getLot());
    row.setEndsMs(in.getEndsMs());
  }
  void on(Latest::Reader, Listings::Builder out) const {
    const auto page = rows<Listing>().before("", 20);
    page.copy_to(out.initLots(page.size()));
  }
};

/// The sale of one lot. The key is the lot's name.
struct auction : us::entity<Auction> {
  using requests = us::list<Open, Bid>;
  using messages = us::list<Close, us::answer<Pay>>;
  static constexpr bool public_state = true;

  void on(Open::Reader open) {
    if (exists()) throw us::rejected{"the lot already exists"};
    if (key().size() > 256) throw us::rejected{"the lot's name must have at most 256 bytes"};
    if (open.getLastsMs() == 0) throw us::rejected{"the duration must be positive"};
    edit().setEndsMs(now_ms() + open.getLastsMs());
    timer<Close>(read().getEndsMs());  // A durable timer, which survives crashes.
    auto listing = send<Listing>(us::ref<catalog>{"all"});
    listing.setLot(key());
    listing.setEndsMs(read().getEndsMs());
  }
  void on(Bid::Reader bid) {
    if (caller().name.empty()) throw us::forbidden{"a bid needs a caller; log in"};
    // A timer can fire late, so the deadline decides, not the phase.
    if (now_ms() >= read().getEndsMs()) throw us::rejected{"the lot is not open"};
    if (bid.getAmount() <= read().getPrice()) throw us::rejected{"the bid is too low"};
    edit().setPrice(bid.getAmount());
    edit().setLeader(caller().name);  // Nobody can bid with the money of another user.
  }
  void on(Close::Reader) {
    edit().setPhase(read().hasLeader() ? Phase::CLOSED : Phase::UNSOLD);
    if (read().hasLeader())
      send<Pay>(us::ref<account>{read().getLeader()}).setAmount(read().getPrice());
  }
  void on(us::answer<Pay> pay) {  // Done or rejected, never unknown.
    edit().setPhase(pay.done() ? Phase::SOLD : Phase::UNSOLD);
    if (pay.done()) send<Payout>(us::ref<gateway>{}).setAmount(read().getPrice());
  }
};

/// Creates the service. The names appear in URLs: /api/v1/services/house/auction/KEY.
inline us::service house() {
  us::service service{"house"};
  service.add<auction>("auction").add<account>("account").add<gateway>("gateway");
  service.add<catalog>("catalog");
  return service;
}

}  // namespace auction_house

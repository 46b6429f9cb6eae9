@0x8289c4bed36dd8e3;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("auction_house");

enum Phase {
  open @0;      # The lot takes bids.
  closed @1;    # The deadline has passed, and the winner's payment is pending.
  sold @2;
  unsold @3;    # Nobody has bid, or the winner could not pay.
}

# The states of the entities.
struct Auction {
  endsMs @0 :Int64;   # The deadline, in milliseconds since the Unix epoch.
  price @1 :Int64;    # The highest bid.
  leader @2 :Text;    # The key of the highest bidder's account.
  phase @3 :Phase;
}
struct Account { balance @0 :Int64; }

# To an auction.
struct Open { lastsMs @0 :UInt32; }
struct Bid { amount @0 :Int64; }  # The bidder is the caller.
struct Close {}

# To the catalog.
struct Catalog {}
struct Listing { lot @0 :Text; endsMs @1 :Int64; }  # Also a row of the catalog.
struct Latest {}
struct Listings { lots @0 :List(Listing); }

# To an account.
struct Deposit { amount @0 :Int64; }
struct Pay { amount @0 :Int64; }

# To the payment gateway.
struct Payout { amount @0 :Int64; }

# For a plain actor of your own. The auction house needs none.
struct Ping { number @0 :UInt32; }
struct Pong { number @0 :UInt32; }

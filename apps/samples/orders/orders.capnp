@0xb7f39fe8558d0ded;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("order_shop");

# The states of the entities.
struct Product { stock @0 :UInt32; price @1 :UInt32; }
struct Order {
  sku @0 :Text;
  count @1 :UInt32;
  total @2 :UInt32;
  customer @3 :Text;
  request @4 :Text;      # The id of the open request Place.
}

# To a product.
struct Restock { count @0 :UInt32; price @1 :UInt32; }  # Without a price, the product keeps its own.
struct Reserve { count @0 :UInt32; total @1 :UInt32; }

# To an order.
struct Place { sku @0 :Text; count @1 :UInt32; total @2 :UInt32; }
struct Placed {
  enum Outcome { shipped @0; soldOut @1; declined @2; cancelled @3; underReview @4; }
  outcome @0 :Outcome;
  reason @1 :Text;       # Why the order was not shipped.
}
struct Decide { approve @0 :Bool; }
struct Cancel {}
struct Timeout {}

# To a screener.
struct Screen { count @0 :UInt32; total @1 :UInt32; }

# To the bank and the warehouse.
struct Charge { order @0 :Text; amount @1 :UInt32; }
struct Refund { order @0 :Text; }
struct Ship { order @0 :Text; }

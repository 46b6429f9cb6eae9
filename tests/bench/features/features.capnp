@0xbd0a37f38e7edb7e;
# The states and messages of the benchmark of features. measure.py explains what it times.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("features");

# -- Bodies of requests and replies

struct Item {  # With a name of 15 bytes, an item takes 48 bytes, or about 77 as JSON.
  id @0 :UInt64;
  name @1 :Text;
  price @2 :Float64;
  count @3 :UInt32;
  active @4 :Bool;
}

struct Reading {  # Has the kinds of fields that an Item lacks.
  enum Unit { kelvin @0; pascal @1; }
  struct Place { floor @0 :Int8; room @1 :UInt16 = 100; }

  serial @0 :UInt64;
  unit @1 :Unit;
  digest @2 :Data;
  place @3 :Place;
  samples @4 :List(Float64);
  labels @5 :List(Text);
  union {
    missing @6 :Void;
    level @7 :Float32;
  }
}

struct Payload {
  items @0 :List(Item);
  readings @1 :List(Reading);
  text @2 :Text;
}

# -- States

struct Box { payload @0 :Payload; touches @1 :Int64; }
struct Room {}
struct Counter { pings @0 :Int64; }
struct Relay { pings @0 :Int64; }

struct Tally {
  struct Choice { name @0 :Text; votes @1 :Int64 $Merge.counter; label @2 :Text $Merge.newest; }

  touches @0 :Int64 $Merge.counter;
  names @1 :List(Text) $Merge.set;
  numbers @2 :List(UInt64) $Merge.set;
  choices @3 :List(Choice) $Merge.map("name");
}

# -- Requests, messages and replies

struct Fill { first @0 :UInt32; count @1 :UInt32; }  # Stores `count` items, with the ids from `first` on.
struct Populate { names @0 :UInt32; numbers @1 :UInt32; choices @2 :UInt32; }  # The sizes of a Tally's lists.

struct Burst {  # Sends `count` pings at once. The entities that receive them are numbered from `first` on.
  enum Receiver { counters @0; relays @1; unorderedEffect @2; orderedEffect @3; }

  receiver @0 :Receiver;
  first @1 :UInt32;
  count @2 :UInt32;
}

struct Fetch {}
struct Peek {}
struct Ping {}
struct Post {}
struct Toggle {}
struct Touch {}
struct Vote {}
struct Scan { cursor @0 :Text; }

struct Total { value @0 :Int64; }
struct Page { idSum @0 :UInt64; cursor @1 :Text; }  # The last page of a scan has an empty cursor.

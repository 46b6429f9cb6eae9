@0xc58e02f7a6b1d934;
# The record schemas for timeline test vectors, with one struct per record type.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("understudy::test::vectors::recorded");

struct Number {
  # The type "counter". The type "zset" stores each member's score as a separate Number.
  millionths @0 :Int64 $Merge.counter;
}

struct Members {                         # The type "set".
  members @0 :List(Text) $Merge.set;
}

struct Field {
  name @0 :Text;
  value @1 :Text;
}
struct Fields {                          # The type "map".
  fields @0 :List(Field) $Merge.map("name");
}

struct Row $Merge.fields {
  # The type "existence": a row in which each column has its own timestamp.
  c0 @0 :Text;
  c1 @1 :Text;
  c2 @2 :Text;
  c3 @3 :Text;
  c4 @4 :Text;
  c5 @5 :Text;
  c6 @6 :Text;
  c7 @7 :Text;
  c8 @8 :Text;
  c9 @9 :Text;
  c10 @10 :Text;
  c11 @11 :Text;
  c12 @12 :Text;
  c13 @13 :Text;
  c14 @14 :Text;
  c15 @15 :Text;
}

struct Expiring {                        # The type "expiry".
  value @0 :Text;
  expiresMillis @1 :Int64 $Merge.expires;
}

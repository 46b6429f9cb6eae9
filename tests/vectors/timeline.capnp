@0xc58e02f7a6b1d934;
# The records that recorded timelines are about, one struct for each type.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/messages/merge.capnp";
$Cxx.namespace("understudy::test::vectors::recorded");

struct Number {                          # counter; of a zset each member's score, as a record of its own
  millionths @0 :Int64 $Merge.counter;
}

struct Members {                         # set
  members @0 :List(Text) $Merge.set;
}

struct Field {
  name @0 :Text;
  value @1 :Text;
}
struct Fields {                          # map
  fields @0 :List(Field) $Merge.map("name");
}

struct Row $Merge.fields {               # existence: a record of columns, each with a stamp of its own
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

struct Expiring {                        # expiry
  value @0 :Text;
  expiresMillis @1 :Int64 $Merge.expires;
}

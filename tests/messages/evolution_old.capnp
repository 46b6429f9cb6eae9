@0xd1c9a4f07b3e5a21;
# An earlier version of the message in evolution_new.capnp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::test::former");

struct Order {
  amount @0 :UInt64;
  item @1 :Text;
  state @2 :State;
  lines @3 :List(Line);

  struct Line {
    text @0 :Text;
  }
}

enum State {
  open @0;
  closed @1;
}

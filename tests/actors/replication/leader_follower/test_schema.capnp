@0xf1d2c3b4a5968778;
# Requests and records of the test services, which store one register or list per key.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::test");

struct Write {
  key @0 :Text;
  value @1 :UInt64;
}
struct Read {
  key @0 :Text;
}
struct AppendOnce {          # Appends to a list, which makes duplicate execution visible.
  key @0 :Text;
  item @1 :UInt64;
  ifEven @2 :Bool;           # If true, appends only to a list of even length.
}
struct Register {
  value @0 :UInt64;
  items @1 :List(UInt64);
}
struct Erase {
  key @0 :Text;
}
struct Fail {
  key @0 :Text;
}

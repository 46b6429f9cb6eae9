@0xb6f0c3a8d1e24f71;
# The routing envelope that wraps every message between actors. For compatibility, fields may be
# added but never removed or changed.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Envelope {
  type @0 :UInt64;       # Cap'n Proto type id of the body.
  fromNode @1 :UInt64;
  fromActor @2 :UInt64;
  to @3 :UInt64;         # Key of the destination actor on the receiving node.
  epoch @4 :UInt64;
  body @5 :AnyPointer;
}

@0xef0d43bd6de3f29c;
# The states and the messages of archive_main.cpp. The golden files contain them, so only add to this file.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("archive");

struct Ledger {
  marks @0 :List(Text) $Merge.set;  # With a leader, a repeated mark stays visible.
  total @1 :Int64 $Merge.counter;
  entries @2 :List(Add) $Merge.map("name");
  newest @3 :Text $Merge.newest;
}
struct Waiting { request @0 :Text; }
struct Exports {}

struct Add { name @0 :Text; amount @1 :Int64 $Merge.newest; }
struct Start { delayMs @0 :UInt32; }
struct Mark { text @0 :Text; }
struct Alarm {}
struct Print {}
struct Refused {}
struct Held { padding @0 :Data; }
struct Enter {}
struct Open {}
struct Announce { receivers @0 :UInt32; }
struct Hold {}

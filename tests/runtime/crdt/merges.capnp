@0x9a4f6e21d0c85b37;
# Test records for each merge annotation, including two records with invalid annotations.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("merges");

struct Note {
  id @0 :UInt32;
  text @1 :Text;
}

struct Article {
  title @0 :Text;
  author @1 :Text;
  reads @2 :Int64 $Merge.counter;
  tags @3 :List(Text) $Merge.set;
  notes @4 :List(Note) $Merge.map("id");
}

struct Amount {
  value @0 :Text $Merge.counter;
  expires @1 :Int64 $Merge.expires;
}

struct Session {
  cart @0 :Text;
  expires @1 :Int64 $Merge.expires;
}

struct Plain {
  text @0 :Text;
}

struct Wrong {
  names @0 :List(Text) $Merge.counter;
}
struct WrongKey {
  notes @0 :List(Note) $Merge.map("key");
}

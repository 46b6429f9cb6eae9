@0xc1f0a7b35e8d4926;
# What `lab compare` has its clients ask.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("lab::message");

struct PutNote {                # writes a note
  name @0 :Text;
  text @1 :Text;
}

struct GetNote {                # reads it
  name @0 :Text;
}

struct NoteRecord {               # the record, and the answer to Look
  text @0 :Text;
}

struct Empty {
}

struct Ping {                # of services that keep nothing
}

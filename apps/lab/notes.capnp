@0xc1f0a7b35e8d4926;
# Requests and records of the example services that `lab compare` runs by default.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("lab::message");

struct PutNote {                # Creates or overwrites a note.
  name @0 :Text;
  text @1 :Text;
}

struct GetNote {                # Reads a note.
  name @0 :Text;
}

struct NoteRecord {               # A stored note, and the reply to GetNote.
  text @0 :Text;
}

struct Empty {
}

struct Ping {                # The only request of the stateless example actor.
}

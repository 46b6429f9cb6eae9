@0xd5a83f0e716b92c4;
using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("tags");

struct Tag {            # Request: adds tags to the named item and removes tags from the item.
  name @0 :Text;
  add @1 :List(Text);
  remove @2 :List(Text);
}

struct Look {           # Request: returns the tags of the named item.
  name @0 :Text;
}

struct Item {           # The reply, and the record that is stored for each item.
  tags @0 :List(Text) $Merge.set;   # A CRDT set: concurrent changes merge tag by tag.
}

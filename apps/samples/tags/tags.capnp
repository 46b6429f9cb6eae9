@0xae7e290bdda9b9c6;
using Merge = import "/understudy/merge.capnp";

struct Item {           # The state of one item.
  tags @0 :List(Text) $Merge.set;   # A CRDT set: concurrent changes merge tag by tag.
}

struct Tag {            # Request: adds tags to the item and removes tags from the item.
  add @0 :List(Text);
  remove @1 :List(Text);
}

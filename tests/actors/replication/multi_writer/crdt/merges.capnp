@0x9a4f6e21d0c85b37;
# Test records for each merge annotation, and records with invalid annotations.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("merges");

struct Note {
  id @0 :UInt32;
  text @1 :Text $Merge.newest;
}

struct Article {
  title @0 :Text $Merge.newest;
  author @1 :Text $Merge.newest;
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

struct Tally {
  name @0 :Text;
  votes @1 :Int64 $Merge.counter;
  label @2 :Text $Merge.newest;
}
struct Poll {
  tallies @0 :List(Tally) $Merge.map("name");
}
struct Vote {
  name @0 :Text;
  amount @1 :Int64;
  label @2 :Text;        # Empty keeps the label.
  withdraws @3 :Bool;    # Removes the tally.
}

struct Person $Merge.fields {
  name @0 :Text $Merge.newest;
  city @1 :Text $Merge.newest;
}

# -- Earlier versions of Poll and Article, with fewer annotations

struct PlainTally { name @0 :Text; votes @1 :Int64; label @2 :Text; }
struct UncountedPoll { tallies @0 :List(PlainTally) $Merge.map("name"); }
struct PlainPoll { tallies @0 :List(PlainTally); }
struct PlainArticle { title @0 :Text; author @1 :Text; reads @2 :Int64; tags @3 :List(Text); }
struct FieldsArticle $Merge.fields { title @0 :Text; author @1 :Text; reads @2 :Int64; tags @3 :List(Text); }
struct Visits { count @0 :Int64 $Merge.counter; }
struct NamedVisits { count @0 :Int64 $Merge.counter; name @1 :Text; }

struct Shapes {
  visits @0 :Int64 $Merge.counter;
  size :group $Merge.newest { width @1 :Int64; height @2 :Int64; }
  owner :union $Merge.newest { nobody @3 :Void; name @4 :Text; }
  union { open @5 :Void $Merge.newest; closed @6 :Text $Merge.newest; }
}

# -- Annotations that cannot take effect

struct Box(T) { content @0 :T; }
struct ListBox(T) { contents @0 :List(Box(T)); }
struct MapBox(T) { entries @0 :List(Pair(T)) $Merge.map("key"); }
struct Pair(T) { key @0 :Text; value @1 :T; }
struct Tags { tags @0 :List(Text) $Merge.set; }
struct InList { tallies @0 :List(List(Tally)); }
struct InGroup { stats :group { reads @0 :Int64 $Merge.counter; } }
struct InUnion { union { none @0 :Void; reads @1 :Int64 $Merge.counter; } }
struct Tree { size @0 :Int64 $Merge.counter; children @1 :List(Tree); }
struct PlainTree { children @0 :List(PlainTree); reads @1 :List(PlainTally); }
struct Twice { reads @0 :Int64 $Merge.counter $Merge.expires; }
struct NewestCounter { reads @0 :Int64 $Merge.counter $Merge.newest; }
struct TwoExpiries { first @0 :Int64 $Merge.expires; second @1 :Int64 $Merge.expires; }
struct ExpiryInUnion { union { never @0 :Void; at @1 :Int64 $Merge.expires; } }
struct CountedKey { tallies @0 :List(Tally) $Merge.map("votes"); }
struct Choice { union { id @0 :Text; number @1 :Int64 $Merge.counter; } name @2 :Text; }
struct KeyInUnion { choices @0 :List(Choice) $Merge.map("id"); }
struct EntryUnion { choices @0 :List(Choice) $Merge.map("name"); }
struct Narrow { name @0 :Text; votes @1 :Int32 $Merge.counter; }
struct NarrowPoll { tallies @0 :List(Narrow) $Merge.map("name"); }
struct MapOfFields { people @0 :List(Person) $Merge.map("name"); }
struct MapOfSets { articles @0 :List(Shelf) $Merge.map("name"); }
struct Shelf { name @0 :Text; tags @1 :List(Text) $Merge.set; }

@0xc7d31a5e94b0f268;
# Two versions of some schemas, for the tests of upgrades.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("versions");

# -- The requests of versioned_bank.hpp. Both instantiations of a generic struct have the same type
# id, so one program can contain both versions.

struct OldOptions {}
struct NewOptions {
  onlyTry @0 :Bool;
}

struct Pay(Options) {
  name @0 :Text;
  amount @1 :Int64;
  options @2 :Options;
}

struct Order(Options) {      # Makes an account send a Pay to another account, an effect or itself.
  to @0 :Text;
  toEffect @1 :Bool;
  options @2 :Options;
}

struct Balance {
  value @0 :Int64;
  payments @1 :UInt32;       # Also counts the trials.
}

# -- Every kind of change that Cap'n Proto permits

enum OldMode { slow @0; fast @1; }
enum NewMode { slow @0; fast @1; reckless @2; }

struct OldItem { id @0 :UInt8; }
struct NewItem { id @0 :UInt8; urgent @1 :Bool; }
struct NewLabel { text @0 :Text; hidden @1 :Bool; }

struct Old {
  flag @0 :Bool;
  mode @1 :OldMode = fast;
  item @2 :OldItem;
  items @3 :List(OldItem);
  table @4 :List(List(OldItem));
  modes @5 :List(OldMode);
  labels @6 :List(Text);
  next @7 :Old;
  opaque @8 :AnyPointer;
  union {
    none @9 :Void;
    wide @10 :UInt64;
    narrow :group { size @11 :UInt8; }
    boxed @12 :OldItem;
    text @13 :Text;
  }
}

struct New {
  flag @0 :Bool;
  mode @1 :NewMode = fast;
  item @2 :NewItem;
  items @3 :List(NewItem);
  table @4 :List(List(NewItem));
  modes @5 :List(NewMode);
  labels @6 :List(NewLabel);
  next @7 :New;
  opaque @8 :AnyPointer;
  union {
    none @9 :Void;
    wide @10 :UInt64;
    narrow :group {
      size @11 :UInt8;
      limit @14 :UInt8;      # Shares its space with `wide`.
      remark @15 :Text;      # Shares its pointer with `boxed`.
    }
    boxed @12 :NewItem;
    text @13 :Text;
    added @16 :Void;
  }
  inPadding @17 :Bool;
  beyond @18 :UInt64 = 7;
  note @19 :Text;
  numbers @20 :List(UInt32);
  extra @21 :NewItem;
}

# -- Successors of OldItem and NewItem, for the schema check

struct WideItem { id @0 :UInt32; }
struct RivalItem { id @0 :UInt8; note @1 :Text; }
struct PresetItem { id @0 :UInt8 = 7; }
struct RenamedItem { oldId @0 :UInt8; id @1 :UInt64; }
struct UnionItem { union { id @0 :UInt8; urgent @1 :Bool; } }
struct PlainTags { tags @0 :List(Text); }
struct MergedTags { tags @0 :List(Text) $Merge.set; }
struct Range { low @0 :UInt8; high @1 :UInt8; }
struct SwappedRange { high @0 :UInt8; low @1 :UInt8; }
struct ModeBox { modes @0 :List(OldMode); }
enum SwappedMode { fast @0; slow @1; }
struct SwappedModeBox { modes @0 :List(SwappedMode); }
struct Shelf { items @0 :List(OldItem); }
struct WideShelf { items @0 :List(WideItem); }
struct PresetShelf { items @0 :List(OldItem) = [(id = 1)]; }

# -- Renumberings near the end of a type

enum InsertedMode { slow @0; medium @1; fast @2; }
struct InsertedModeBox { modes @0 :List(InsertedMode); }
struct HighOnly { high @0 :UInt8; }
struct WideRange { low @0 :UInt8; high @1 :UInt64; }
struct MiddleRange { low @0 :UInt8; middle @1 :UInt8; high @2 :UInt8; }
struct GroupedHigh { limits :group { high @0 :UInt8; } }
struct TwoRanges { x :group { low @0 :UInt8; high @1 :UInt8; } y :group { low @2 :UInt8; high @3 :UInt8; } }
struct Outcome { union { open @0 :Void; won @1 :Void; } }
struct DrawnOutcome { union { open @0 :Void; drawn @1 :Void; won @2 :Void; } }

# -- Changes of merge annotations

struct Line { sku @0 :Text; quantity @1 :Int64; }
struct CountedLine { sku @0 :Text; quantity @1 :Int64 $Merge.counter; }
struct LineWithGifts { sku @0 :Text; quantity @1 :Int64; gifts @2 :Int64 $Merge.counter; }
struct Cart { lines @0 :List(Line) $Merge.map("sku"); }
struct CountedCart { lines @0 :List(CountedLine) $Merge.map("sku"); }
struct CartWithGifts { lines @0 :List(LineWithGifts) $Merge.map("sku"); }
struct Page { width @0 :Int64; height @1 :Int64; views @2 :Int64 $Merge.counter; }
struct CountedPage { width @0 :Int64 $Merge.counter; height @1 :Int64; views @2 :Int64 $Merge.counter; }
struct GroupedPage { size :group { width @0 :Int64; height @1 :Int64; } views @2 :Int64 $Merge.counter; }

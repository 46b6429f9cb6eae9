@0xe5a90c1d7b3f8264;
using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
$Cxx.namespace("json_test");

struct Everything {
  signed @0 :Int64;
  unsigned @1 :UInt64;
  small @2 :Int32;
  text @3 :Text;
  data @4 :Data;
  list @5 :List(UInt64);
  inner @6 :Inner;
  number @7 :Float64;
  blobs @8 :List(Data);
  single @9 :Float32;
  flag @10 :Bool = true;
  greeting @11 :Text = "hello";
  color @12 :Color;
  pay :union {
    cash @13 :UInt32;
    card @14 :Text;
    nothing @15 :Void;
    split @16 :Everything;
  }
  place :group {
    x @17 :Int8 = -1;
  }
  children @18 :List(Everything);
  grid @19 :List(List(Text));
  base64 @20 :Data $Json.base64;
  hex @21 :Data $Json.hex;

  struct Inner {
    renamed @0 :UInt64 $Json.name("other_name");
  }

  enum Color {
    red @0;
    darkBlue @1 $Json.name("dark blue");
  }
}

struct Endless {
  union {
    next @0 :Endless;
    end @1 :Void;
  }
}

struct Nothing {}

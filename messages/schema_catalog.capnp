@0xd8a4a814b3227b0e;
# The encoding of the schema catalog, whose fields actors/cluster/schemas/schema_catalog.hpp documents.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct SchemaCatalog {
  programs @0 :List(Program);
  restoredServices @1 :List(Text);  # Empty, except in the cluster command of a restore.

  struct Program {
    version @0 :Text;
    types @1 :List(Type);
    layouts @2 :List(Layout);
    names @3 :List(Name);
    fingerprint @4 :UInt64;
  }

  struct Name {
    service @0 :Text;
    part @1 :UInt8;
    owner @2 :Text;
    name @3 :Text;
    label @4 :Text;
    values @5 :List(Text);
    isStored @6 :Bool;
  }

  struct Type {
    service @0 :Text;
    role @1 :Text;
    id @2 :UInt64;
    layout @3 :UInt32;
  }

  struct Layout {
    name @0 :Text;
    fields @1 :List(Field);
  }

  struct Field {
    ordinal @0 :UInt16;
    name @1 :Text;
    type @2 :Text;
    layout @3 :UInt32 = 0xffffffff;
    offset @4 :UInt32;
    unionCase @5 :Text;
    defaultValue @6 :Text;
  }
}

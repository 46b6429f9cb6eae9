@0xc58e2f7a91b3d046;
# The messages of the program whose handlers have bugs (fragile.hpp).

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::fragile");

enum Bug { none @0; division @1; overflow @2; abort @3; exit @4; loop @5; nullWrite @6; leak @7; nullCall @8; trap @9; }

# Where the bug strikes.
enum Place { handler @0; job @1; jobCallback @2; timer @3; callCallback @4; keyFunction @5; }

struct Provoke { key @0 :Text; bug @1 :Bug; place @2 :Place; }
struct Survey { inHandler @0 :Bug; }  # Goes to all partitions.
struct Runs { count @0 :Int64; }

# See faulty_code.hpp.
struct Trigger { key @0 :Text; kind @1 :Text; }
struct Fuse { kind @0 :Text; }
struct Ring {}
struct Note {}
struct Ask {}
struct Mail { key @0 :Text; }
struct Gadget { isTriggered @0 :Bool; runs @1 :Int64; }
struct Procedure { isTriggered @0 :Bool; }
struct Draft { edits @0 :Int64; key @1 :Text; }
struct EditDraft { key @0 :Text; kind @1 :Text; }
struct CountDrafts { key @0 :Text; kind @1 :Text; }

# Each class of faulty_code.hpp handles these chores, and all but Sweep share a helper.
struct Saw { key @0 :Text; isForEffect @1 :Bool; }
struct Sand { key @0 :Text; isForEffect @1 :Bool; }
struct Glue { key @0 :Text; isForEffect @1 :Bool; }
struct Paint { key @0 :Text; isForEffect @1 :Bool; }
struct Sweep { key @0 :Text; isForEffect @1 :Bool; }

struct Names { name @0 :Text; previous @1 :Text; }
struct Rename {
  name @0 :Text;
  use @1 :Use;     # What the handler does with the old name.
  copies @2 :Bool; # True if it copies the old name in time.

  enum Use { store @0; reply @1; timer @2; row @3; }
}

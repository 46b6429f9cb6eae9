@0x8f3d21b6c4e0a975;
# The kv service: Redis commands over records.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/messages/merge.capnp";
$Cxx.namespace("kv");

struct Command {
  arguments @0 :List(Data);   # the command's name first, as the client sent it
}

struct Transaction {         # from MULTI to EXEC: all of it is executed, one command after another, or nothing
  commands @0 :List(Command);
  watched @1 :List(WatchedKey); # nothing is executed if one of these keys was changed since
}

struct WatchedKey {
  key @0 :Data;
  revision @1 :Int64;            # what WATCH answered for it
}

struct Reply {              # what a Redis server would reply; it is logged with the change, so it is small
  union {
    nil @0 :Void;
    ok @1 :Void;             # +OK
    simple @2 :Text;
    error @3 :Text;          # without the leading '-'
    integer @4 :Int64;
    bulk @5 :Data;
    array @6 :List(Reply);
    double @7 :Float64;
    nilArray @8 :Void;       # of a transaction: a watched key was changed, nothing was executed
  }
}

struct Value {
  data @0 :Data $Merge.counter;                # where several nodes write, what INCR adds is added everywhere
  expiresAtMillis @1 :Int64 $Merge.expires;    # by the group's time, since 1970; 0: never
}

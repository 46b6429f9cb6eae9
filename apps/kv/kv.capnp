@0x8f3d21b6c4e0a975;
# The requests, replies and records of the kv service, which executes Redis commands.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("kv");

struct Command {
  arguments @0 :List(Data);   # The command name and the arguments, as the client sent them.
}

struct Transaction {
  # The commands between MULTI and EXEC. The service executes either all commands in order or no
  # command.
  commands @0 :List(Command);
  watched @1 :List(WatchedKey); # If a watched key has changed since WATCH, no command is executed.
}

struct WatchedKey {
  key @0 :Data;
  revision @1 :Int64;            # The revision that WATCH returned for the key.
}

struct Keyspace {}  # Counts the keys for INFO. See scans/keyspace.hpp.

struct Reply {  # A Redis reply. Replies are stored in the change log, so the encoding is compact.
  union {
    nil @0 :Void;
    ok @1 :Void;             # +OK
    simple @2 :Text;
    error @3 :Text;          # The error text, without the leading '-'.
    integer @4 :Int64;
    bulk @5 :Data;
    array @6 :List(Reply);
    double @7 :Float64;
    nilArray @8 :Void;
    # The reply to EXEC if a watched key has changed and no command was executed.
  }
}

struct Value {
  data @0 :Data $Merge.counter;
  # The value. With multi-writer replication, concurrent increments merge as a CRDT counter.
  expiresAtMillis @1 :Int64 $Merge.expires;
  # The expiry time in Unix milliseconds of the replica group's clock. 0 means no expiry.
}

@0xe3b7c1d95a024f68;
# The envelope in which `lab compare` sends a service's requests. Each write carries a unique write
# ID, which later reveals whether the write was lost or applied twice. See write_tracking.hpp.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/understudy/merge.capnp";
$Cxx.namespace("understudy::compare::message");

struct TrackedRequest {
  key @0 :Data;            # The key of the accessed record. Empty if the request has no single key.
  writeId @1 :UInt64;  # Stored next to the record if the request changes any record. 0 means no ID.
  type @2 :UInt64;  # The type ID of `body`. 0 means that the request only reads the write IDs.
  body @3 :Data;           # The service's own request, as a serialized message.
}

struct TrackedReply {
  body @0 :Data;           # The service's own reply, as a serialized message.
  writeIds @1 :List(WriteIdRange); # The write IDs of the record before the request was executed.
  changed @2 :Bool;        # True if the request changed a record.
}

struct WriteIds {             # The record that stores the write IDs of one key.
  writeIds @0 :List(WriteIdRange);
}

struct MergedWriteIds {
  # Replaces WriteIds for services whose records merge concurrent writes (CRDTs).
  writeIds @0 :List(WriteIdRange) $Merge.map("first");
}

struct WriteIdRange {           # An inclusive range of consecutive write IDs.
  first @0 :UInt64;
  last @1 :UInt64;
}

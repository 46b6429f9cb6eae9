@0xe3b7c1d95a024f68;
# What clients ask a service while ways to keep it available are compared: its own requests, with a mark that shows later
# whether one had an effect, and had it once.

using Cxx = import "/capnp/c++.capnp";
using Merge = import "/messages/merge.capnp";
$Cxx.namespace("understudy::compare::message");

struct TrackedRequest {
  key @0 :Data;            # of the record that it is about; empty: it names none
  writeId @1 :UInt64;         # left beside the record when the request changes anything; 0: none
  type @2 :UInt64;         # of the body; 0: only the marks are asked for
  body @3 :Data;           # the service's own request: a message
}

struct TrackedReply {
  body @0 :Data;           # the service's own reply: a message
  writeIds @1 :List(WriteIdRange); # that the record had when the request came
  changed @2 :Bool;        # the request changed something
}

struct WriteIds {             # a record
  writeIds @0 :List(WriteIdRange);
}

struct MergedWriteIds {       # the same beside records that merge when several nodes change them at once
  writeIds @0 :List(WriteIdRange) $Merge.map("first");
}

struct WriteIdRange {           # so many marks in a row
  first @0 :UInt64;
  last @1 :UInt64;
}

@0xbe8e9b508de6a63f;
# The parts of the responses of etcd's JSON gateway that `lab compare` reads.

using Cxx = import "/capnp/c++.capnp";
using Json = import "/capnp/compat/json.capnp";
$Cxx.namespace("understudy::compare::message");

struct EtcdTransaction {
  responses @0 :List(Response);

  struct Response {
    range @0 :Range $Json.name("response_range");
  }
  struct Range {
    kvs @0 :List(Pair);
  }
  struct Pair {
    key @0 :Text;            # The key, encoded in base64.
    version @1 :UInt64;      # The number of writes to the key.
  }
}

struct EtcdStatus {
  header @0 :Header;
  leader @1 :UInt64;         # The leader's member ID, or 0 if the member knows no leader.

  struct Header {
    memberId @0 :UInt64 $Json.name("member_id");
    raftTerm @1 :UInt64 $Json.name("raft_term");
  }
}

@0xbe8e9b508de6a63f;
# What the members of etcd answer over its JSON gateway, as far as a comparison reads it.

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
    key @0 :Text;            # in base64
    version @1 :UInt64;      # how often it was written
  }
}

struct EtcdStatus {
  header @0 :Header;
  leader @1 :UInt64;         # 0: none known

  struct Header {
    memberId @0 :UInt64 $Json.name("member_id");
    raftTerm @1 :UInt64 $Json.name("raft_term");
  }
}

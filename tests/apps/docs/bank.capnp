@0xd1f0a9b37c52e684;
# The schema of the bank example in docs/write/services.md and docs/patterns/partitions.md.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("bank");

struct Account {          # The record that is stored for each account name.
  balance @0 :Int64;
}

struct Pay {              # A request that deposits money.
  to @0 :Text;
  amount @1 :Int64;
}

struct Move {             # A request that changes two accounts.
  from @0 :Text;
  to @1 :Text;
  amount @2 :Int64;
}

struct Count {            # A request that counts all accounts.
}

struct Total {            # The reply to every request.
  value @0 :Int64;
}

struct Customer {         # The state with lists in examples.cpp.
  tickets @0 :List(Text);
  payments @1 :List(Pay);
}

# The examples of docs/write/flows.md and docs/write/tables.md.
struct Delivery { isConfirmed @0 :Bool; }
struct Confirm {}
struct Overdue {}
struct Cart {}
struct Put { sku @0 :Text; }
struct Added { isAvailable @0 :Bool; }
struct Reserve {}
struct Prompt { text @0 :Text; }
struct Completion { text @0 :Text; }
struct Follower {}
struct Publish { text @0 :Text; }
struct Score { player @0 :Text; points @1 :Int64; }
struct Reindex {}

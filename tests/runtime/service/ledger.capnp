@0xa3e95b1c6f0d7284;
# Records and requests of a bank account service for tests.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::test::ledger");

struct Account {
  balance @0 :Int64;
  owner @1 :Text;
}

struct Deposit {
  account @0 :Text;
  amount @1 :Int64;
}

struct Transfer {
  from @0 :Text;
  to @1 :Text;
  amount @2 :Int64;
}

struct Balance {
  amount @0 :Int64;
}

struct Holder {            # A second record type, for tests of services with several record kinds.
  name @0 :Text;
}

struct Register {
  account @0 :Text;
  name @1 :Text;
}

struct Registered {
  holder @0 :Text;
}

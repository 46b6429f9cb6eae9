@0xe2d84b1f6a9c7035;
# Requests and records of the service that `lab simulate` tests: one integer register per key, with
# read, write and compare-and-set.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("lab::message");

struct Read {
  key @0 :Text;
}

struct Write {
  key @0 :Text;
  value @1 :Int64;
}

struct Cas {                 # Writes `value` if the register holds `expected`.
  key @0 :Text;
  expected @1 :Int64;
  value @2 :Int64;
}

struct Register {            # A stored register, and the reply to Read and Write.
  written @0 :Bool;          # False if the register has never been written.
  value @1 :Int64;
}

struct CasReply {             # The reply to Cas.
  matched @0 :Bool;
}

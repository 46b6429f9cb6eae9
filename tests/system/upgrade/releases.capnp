@0xb3d94c1e7a26f058;
# The releases of releases_main.cpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("releases");

enum Status { placed @0; cancelled @1; shipped @2; }
enum PaidStatus { placed @0; cancelled @1; paid @2; shipped @3; }

struct Parcel { status @0 :Status; debt @1 :Int64; credit @2 :Int64; }
struct Noted { status @0 :Status; debt @1 :Int64; credit @2 :Int64; note @3 :Text; }
struct Counted { status @0 :Status; debt @1 :Int64; credit @2 :Int64; count @3 :Int32; }
struct Paid { status @0 :PaidStatus; debt @1 :Int64; credit @2 :Int64; }
struct Debtless { status @0 :Status; credit @1 :Int64; }
struct Swapped { status @0 :Status; credit @1 :Int64; debt @2 :Int64; }

struct Ship { debt @0 :Int64; }   # Only reads the parcel if `debt` is 0.

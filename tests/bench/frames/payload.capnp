@0xf0a1b2c3d4e5f607;
# The message of the frame benchmarks. The payload has 128 bytes, as in the measurements of other
# systems.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::bench");

struct Payload {
  data @0 :Data;
}

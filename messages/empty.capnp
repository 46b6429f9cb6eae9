@0xe6c2b59a17d84f30;
# The reply of a handler that returns no data.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("understudy::message");

struct Empty {}

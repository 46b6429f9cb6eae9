@0xe17a4c92b5d3f806;
using Merge = import "/understudy/merge.capnp";

struct Visit {}
struct Visits { count @0 :Int64; }

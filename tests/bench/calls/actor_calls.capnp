@0xd4c1a7e39b6f5082;
# The messages of actor_calls.cpp.

struct Ping { payload @0 :Data; }
struct Pong { payload @0 :Data; }
struct Measure { bytes @0 :UInt32; }
struct Repeat { count @0 :UInt32; }

@0xe3a9c47b51d08f26;

struct Total { value @0 :Int64; }
struct Add { amount @0 :Int64; }
struct Pay { amount @0 :Int64; }  # Like Add, but also sends a Credit to another runner.
struct Credit { amount @0 :Int64; }

struct Race { running @0 :UInt32; request @1 :Text; }
struct Start { chains @0 :UInt32; hops @1 :UInt32; }  # Replies once all chains have ended.
struct Baton { hops @0 :UInt32; seed @1 :UInt32; }  # One hop of a chain of messages.

@0x9e954a9aa35af38e;
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("chat_rooms");

struct Room {}               # The state is empty, because a room keeps everything in its tables.
struct Post { text @0 :Text; author @1 :Text; sentMs @2 :Int64; }
struct Member {}             # The key of the row is the member's name.

struct Say { text @0 :Text; }
struct Since { cursor @0 :Text; }
struct Posts { posts @0 :List(Post); cursor @1 :Text; hasGap @2 :Bool; }
struct Search { text @0 :Text; }
struct Match { post @0 :Post; typos @1 :UInt64 = 32; }

struct Here {}               # Keeps the caller in the room for 15 seconds.
struct Leave { name @0 :Text; }
struct Who {}
struct Names { names @0 :List(Text); }

struct LogIn { name @0 :Text; }
struct Token { token @0 :Text; }

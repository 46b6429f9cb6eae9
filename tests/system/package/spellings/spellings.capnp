@0xaa4ef912c8374d95;

struct Note { text @0 :Text; tags @1 :List(Text); }
struct Get {}
struct Play { script @0 :UInt32; text @1 :Text; }

@0xd41f6a83b27c90e5;

struct Acquire {}       # Request: waits until the caller may use the external API once.

struct Permit {
  waitedMs @0 :Int64;   # How long the request waited in the queue.
}

@0xa9d3c70e5b1f4826;
# Retired: no node sends these messages, and the file is not compiled. It only reserves the ids.

using Request = import "request.capnp";

struct SingletonLocation { instance @0 :UInt64; live @1 :Bool; }
struct SingletonRequest {
  instance @0 :UInt64; origin @1 :UInt64; sequence @2 :UInt64; firstOpen @3 :UInt64;
  type @4 :UInt64; body @5 :AnyPointer;
}
enum SingletonOutcome { done @0; rejected @1; unknown @2; notAccepted @3; }
struct SingletonReply {
  instance @0 :UInt64; origin @1 :UInt64; sequence @2 :UInt64; outcome @3 :SingletonOutcome;
  reason @4 :Request.Reason; text @5 :Text; body @6 :Data;
}

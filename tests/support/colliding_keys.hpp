#pragma once
/// Keys that all have the same key_hash(), as a hostile client would choose them.

#include <string>

namespace understudy::test {

/// Returns the key `number`, which must be below 90,000,000. The keys are sorted like their
/// numbers. The middle bytes equal a part of XXH3's public secret, which cancels the bytes that
/// follow.
inline std::string colliding_key(int number) {
  return "shop:xxxxxxxxxxx\xde\xd4\x6d\xe9\x83\x90\x97\xdb" + std::to_string(10'000'000 + number);
}

}  // namespace understudy::test

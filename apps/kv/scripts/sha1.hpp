#pragma once
/// SHA-1 (FIPS 180-4), which Redis uses to identify scripts. Do not use SHA-1 for security.

#include <string>
#include <string_view>

namespace kv {

/// Returns the digest of `bytes` as 40 lower-case hexadecimal digits.
std::string sha1(std::string_view bytes);

}  // namespace kv

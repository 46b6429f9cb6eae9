#pragma once
/// Keeps a secret that was pasted into the wrong place out of error messages.

#include <algorithm>
#include <string>

namespace understudy {

/// Returns `text` with "[hidden]" in place of each run of 64 or more hexadecimal digits, which is
/// the form of a generated secret.
inline std::string mask_secrets(std::string text) {
  constexpr const char* digits = "0123456789abcdefABCDEF";
  constexpr std::size_t secret_digits = 64;
  for (auto start = text.find_first_of(digits); start != text.npos;) {
    const auto size = std::min(text.find_first_not_of(digits, start), text.size()) - start;
    if (size >= secret_digits)
      text.replace(start, size, "[hidden]");
    else
      start += size;
    start = text.find_first_of(digits, start);
  }
  return text;
}

}  // namespace understudy

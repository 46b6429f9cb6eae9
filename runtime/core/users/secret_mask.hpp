#pragma once
/// Keeps a secret that was pasted into the wrong place out of error messages.

#include <algorithm>
#include <string>

namespace understudy {

/// Returns `text` with "[hidden]" in place of each run of 64 or more hexadecimal digits, which is
/// the form of a generated secret.
inline std::string mask_secrets(std::string text) {
  constexpr const char* digits = "0123456789abcdefABCDEF";
  for (auto start = text.find_first_of(digits); start != text.npos;) {
    const auto size = std::min(text.find_first_not_of(digits, start), text.size()) - start;
    if (size >= 64) text.replace(start, size, "[hidden]");
    start = text.find_first_of(digits, size >= 64 ? start : start + size);
  }
  return text;
}

}  // namespace understudy

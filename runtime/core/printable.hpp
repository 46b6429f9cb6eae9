#pragma once
/// Classifies the characters of untrusted text, and escapes the text for logs and terminals.

#include <fmt/format.h>

#include <cstddef>
#include <string>
#include <string_view>

namespace understudy {

struct utf8_character {
  char32_t code_point = 0;
  std::size_t size = 0;  ///< The length in bytes, or 0 if the bytes are not valid UTF-8.

  /// Returns true if the character can start a new line or send a command to a terminal.
  bool is_control() const {
    return code_point < 0x20 || (code_point >= 0x7f && code_point <= 0x9f) ||
           code_point == 0x2028 || code_point == 0x2029;
  }
};

/// Decodes the first character of `text`, which must not be empty. Overlong forms and surrogates
/// are invalid (RFC 3629).
inline utf8_character first_character(std::string_view text) {
  const char32_t lead = static_cast<unsigned char>(text[0]);
  if (lead < 0x80) return {lead, 1};

  // The lead byte gives the length, and holds the highest bits of the code point.
  if (lead < 0xc2 || lead > 0xf4) return {};
  std::size_t size = 2;
  if (lead >= 0xe0) size = 3;
  if (lead >= 0xf0) size = 4;
  if (text.size() < size) return {};
  char32_t value = lead & (0x7fu >> size);

  // Each further byte has the form 10xxxxxx, and adds six bits.
  for (const char next : text.substr(1, size - 1)) {
    if ((next & 0xc0) != 0x80) return {};
    value = value << 6 | static_cast<char32_t>(next & 0x3f);
  }

  const bool is_overlong = (size == 3 && value < 0x800) || (size == 4 && value < 0x10000);
  const bool is_surrogate = value >= 0xd800 && value <= 0xdfff;
  if (is_overlong || is_surrogate || value > 0x10ffff) return {};
  return {value, size};
}

/// Returns `text` as one line of valid UTF-8. Writes a line feed as \n, and each byte of any other
/// control character or of an invalid sequence as \xNN. Keeps backslashes, so that a second call
/// changes nothing.
inline std::string printable(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const auto next = first_character(text);
    const bool is_plain = next.size != 0 && !next.is_control();
    const auto byte = static_cast<unsigned char>(text[0]);
    if (is_plain)
      out += text.substr(0, next.size);
    else if (byte == '\n')
      out += "\\n";
    else
      out += fmt::format("\\x{:02x}", byte);
    text.remove_prefix(is_plain ? next.size : 1);
  }
  return out;
}

}  // namespace understudy

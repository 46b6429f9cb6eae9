#include "tests/fuzz/reference_json.hpp"

#include <kj/encoding.h>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <string>

namespace understudy::fuzz {

namespace {

/// Each function consumes one rule of the grammar, and returns false if the text does not match.
struct reference_parser {
  std::string_view rest;
  reference_document document = {};

  bool take(std::string_view word) {
    if (!rest.starts_with(word)) return false;
    rest.remove_prefix(word.size());
    return true;
  }
  bool take_all(std::string_view characters) {
    const auto count = std::min(rest.find_first_not_of(characters), rest.size());
    rest.remove_prefix(count);
    return count > 0;
  }
  bool take_token(std::string_view word) {
    take_all(" \t\r\n");
    return take(word);
  }

  bool number(nlohmann::json& out) {
    constexpr std::string_view digits = "0123456789";
    const auto* start = rest.data();
    take("-");
    if (!take("0") && !take_all(digits)) return false;
    if (take(".") && !take_all(digits)) return false;
    if (take("e") || take("E")) {
      if (!take("+")) take("-");
      if (!take_all(digits)) return false;
    }
    out = std::strtod(std::string{start, rest.data()}.c_str(), nullptr);
    return std::isfinite(out.get<double>());
  }

  /// Consumes consecutive Unicode escapes, which together must be valid UTF-16.
  bool unicode_escapes(std::string& out) {
    std::u16string units;
    while (take("\\u")) {
      const std::string digits{rest.substr(0, 4)};
      if (digits.size() < 4 || digits.find_first_not_of("0123456789abcdefABCDEF") != digits.npos)
        return false;
      units += static_cast<char16_t>(std::stoul(digits, nullptr, 16));
      rest.remove_prefix(4);
    }
    const auto text = kj::decodeUtf16(kj::arrayPtr(units.data(), units.size()));
    out.append(text.begin(), text.size());
    return !text.hadErrors;
  }

  bool string(std::string& out) {
    constexpr std::string_view letters = "\"\\/bfnrt";
    while (!take("\"")) {
      if (rest.starts_with("\\u")) {
        if (!unicode_escapes(out)) return false;
        continue;
      }
      const bool is_escape = take("\\");
      if (rest.empty() || static_cast<unsigned char>(rest[0]) < 0x20) return false;
      if (is_escape && letters.find(rest[0]) == letters.npos) return false;
      out += is_escape ? "\"\\/\b\f\n\r\t"[letters.find(rest[0])] : rest[0];
      rest.remove_prefix(1);
    }
    return true;
  }

  bool object(nlohmann::json& out, unsigned depth) {
    out = nlohmann::json::object();
    if (take_token("}")) return true;
    do {
      std::string name;
      if (!take_token("\"") || !string(name) || !take_token(":")) return false;
      if (out.contains(name)) document.has_repeated_name = true;
      if (!value(out[name], depth)) return false;
    } while (take_token(","));
    return take_token("}");
  }

  bool array(nlohmann::json& out, unsigned depth) {
    out = nlohmann::json::array();
    if (take_token("]")) return true;
    do {
      if (!value(out.emplace_back(), depth)) return false;
    } while (take_token(","));
    return take_token("]");
  }

  bool value(nlohmann::json& out, unsigned depth) {
    if (const bool is_object = take_token("{"); is_object || take("[")) {
      document.depth = std::max(document.depth, ++depth);
      return depth <= 200 && (is_object ? object(out, depth) : array(out, depth));
    }
    if (take("\"")) return string((out = "").get_ref<std::string&>());
    if (take("true"))
      out = true;
    else if (take("false"))
      out = false;
    else if (take("null"))
      out = nullptr;
    else
      return number(out);
    return true;
  }
};

}  // namespace

std::optional<reference_document> parse_reference_json(std::string_view text) {
  if (kj::encodeUtf32(kj::arrayPtr(text.data(), text.size())).hadErrors) return std::nullopt;
  reference_parser parser{text};
  parser.take("\xef\xbb\xbf");  // A parser may ignore a byte order mark (section 8.1).
  if (!parser.value(parser.document.root, 0)) return std::nullopt;
  parser.take_all(" \t\r\n");
  if (!parser.rest.empty()) return std::nullopt;
  return std::move(parser.document);
}

}  // namespace understudy::fuzz

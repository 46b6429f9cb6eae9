#include "actors/node/admin/json_syntax.hpp"

#include <algorithm>

namespace understudy {

namespace {

constexpr unsigned depth_max = 64;
constexpr std::string_view value_description =
    "a value (a string in double quotes, a number, true, false, null, [...] or {...})";

class json_scanner {
 public:
  explicit json_scanner(std::string_view text) : text_(text) {}

  std::string run() {
    skip_whitespace();
    if (position_ == text_.size()) return "empty input: expected a JSON object, {...}";
    if (!parse_value(0)) return error_;
    skip_whitespace();
    if (position_ < text_.size()) (void)fail_expecting("the end of the text");
    return error_;
  }

 private:
  void skip_whitespace() {
    position_ = std::min(text_.find_first_not_of(" \t\r\n", position_), text_.size());
  }
  char peek() const { return position_ < text_.size() ? text_[position_] : '\0'; }
  bool consume(char c) {
    skip_whitespace();
    if (peek() != c || position_ == text_.size()) return false;
    ++position_;
    return true;
  }

  std::string describe_position(std::size_t offset) const {
    const auto before = text_.substr(0, offset);
    const auto line = std::count(before.begin(), before.end(), '\n') + 1;
    const auto column = offset - (line == 1 ? 0 : before.rfind('\n') + 1) + 1;
    return (line == 1 ? "" : "line " + std::to_string(line) + ", ") + "character " +
           std::to_string(column);
  }
  /// Describes the word or single character at the current position, for an error message.
  std::string describe_token() const {
    if (position_ == text_.size()) return "found the end of the text";
    const auto is_alphanumeric = [](char c) {
      return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    };
    auto end = position_;
    while (end < text_.size() && end < position_ + 20 && is_alphanumeric(text_[end])) ++end;
    if (end == position_) ++end;
    // Include UTF-8 continuation bytes.
    while (end < text_.size() && (text_[end] & 0xc0) == 0x80) ++end;
    return "found " + std::string{text_.substr(position_, end - position_)};
  }
  bool fail_expecting(std::string_view expectation) {
    error_ = describe_position(position_) + ": " + describe_token() + " instead of " +
             std::string{expectation};
    return false;
  }

  bool parse_value(unsigned depth) {
    skip_whitespace();
    if (depth > depth_max) return false;
    switch (peek()) {
      case '{': return parse_object(depth);
      case '[': return parse_array(depth);
      case '"': return parse_string();
      default: return parse_literal();
    }
  }
  bool parse_object(unsigned depth) {
    const auto start = position_++;
    if (consume('}')) return true;
    do {
      skip_whitespace();
      if (peek() != '"') return fail_expecting("a name in double quotes");
      if (!parse_string()) return false;
      if (!consume(':')) return fail_expecting("the : after a name");
      if (!parse_value(depth + 1)) return false;
    } while (consume(','));
    return consume('}') ||
           fail_expecting(", or the } of the object that began at " + describe_position(start));
  }
  bool parse_array(unsigned depth) {
    const auto start = position_++;
    if (consume(']')) return true;
    do
      if (!parse_value(depth + 1)) return false;
    while (consume(','));
    return consume(']') ||
           fail_expecting(", or the ] of the array that began at " + describe_position(start));
  }
  bool parse_string() {
    const auto start = position_++;
    for (; position_ < text_.size(); ++position_) {
      if (text_[position_] == '"') return ++position_, true;
      if (text_[position_] == '\\') ++position_;
    }
    position_ = text_.size();
    return fail_expecting("the \" that ends the string that began at " + describe_position(start));
  }
  bool parse_literal() {
    for (const std::string_view literal : {"true", "false", "null"})
      if (text_.substr(position_).starts_with(literal)) return position_ += literal.size(), true;
    const auto end = std::min(text_.find_first_not_of("+-.0123456789eE", position_), text_.size());
    const bool number = end > position_ && (peek() == '-' || (peek() >= '0' && peek() <= '9'));
    if (!number) return fail_expecting(value_description);
    position_ = end;
    return true;
  }

  std::string_view text_;
  std::size_t position_ = 0;
  std::string error_;
};

}  // namespace

std::string find_syntax_error(std::string_view json) {
  return json_scanner{json}.run();
}

}  // namespace understudy

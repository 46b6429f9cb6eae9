#include "actors/app/admin/json_syntax.hpp"

#include <algorithm>

namespace us {

namespace {

constexpr unsigned depth_max = 64;
constexpr std::string_view values =
    "a value (a string in double quotes, a number, true, false, null, [...] or {...})";

class scanner {
 public:
  explicit scanner(std::string_view text) : text_(text) {}

  std::string run() {
    blanks();
    if (at_ == text_.size()) return "there is no JSON: an object was expected, {...}";
    if (!value(0)) return wrong_;
    blanks();
    if (at_ < text_.size()) (void)expected("the end of the text");
    return wrong_;
  }

 private:
  void blanks() { at_ = std::min(text_.find_first_not_of(" \t\r\n", at_), text_.size()); }
  char next() const { return at_ < text_.size() ? text_[at_] : '\0'; }
  bool takes(char c) {
    blanks();
    if (next() != c || at_ == text_.size()) return false;
    ++at_;
    return true;
  }

  std::string place(std::size_t at) const {
    const auto before = text_.substr(0, at);
    const auto line = std::count(before.begin(), before.end(), '\n') + 1;
    const auto column = at - (line == 1 ? 0 : before.rfind('\n') + 1) + 1;
    return (line == 1 ? "" : "line " + std::to_string(line) + ", ") + "character " +
           std::to_string(column);
  }
  /// What stands here: a word, or one character.
  std::string found() const {
    if (at_ == text_.size()) return "the text ends";
    const auto word = [](char c) {
      return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    };
    auto end = at_;
    while (end < text_.size() && end < at_ + 20 && word(text_[end])) ++end;
    if (end == at_) ++end;
    while (end < text_.size() && (text_[end] & 0xc0) == 0x80) ++end;  // the rest of a character
    return "there is " + std::string{text_.substr(at_, end - at_)};
  }
  bool expected(std::string_view what) {
    wrong_ = place(at_) + ": " + found() + " instead of " + std::string{what};
    return false;
  }

  bool value(unsigned depth) {
    blanks();
    if (depth > depth_max) return false;
    switch (next()) {
      case '{': return parse_object(depth);
      case '[': return elements(depth);
      case '"': return text();
      default: return word();
    }
  }
  bool parse_object(unsigned depth) {
    const auto began = at_++;
    if (takes('}')) return true;
    do {
      blanks();
      if (next() != '"') return expected("a name in double quotes");
      if (!text()) return false;
      if (!takes(':')) return expected("the : behind a name");
      if (!value(depth + 1)) return false;
    } while (takes(','));
    return takes('}') || expected(", or the } of the object that began at " + place(began));
  }
  bool elements(unsigned depth) {
    const auto began = at_++;
    if (takes(']')) return true;
    do
      if (!value(depth + 1)) return false;
    while (takes(','));
    return takes(']') || expected(", or the ] of the array that began at " + place(began));
  }
  bool text() {
    const auto began = at_++;
    for (; at_ < text_.size(); ++at_) {
      if (text_[at_] == '"') return ++at_, true;
      if (text_[at_] == '\\') ++at_;
    }
    at_ = text_.size();
    return expected("the \" that ends the string from " + place(began) + " on");
  }
  bool word() {
    for (const std::string_view known : {"true", "false", "null"})
      if (text_.substr(at_).starts_with(known)) return at_ += known.size(), true;
    const auto end = std::min(text_.find_first_not_of("+-.0123456789eE", at_), text_.size());
    const bool number = end > at_ && (next() == '-' || (next() >= '0' && next() <= '9'));
    if (!number) return expected(values);
    at_ = end;
    return true;
  }

  std::string_view text_;
  std::size_t at_ = 0;
  std::string wrong_;
};

}  // namespace

std::string syntax_mistake(std::string_view json) {
  return scanner{json}.run();
}

}  // namespace us
